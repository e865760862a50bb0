import test from 'ava'
import expressSession from 'express-session'
import { TribelineStore } from '../../../lib/http/express.js'
import type { Cluster, SessionsOptions } from '../../../lib/index.js'
import { Browser, secret } from '../../conformance/adapter-suite.js'
import { adapters } from '../../conformance/adapters.js'
import { call, type Handler, serveDropIn, serveWith } from '../../conformance/drop-in.js'
import { cartAt, frontEnds, frontEndsWithHelperCookies } from '../../conformance/front-ends.js'
import { EMBEDDED, EXTERNAL } from '../../conformance/set-ups.js'
import { sampleOf } from '../../helpers/seed.js'
import type { Jar } from '../../simulation/http/memory-http.js'
import { type Extras, Shops } from '../../simulation/http/shops.js'
import { Site } from '../../simulation/http/site.js'

const [WRITE, READ] = ['/write/milk/small', '/read?items=milk']
const MINUTE_MS = 60_000
const DELTA = EMBEDDED[0]!
const MANAGERS = ['delta', 'backup'] as const

/** Three servers. Ann has logged in on `a` so long ago that only the cookie of her last write still counts. */
async function withAnn(sessions: SessionsOptions, extras?: Extras): Promise<{ shops: Shops; jar: Jar }> {
  const layout = sessions.manager === 'backup' && { partitions: 4, backupCopies: 2 }
  const shops = new Shops(1, () => ({ ...sessions, ...layout }), 'middleware', extras)
  await shops.group.started('a', 'b', 'c')
  await shops.group.run(3_000)
  const { jar } = await shops.request('a', '/login/ann/plain')
  await shops.group.run(MINUTE_MS + 1_000)
  return { shops, jar }
}

for (const frontEnd of sampleOf(frontEndsWithHelperCookies)) {
  test.serial(`${frontEnd.name}: an isolated member refuses a browser whose write it lacks, and no other`, async t => {
    const group = await DELTA.start(t)
    const [a, c] = [await frontEnd.serve(t, group.web[0]), await frontEnd.serve(t, group.web[2])]
    const [ann, bob] = [new Browser(a), new Browser(a)]
    const cart = (browser: Browser, port: number, path?: string) => group.settled(cartAt(browser, port, path))
    for (const browser of [ann, bob]) await cart(browser, a, '/?cart=tea')
    group.isolate(group.web[2])
    await group.elapse(MINUTE_MS + 10_000)
    t.is(await cart(ann, a, '/?cart=milk'), 'milk')
    t.deepEqual([await cart(ann, c), await cart(ann, c, '/?cart=jam'), await cart(bob, c)], ['503', '503', 'tea'])
    group.heal()
    await group.elapse(10_000)
    t.deepEqual([await cart(ann, c), await cart(ann, a)], ['milk', 'milk'])
  })
}

for (const frontEnd of sampleOf(frontEnds)) {
  test.serial(`${frontEnd.name}: with onShortfall: 'throw', an unconfirmed write gets no success`, async t => {
    const group = await DELTA.start(t, { sessions: { onShortfall: 'throw' } })
    const port = await frontEnd.serve(t, group.web[2])
    const browser = new Browser(port)
    const cart = (path?: string) => group.settled(cartAt(browser, port, path))
    t.is(await cart('/?cart=tea'), 'tea')
    group.isolate(group.web[2])
    t.deepEqual([await cart('/?cart=milk'), await cart()], ['503', 'milk'])
    await group.elapse(10_000)
    t.deepEqual([await cart('/?cart=jam'), await cart('/logout')], ['503', '503'])
  })
}

