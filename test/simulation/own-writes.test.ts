import test from 'ava'
import { outcomesOf } from '../../lib/http/requests/request-outcomes.js'
import type { Interceptor, SessionsOptions } from '../../lib/index.js'
import { type Jar, send } from './http/memory-http.js'
import { APIS, type Api } from './http/shop.js'
import { type Extras, Shops, type Shown } from './http/shops.js'

const WITH_COOKIES = ['middleware', 'store with routeCookie'] as const
const [WRITE, READ] = ['/write/milk/small', '/read?items=milk']

interface Timed extends Shown {
  readonly tookMs: number
}

/** Three servers that all have Ann's session. */
async function withAnn(api: Api, sessions: SessionsOptions = {}, extras?: Extras) {
  const shops = new Shops(1, () => sessions, api, extras)
  await shops.group.started('a', 'b', 'c')
  const { jar } = await shops.request('a', '/login/ann/plain')
  await shops.group.run(5_000)
  return { shops, jar }
}

/** A browser's request. `meanwhile` lets some of the time run. */
async function timed(shops: Shops, name: string, path: string, jar: Jar, meanwhile?: () => Promise<void>) {
  const { sim } = shops.group
  const sinceMs = sim.now
  let response: Timed | undefined
  shops.send(name, path, jar, shown => (response = { ...shown, tookMs: sim.now - sinceMs }))
  await meanwhile?.()
  for (let waitedMs = 0; response === undefined && waitedMs < 10_000; waitedMs++) await shops.group.run(1)
  return response!
}

/** A request of a client that is no browser, and keeps only the session cookie. */
async function fromApp(shops: Shops, name: string, path: string, jar: Jar, meanwhile?: () => Promise<void>) {
  const { group } = shops
  const cookie = [...jar].flatMap(pair => (pair[0].endsWith('.sid') ? [pair.join('=')] : [])).join('; ')
  const sinceMs = group.sim.now
  let response: { status: number; items: string[]; tookMs: number } | undefined
  group.member(name).runtime.process.enter(() =>
    send(group.node(name).server, path, { cookie }, ({ status, body }) => {
      response ??= { status, items: status === 200 ? JSON.parse(body).items : [], tookMs: group.sim.now - sinceMs }
    }),
  )
  await meanwhile?.()
  for (let waitedMs = 0; response === undefined && waitedMs < 10_000; waitedMs++) await group.run(1)
  return response!
}

function idIn(jar: Jar): string {
  return /^s%3A([^.]+)/.exec([...jar.values()].find(value => value.startsWith('s%3A'))!)![1]!
}

function healAfter({ group }: Shops, ms: number): () => Promise<void> {
  return async () => {
    await group.run(ms)
    group.heal()
  }
}

