import { readFileSync } from 'node:fs'
import test from 'ava'
import { type Cluster, CountUnavailableError, createCluster } from '../../lib/index.js'
import { ThrottlerStorageTribeline } from '../../lib/integrations/limiters/nestjs-throttler.js'
import { RateLimiterTribeline } from '../../lib/integrations/limiters/rate-limiter-flexible.js'
import { RECIPES, runRecipe } from '../helpers/recipes.js'
import { StateGroup } from '../helpers/state-group.js'

const YEAR = { windowMs: 366 * 86_400_000 }
const contentOf = (cluster: Cluster): object => Object.fromEntries(cluster.map('m'))

test('after the restart of its only server, a client and the new server converge', async t => {
  const group = new StateGroup({ open: cluster => cluster.map('m') })
  const [old, client] = await group.inOrder('web', 'client')
  for (const key of ['tea', 'milk', 'rice']) old.map('m').set(key, 1)
  await group.run(1_000)
  await group.within(10_000, old.drain({ graceMs: 0 }))
  group.crash('web')
  client.map('m').set('salt', 1)
  const [web] = await group.inOrder('web')
  t.is(
    await group.within(
      1_000,
      web.map('m').ready.then(() => web.map('m').size),
    ),
    4,
    'ready waits for the client',
  )
  web.map('m').set('tea', 2)
  await group.run(100)
  for (const key of ['tea', 'milk']) web.map('m').delete(key)
  await group.run(100)
  for (const member of [web, client]) t.deepEqual(contentOf(member), { rice: 1, salt: 1 })
})

for (const cutOff of ['b', 'client']) {
  test(`keys that were deleted or replaced briefly while ${cutOff} was cut off for a minute do not return`, async t => {
    const group = new StateGroup({ open: cluster => cluster.map('m') })
    const [a, other] = await group.inOrder('a', cutOff)
    for (const key of ['deleted', 'replaced', 'kept']) a.map('m').set(key, 'old')
    await group.run(1_000)
    group.partition(['a'], [cutOff])
    a.map('m').delete('deleted')
    a.map('m').set('replaced', 'brief', { ttlMs: 50 })
    other.map('m').set('own', 'new')
    await group.run(60_000)
    const shown: string[] = []
    a.map('m').on('set', key => shown.push(key))
    t.is(a.map('m').stats().tombstones, 0)
    group.heal()
    await group.run(15_000)
    for (const member of [a, other]) t.deepEqual(contentOf(member), { kept: 'old', own: 'new' })
    t.deepEqual(shown, ['own'])
  })
}

test('copies with equal vectors and different rows are noticed and repaired', async t => {
  const group = new StateGroup({ open: cluster => cluster.map('m') })
  const members = await group.inOrder('a', 'b', 'client')
  for (const key of ['x', 'y', 'z']) members[0].map('m').set(key, 1)
  await group.run(1_000)
  const entries = members.map(member => member.map('m').stored)
  entries[1]!.table.drop(entries[1]!.rowOf('x'), 'local')
  entries[2]!.table.drop(entries[2]!.rowOf('y'), 'local')
  await group.run(20_000)
  for (const member of members) t.deepEqual(contentOf(member), { z: 1 })
  t.true(members[0].map('m').stats().divergences > 0)
})

test('a healthy group under load pulls nothing, and closes old origins without losing a key', async t => {
  const replication = { retireOriginAfterMs: 60_000 }
  const group = new StateGroup({ replication, open: cluster => cluster.map('m') })
  const maps = (await group.inOrder('a', 'b', 'c')).map(member => member.map('m'))
  await group.run(1_000)
  for (let step = 0; step < 2_000; step++) {
    maps[step % 3]!.set(`key ${step % 700}`, step, { ttlMs: step % 7 === 0 ? 300 : undefined })
    await group.run(step < 500 ? 7 : 120)
  }
  await group.run(130_000)
  for (const map of maps)
    t.like({ ...map.stats(), origins: map.stored.table.seen.size }, { records: 600, pulls: 0, origins: 0 })
  const [d] = await group.inOrder('d')
  await group.within(1_000, d.map('m').ready)
  t.is(d.map('m').size, 600)
})

test('the writes of one turn share a message, and members of this release exchange no records', async t => {
  const group = new StateGroup({ open: cluster => cluster.map('m') })
  const [a] = await group.inOrder('a', 'b', 'store')
  await group.run(2_000)
  const { link } = a.map('m').stored.shared
  const send = link.send.bind(link)
  let messages = 0
  link.send = (...all) => {
    messages++
    send(...all)
  }
  const receipts = await group.within(
    50,
    Promise.all(['x', 'y', 'z'].map(key => a.map('m').setAcked(key, 1, { copies: 'all' }))),
  )
  t.deepEqual([messages, new Set(receipts).size, receipts[0]?.outcome], [1, 1, 'met'])
})