test.serial(
  "with onShortfall: 'throw', a handler that calls save gets the error, and chooses the response",
  async t => {
    const group = await DELTA.start(t, { sessions: { onShortfall: 'throw' } })
    const cluster = group.web[2]
    const saving: Handler = async req => {
      Object.assign(req.session, { cart: 'tea' })
      return await call(req.session, 'save')
    }
    const store = new TribelineStore({ cluster })
    const theirs = expressSession({ secret, store, resave: false, saveUninitialized: false })
    group.isolate(cluster)
    for (const port of [await serveDropIn(t, { cluster }, saving), await serveWith(t, theirs, saving)])
      t.like(await group.settled(new Browser(port).get('/')), {
        status: 200,
        text: '"Not acknowledged by a (timeout), b (timeout)"',
      })
  },
)

test.serial(
  "with onShortfall: 'throw', the empty session of a new visitor breaks no response of express-session",
  async t => {
    const group = await DELTA.start(t, { sessions: { onShortfall: 'throw' } })
    const store = new TribelineStore({ cluster: group.web[2] })
    const port = await serveWith(
      t,
      expressSession({ secret, store, resave: false, saveUninitialized: true }),
      async () => 'page',
    )
    group.isolate(group.web[2])
    t.like(await group.settled(new Browser(port).get('/')), { status: 200, text: '"page"' })
  },
)

test.serial('with a database, a cut between the members refuses no user of single sign-on', async t => {
  const group = await EXTERNAL[0]!.start(t)
  const serve = (cluster: Cluster): Promise<number> =>
    adapters[0]!.serve(t, { cluster, secret, signOn: true }, async ({ url, session }) => {
      if (url === '/login') await session.login('ann')
      return String(session.principal)
    })
  const [a, b, c] = group.web
  const [first, second] = [await serve(a), await serve(c)]
  for (const other of [a, b])
    for (const [from, to] of [
      [other, c],
      [c, other],
    ] as const)
      group.delay(from, to, 10 * MINUTE_MS)
  await group.elapse(15_000)
  t.deepEqual(c.members, [])
  const browser = new Browser(first)
  await group.settled(browser.get('/login'))
  t.like(await group.settled(browser.at(second, '/')), { status: 200, text: 'ann' })
})

for (const manager of MANAGERS) {
  test.serial(`${manager}: the refusal comes quickly, and ends after ten minutes`, async t => {
    const { shops, jar } = await withAnn({ manager })
    const { group } = shops
    group.partition(['a', 'b'], ['c'])
    const cutAtMs = group.sim.now
    const written = await shops.request('a', WRITE, jar)
    const newcomer = await shops.request('a', '/login/bob/plain')
    for (const minutes of [0.2, 1.5, 2.5, 9.8]) {
      await group.run(cutAtMs + minutes * MINUTE_MS - group.sim.now)
      const sinceMs = group.sim.now
      t.like(await shops.request('c', READ, written.jar), { status: 503, jar: written.jar }, `${minutes} min`)
      // In the first minute, a load asks the owners of a partition again and again.
      t.true(group.sim.now - sinceMs <= (manager === 'backup' && minutes < 1 ? 2_600 : 350))
      t.like(await shops.request('c', READ, newcomer.jar), { status: 503 }, `${minutes} min`)
    }
    await group.run(0.5 * MINUTE_MS)
    t.like(await shops.request('c', READ, written.jar), { status: 200, user: 'ann', items: [], isStale: true })
  })

  test.serial(`${manager}: it also covers a writer that has started behind the cut`, async t => {
    const { shops, jar } = await withAnn({ manager })
    const { group } = shops
    group.partition(['a', 'b'], ['c'])
    group.crash('a')
    await group.started('a')
    await group.run(MINUTE_MS + 10_000)
    t.like(await shops.request('c', READ, (await shops.request('a', WRITE, jar)).jar), { status: 503 })
  })

  test.serial(`${manager}: with an explicit catchUpMs, the member serves what it has, and waits only once`, async t => {
    const { shops, jar } = await withAnn({ manager }, { catchUpMs: 250 })
    shops.group.partition(['a', 'b'], ['c'])
    const written = await shops.request('a', WRITE, jar)
    await shops.group.run(MINUTE_MS + 10_000)
    const read = await shops.request('c', READ, written.jar)
    t.like(read, { status: 200, items: [], isStale: true })
    t.like(await shops.request('c', READ, read.jar), { status: 200, isStale: false })
  })

  test.serial(`${manager}: the last survivor of three serves each browser whose write it has`, async t => {
    const { shops, jar } = await withAnn({ manager })
    const written = await shops.request('a', WRITE, jar)
    await shops.group.run(100)
    for (const name of ['a', 'b']) shops.group.crash(name, { powerLoss: true })
    for (const waitMs of [0, 10_000, MINUTE_MS]) {
      await shops.group.run(waitMs)
      t.like(await shops.request('c', READ, written.jar), { status: 200, items: ['milk'], isStale: false })
    }
  })

  test.serial(`${manager}: a cookie of an earlier group is not refused because a host has vanished`, async t => {
    const { shops, jar } = await withAnn({ manager })
    const { group } = shops
    for (const name of ['a', 'b', 'c']) group.crash(name)
    await group.started('a', 'b', 'c')
    await group.run(3_000)
    group.crash('a', { powerLoss: true })
    await group.run(MINUTE_MS + 10_000)
    t.like(await shops.request('c', READ, jar), { status: 200, user: undefined })
  })
}