for (const api of WITH_COOKIES) {
  test(`${api}: after an outage of up to 3 s, a browser gets its own write`, async t => {
    for (const outageMs of [100, 300, 700, 1_200, 2_000, 2_900]) {
      const { shops, jar } = await withAnn(api)
      shops.group.partition(['a', 'b'], ['c'])
      const written = await shops.request('a', WRITE, jar)
      const read = await timed(shops, 'c', READ, written.jar, healAfter(shops, outageMs))
      t.like(read, { status: 200, items: ['milk'], isStale: false }, `${outageMs} ms`)
    }
  })

  test(`${api}: a server that cannot get a write of a present member responds with 503 after 5 s`, async t => {
    let isLosing = false
    const losing: Interceptor = {
      name: 'losing',
      receive: (message, from, next) => (isLosing ? 'rejected' : next(message, from)),
    }
    const { shops, jar } = await withAnn(api, {}, { interceptors: [losing] })
    isLosing = true
    const written = await shops.request('a', WRITE, jar)
    const read = await timed(shops, 'c', READ, written.jar)
    t.like(read, { status: 503, jar: written.jar })
    t.true(read.tookMs >= 5_000 && read.tookMs <= 5_200, `${read.tookMs} ms`)
    t.like(outcomesOf(shops.group.node('c').cluster.sessions), { unavailable: { missing_write: 1 }, stale: 0 })
  })

  test(`${api}: the wait ends when the writer has vanished, and the refusal when it has ended`, async t => {
    const { shops, jar } = await withAnn(api, { ack: 'none' })
    shops.group.partition(['a'], ['b', 'c'])
    const written = await shops.request('a', WRITE, jar)
    await shops.group.run(2_000)
    const first = await timed(shops, 'c', READ, written.jar)
    t.like(first, { status: 503, jar: written.jar })
    t.true(first.tookMs > 400 && first.tookMs < 4_500, `${first.tookMs} ms`)
    const second = await timed(shops, 'c', READ, written.jar)
    t.true(second.status === 503 && second.tookMs >= 250 && second.tookMs <= 350, `${second.tookMs} ms`)
    shops.group.crash('a', { powerLoss: true })
    shops.group.heal()
    await shops.group.started('a')
    t.like(await timed(shops, 'c', READ, written.jar), { status: 200, items: [], isStale: true })
  })

  test(`${api}: with an explicit catchUpMs, the request gets a stale session after that time`, async t => {
    const { shops, jar } = await withAnn(api, {}, { catchUpMs: 250 })
    shops.group.partition(['a', 'b'], ['c'])
    const read = await timed(shops, 'c', READ, (await shops.request('a', WRITE, jar)).jar)
    t.like(read, { status: 200, items: [], isStale: true })
    t.true(read.tookMs <= 350, `${read.tookMs} ms`)
  })

  test(`${api}: a client that hangs up stops waiting, and counts as no 503`, async t => {
    const { shops, jar } = await withAnn(api)
    shops.group.partition(['a', 'b'], ['c'])
    const written = await shops.request('a', WRITE, jar)
    const { cluster } = shops.group.node('c')
    const hangUp = shops.send('c', READ, written.jar, () => {})
    await shops.group.run(1_000)
    t.is(cluster.stats().replication.catchUpTimeouts, 0)
    hangUp()
    await shops.group.run(200)
    t.is(cluster.stats().replication.catchUpTimeouts, 1)
    t.like(outcomesOf(cluster.sessions), { unavailable: { missing_write: 0 }, stale: 0 })
  })

  test(`${api}: beside a hanging member, a browser's first write waits 200 ms, and a later one does not wait`, async t => {
    const { shops, jar } = await withAnn(api)
    shops.group.pause('c')
    t.true((await timed(shops, 'a', WRITE, jar)).tookMs < 50)
    const { tookMs } = await timed(shops, 'a', '/write/jam/small', new Map([...jar].slice(0, 1)))
    t.true(tookMs >= 200 && tookMs < 250, `${tookMs} ms`)
  })
}

for (const api of APIS) {
  test(`${api}: a client without helper cookies reads its write after a short outage`, async t => {
    for (const outageMs of [100, 300, 500]) {
      const { shops, jar } = await withAnn(api)
      shops.group.partition(['a', 'b'], ['c'])
      const written = fromApp(shops, 'a', WRITE, jar, healAfter(shops, outageMs))
      const { status, tookMs } = await written
      t.true(status === 200 && tookMs >= outageMs, `${tookMs} ms after ${outageMs} ms`)
      t.like(await fromApp(shops, 'c', READ, jar), { status: 200, items: ['milk'] })
    }
  })

  test(`${api}: its write waits a second for a hanging member, and then no longer`, async t => {
    const { shops, jar } = await withAnn(api)
    shops.group.pause('c')
    const { tookMs } = await fromApp(shops, 'a', WRITE, jar)
    t.true(tookMs >= 1_000 && tookMs < 1_050, `${tookMs} ms`)
    await shops.group.run(2_000)
    t.true((await fromApp(shops, 'a', '/write/jam/small', jar)).tookMs < 50)
  })

  test(`${api}: its write waits for no member with ack: 'none'`, async t => {
    const { shops, jar } = await withAnn(api, { ack: 'none' })
    shops.group.pause('c')
    t.true((await fromApp(shops, 'a', WRITE, jar)).tookMs < 50)
  })

  test(`${api}: with backup, it reads its write from an owner that lacks the one before`, async t => {
    const { shops, jar } = await withAnn(api, { manager: 'backup', partitions: 4, backupCopies: 2 })
    const { group } = shops
    const id = idIn(jar)
    const delay = (from: string, ms: number) =>
      (group.network.link(group.host(from).address, group.host('c').address).clogMs = ms)
    delay('a', 700)
    delay('b', 50)
    const { sessions } = group.node('a').cluster
    void sessions.commit(sessions.find(id)!.set('jam', 1))
    await group.run(10)
    t.is((await fromApp(shops, 'b', WRITE, jar)).status, 200)
    t.like(await fromApp(shops, 'c', READ, jar), { status: 200, items: ['milk'] })
  })

  test(`${api}: with backup, its write does not wait for a member that does not store the session`, async t => {
    const { shops, jar } = await withAnn(api, { manager: 'backup' })
    const owners = shops.group.node('a').cluster.holders(idIn(jar))
    shops.group.pause(['a', 'b', 'c'].find(name => !owners.includes(name))!)
    t.true((await fromApp(shops, owners[0]!, WRITE, jar)).tookMs < 50)
  })
}