test('a value of a megabyte passes the smallest limits of the channel', async t => {
  const group = new StateGroup({ receiver: { maxFrameBytes: 65_536, maxMessageBytes: 65_536 } })
  const [a, b, c] = await group.inOrder('a', 'b', 'c')
  const value = 'x'.repeat(2 ** 20 - 5)
  await group.within(500, Promise.all([a.map('m').ready, b.map('m').ready]))
  t.like(await group.within(1_000, a.map('m').setAcked('large', value)), { outcome: 'met' })
  await group.within(1_000, c.map('m').ready)
  t.true([b, c].every(member => member.map('m').get('large') === value))
  t.throws(() => a.map('m').set('larger', `${value}x`), { code: 'MESSAGE_TOO_LARGE' })
})

test('a member can open as many maps as a channel has topics', async t => {
  const cluster = await createCluster({ mode: 'standalone' })
  t.teardown(() => cluster.leave())
  for (let n = 0; n < 1_000; n++) cluster.map(`map${n}`)
  t.throws(() => Array.from({ length: 100 }, (_, n) => cluster.map(`more${n}`)), { message: /1024 topics/ })
})

test('a hung member delays no exact hit that begins after it is known to be silent', async t => {
  const group = new StateGroup()
  const members = await group.inOrder('a', 'b', 'c')
  const [store] = members.map(cluster => new ThrottlerStorageTribeline({ cluster }))
  await group.run(2_000)
  const hit = (n: number) => store!.increment(`client ${n}`, 60_000, 100, 60_000, 'default')
  let isSilent = false
  members[0].on('memberSilent', () => (isSilent = true))
  group.pause('c')
  const early = Promise.allSettled(Array.from({ length: 20 }, (_, n) => hit(n)))
  await group.runUntil(() => isSilent, { within: 3_000 })
  for (let n = 20; n < 200; n++) {
    t.is((await group.within(20, hit(n))).totalHits, 1)
    await group.run(50)
  }
  t.true((await early).every(({ status }) => status === 'fulfilled'))
})

test('with approximate counts, blockDuration blocks a key once, also if a burst steps over the limit', async t => {
  const group = new StateGroup()
  const options = { points: 5, duration: 10, blockDuration: 900, exact: false }
  const limiters = (await group.inOrder('a', 'b', 'c')).map(
    cluster => new RateLimiterTribeline({ cluster, ...options }),
  )
  await group.run(2_000)
  const attempt = (at: number): Promise<number> =>
    group.within(
      100,
      limiters[at % 3]!.consume('ann').then(
        () => 0,
        ({ msBeforeNext }) => Math.round(msBeforeNext / 1_000),
      ),
    )
  await group.within(100, Promise.all([...limiters, ...limiters, ...limiters].map(limiter => limiter.consume('ann'))))
  const waits = []
  for (const afterMs of [500, 100_000, 795_000, 6_000]) {
    await group.run(afterMs)
    waits.push(await attempt(waits.length))
  }
  t.deepEqual(waits, [900, 800, 5, 0])
})

test('a hit that races with reset does not bring the old count back', async t => {
  const group = new StateGroup({ open: cluster => cluster.counters('hits') })
  const [a, b] = (await group.inOrder('a', 'b')).map(member => member.counters('hits'))
  a!.add('ann', 50, YEAR)
  await group.run(500)
  const reset = b!.reset('ann')
  a!.add('ann', 1, YEAR)
  await group.within(100, reset)
  a!.add('ann', 1, YEAR)
  await group.run(500)
  t.deepEqual([a!.get('ann', YEAR).count, b!.get('ann', YEAR).count], [1, 1])
})

for (const order of ['together', 'one by one']) {
  test(`exact hits get different counts as soon as all members are ready, if they open the name ${order}`, async t => {
    const group = new StateGroup()
    const members = await group.inOrder('a', 'b', 'c')
    await group.run(1_000)
    const all = []
    for (const member of members) {
      all.push(member.counters('hits'))
      if (order === 'one by one') await group.within(100, member.counters('hits').ready)
    }
    const burst = Promise.all(all.map(({ ready }) => ready)).then(() =>
      Promise.all(
        Array.from({ length: 90 }, (_, n) =>
          members[n % 3]!.counters('hits').add(`key ${n % 10}`, 1, { ...YEAR, exact: true }),
        ),
      ),
    )
    t.is((await group.within(200, burst)).filter(({ count }) => count === 9).length, 10)
  })
}