test.serial('the refusal ends when a member on another host has the name of the writer', async t => {
  const { shops, jar } = await withAnn({})
  const { group } = shops
  group.partition(['a'], ['b', 'c'])
  const written = await shops.request('a', WRITE, jar)
  group.crash('a', { powerLoss: true })
  await group.run(10_000)
  t.like(await shops.request('c', READ, written.jar), { status: 503 })
  await group.started('a@2')
  t.like(await shops.request('c', READ, written.jar), { status: 200, isStale: true })
})

/** What becomes of `a`, which alone has the browser's last write. */
const ENDS: Readonly<Record<string, (site: Site) => Promise<unknown>>> = {
  async 'is killed'({ group }) {
    group.crash('a')
    group.heal()
    await group.runUntil(() => !group.node('c').cluster.members.some(({ name }) => name === 'a'), { within: 10_000 })
  },
  async 'is killed after it was dropped'({ group }) {
    await group.run(15_000)
    group.crash('a')
    group.heal()
    await group.run(10_000)
  },
  async 'is killed, and the reader then restarts'({ group }) {
    group.crash('a')
    group.heal()
    await group.run(2_000)
    group.crash('c')
    await group.started('c')
  },
  async 'loses power with all others, which return'({ group, names }) {
    for (const name of names) group.crash(name, { powerLoss: true })
    group.heal()
    await group.started(...names.slice(1))
  },
}

// These seeds give `delta` and `backup` without and with disks, and `persist`.
for (const [turn, [title, end]] of Object.entries(ENDS).entries()) {
  for (const seed of sampleOf([0, 1, 3, 4, 21], turn)) {
    test.serial(`${new Site(seed)}: nobody waits for a writer that ${title}`, async t => {
      const site = new Site(seed)
      const { group, names } = site
      const request = async (name: string, path: string, jar?: Jar) => {
        let isDone = false
        const response = site.request(name, path, jar).finally(() => (isDone = true))
        await group.runUntil(() => isDone, { within: MINUTE_MS })
        return await response
      }
      await group.started(...names)
      await group.run(3_000)
      const { jar } = await request('a', '/login/ann/plain')
      await group.run(MINUTE_MS + 1_000)
      // The write must not arrive later either, when the system repeats it.
      group.forgetConnections(['a'], names.slice(1))
      group.partition(['a'], names.slice(1))
      const written = await request('a', WRITE, jar)
      t.is(written.status, 200)
      await end(site)
      // Missing disks and owners are awaited for a minute.
      if (title.includes('power') || site.layout === 'backup') await group.run(MINUTE_MS + 10_000)
      const { status, page } = await request('c', READ, written.jar)
      t.is(status, 200)
      // A member that shares the writer's folder finds the write there.
      if (site.folders === undefined) t.deepEqual(page?.items, [])
    })
  }
}