test('members that open a name within a few milliseconds all get ready, and their first exact hits are counted', async t => {
  const group = new StateGroup()
  const members = await group.inOrder('a', 'b', 'c')
  await group.run(1_000)
  const { random } = group.sim
  for (let round = 0; round < 150; round++) {
    const hits = []
    for (const member of random.shuffle(members)) {
      hits.push(member.counters(`name${round}`).add('ann', 1, { ...YEAR, exact: true }))
      await group.run(random.between(0, 3))
    }
    await group.within(1_000, Promise.all(hits))
  }
  await group.run(100)
  const counts = Array.from({ length: 150 }, (_, round) => members[0].counters(`name${round}`).get('ann', YEAR).count)
  t.deepEqual([...new Set(counts)], [3])
})

test('reset removes an exact hit that another member has just been told of', async t => {
  const group = new StateGroup({ open: cluster => cluster.counters('hits') })
  const [a, b] = (await group.inOrder('a', 'b', 'c')).map(member => member.counters('hits'))
  await group.run(500)
  const options = { ...YEAR, exact: true } as const
  const sequence = async (key: string): Promise<number> => {
    for (const _ of [1, 2]) await a!.add(key, 1, options)
    await b!.reset(key)
    return (await a!.add(key, 1, options)).count
  }
  for (let n = 0; n < 12; n++) t.is(await group.within(200, sequence(`key ${n}`)), 1)
})

test('leave waits for the exact hits that are under way', async t => {
  const group = new StateGroup({ open: cluster => cluster.counters('hits') })
  const [, client] = await group.inOrder('a', 'client')
  await group.run(500)
  const hit = client.counters('hits').add('ann', 1, { ...YEAR, exact: true })
  await group.within(1_000, client.leave())
  t.like(await group.within(1, hit), { count: 1 })
})

test('the table of supported versions has the package of each recipe for replacing Redis', t => {
  const table = readFileSync('lib/docs/reference/versions.md', 'utf8')
  const packages = RECIPES.flatMap(recipe => recipe.match(/@(nestjs|fastify)\/[\w-]+|better-auth/g) ?? [])
  t.true(packages.length > 0)
  for (const name of packages) t.regex(table, new RegExp(`${name}.*\\d+\\.\\d+`))
})

test('the recipe for login codes accepts a code once, also on a member that was paused or is cut off', async t => {
  type Recipe = Record<'issueCode' | 'redeemCode', (text: string) => Promise<string | undefined>>
  const group = new StateGroup()
  const members = await group.inOrder('a', 'b', 'c')
  const [a, b, c] = members.map(cluster => runRecipe('Login codes', cluster, '{ issueCode, redeemCode }')) as [
    Recipe,
    Recipe,
    Recipe,
  ]
  const done = <T>(call: Promise<T>): Promise<T> => group.within(10_000, call)
  await group.run(1_000)
  const [first, second, third] = (await done(Promise.all(['ann', 'bob', 'eve'].map(a.issueCode)))) as [
    string,
    string,
    string,
  ]
  t.deepEqual([await done(b.redeemCode(first)), await done(c.redeemCode(first))], ['ann', undefined])
  group.pause('c')
  await group.run(15_000)
  t.is(await done(a.redeemCode(second)), 'bob')
  const late = c.redeemCode(second)
  group.resume('c')
  t.is(await done(late), undefined)
  await group.run(10_000)
  group.partition(['a', 'b'], ['c'])
  await group.run(15_000)
  t.deepEqual([await done(a.redeemCode(third)), await done(c.redeemCode(third))], ['eve', undefined])
})

/** Loads the recipe of a rate limiter. The result counts a hit, and tells whether it is within a limit of 100. */
function limiterOf(title: string, cluster: Cluster): (key: string) => Promise<boolean> {
  const result =
    title === 'better-auth'
      ? 'async key => (await consume(key, { window: 60, max: 100 })).allowed'
      : 'key => new Promise(resolve => new Store().incr(key, (_, hits) => resolve(hits?.current <= 100), 60_000))'
  return runRecipe(title, cluster, result)
}

for (const title of ['better-auth', '@fastify/rate-limit']) {
  for (const fault of ['crash', 'pause'] as const) {
    test(`the recipe for ${title} allows the hits that are under way at the ${fault} of a member`, async t => {
      const group = new StateGroup()
      const [allows] = (await group.inOrder('a', 'b', 'c')).map(cluster => limiterOf(title, cluster))
      await group.run(1_000)
      const results = Promise.all(Array.from({ length: 30 }, (_, n) => allows!(`key ${n}`)))
      group[fault]('b')
      t.deepEqual(await group.within(10_000, results), Array(30).fill(true))
    })
  }
}

// A rejection would end the process, because the handler of better-auth passes it on to Node's server.
test('the recipe for better-auth refuses a hit that no member can count', async t => {
  const counters = () => ({ add: () => Promise.reject(new CountUnavailableError('b')) })
  t.false(await limiterOf('better-auth', { counters } as never)('ann'))
})
