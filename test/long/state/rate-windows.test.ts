import { setImmediate } from 'node:timers/promises'
import test from 'ava'
import type { Cluster } from '../../../lib/index.js'
import { ThrottlerStorageTribeline } from '../../../lib/integrations/limiters/nestjs-throttler.js'
import { RateLimitStore } from '../../../lib/integrations/limiters/rate-limit.js'
import { RateLimiterTribeline } from '../../../lib/integrations/limiters/rate-limiter-flexible.js'
import { nestServer } from '../../helpers/nest-server.js'
import { StateGroup } from '../../helpers/state-group.js'

const KEYS = Array.from({ length: 20 }, (_, n) => `user${n}`)
const limiterOf = (cluster: Cluster, more = {}) =>
  new RateLimiterTribeline({ cluster, points: 2, duration: 90, ...more })
/** The different results of a call for all keys. */
const forAll = async <T>(group: StateGroup, call: (key: string) => T | Promise<T>): Promise<T[]> => [
  ...new Set(await group.within(3_100, Promise.all(KEYS.map(call)))),
]

for (const exact of [true, false]) {
  test(`a first-hit window has its full length, whenever it begins (exact: ${exact})`, async t => {
    const group = new StateGroup()
    const members = await group.inOrder('a', 'b')
    const stores = members.map(cluster => new RateLimitStore({ cluster, exact, window: 'first-hit' }))
    for (const store of stores) store.init({ windowMs: 4_000 })
    await group.run(2_000)
    for (const key of KEYS.slice(0, 5)) {
      await group.within(100, stores[0]!.get(key))
      const counts = []
      for (const [at, afterMs] of [700, 2_000, 1_900, 200].entries()) {
        await group.run(afterMs)
        counts.push((await group.within(100, stores[at % 2]!.increment(key))).totalHits)
      }
      t.deepEqual(counts, [1, 2, 3, 1])
    }
  })

  test(`set blocks a key for a shorter or longer time than its window (exact: ${exact})`, async t => {
    const group = new StateGroup()
    const [a, b] = (await group.inOrder('a', 'b')).map(member => member.counters('hits'))
    const options = { windowMs: 5_000, window: 'first-hit', exact } as const
    await group.run(2_000)
    for (const windowMs of [1_000, 9_000]) {
      for (const _ of [1, 2]) await forAll(group, key => a!.add(key, 1, options))
      await forAll(group, key => a!.set(key, 100, { ...options, windowMs }))
      await group.run(windowMs - 200)
      t.deepEqual(await forAll(group, async key => (await b!.add(key, 1, options)).count), [101])
      await group.run(300)
      t.deepEqual(await forAll(group, key => a!.get(key, options).count), [0])
    }
    await t.throwsAsync(a!.set('ann', 1, { windowMs: 1 } as never), { message: /first-hit/ })
  })
}

test('exact hits survive a new member that stalls or dies', async t => {
  const group = new StateGroup()
  const [store] = (await group.inOrder('a', 'b')).map(cluster => new ThrottlerStorageTribeline({ cluster }))
  const [aligned] = ['a', 'b'].map(name => new RateLimitStore({ cluster: group.node(name), exact: true }))
  const hit = (key: string) => store!.increment(key, 60_000, 5, 60_000, 'default')
  await group.run(2_500)
  group.pause('b')
  const hits = Promise.all(KEYS.flatMap(key => [hit(key), aligned!.increment(key)]))
  await group.run(2_000)
  group.resume('b')
  t.true((await group.within(500, hits)).every(({ totalHits }) => totalHits === 1))
  const statusOf = (key: string): Promise<number> =>
    hit(key).then(
      () => 200,
      error => error.statusCode,
    )
  group.crash('b')
  t.deepEqual(await forAll(group, statusOf), [200])
})

test('NestJS responds with 503 if one owner after the other hangs', async t => {
  const group = new StateGroup()
  const names = ['a', 'b', 'c', 'd']
  const [store] = (await group.inOrder(...names, 'client'))
    .reverse()
    .map(cluster => new ThrottlerStorageTribeline({ cluster }))
  const url = await nestServer(t, store!)
  await group.run(2_000)
  for (const name of names) {
    // Each process stops at the moment at which the hit reaches it.
    const { requests } = group.node(name).counters('throttler').stored.shared
    requests!.receive = () => group.pause(name)
  }
  let status: number | undefined
  void fetch(url).then(response => (status = response.status))
  while (status === undefined) await Promise.all([group.run(10), setImmediate()])
  t.is(status, 503)
})

for (const stop of ['drain', 'kill']) {
  test(`windows and blocks keep their ends when each member is replaced after a ${stop}`, async t => {
    const group = new StateGroup({ open: cluster => [limiterOf(cluster), new ThrottlerStorageTribeline({ cluster })] })
    await group.inOrder('a', 'b', 'c')
    await group.run(2_000)
    const limiter = () => limiterOf(group.node('a'))
    const throttle = (key: string, limit: number) =>
      new ThrottlerStorageTribeline({ cluster: group.node('a') }).increment(key, 1_000, limit, 90_000, 'default')
    const now = () => group.node('a').channel.clusterTime()
    const endMs = now() + 90_000
    await forAll(group, key =>
      Promise.all([
        limiter().consume(key),
        limiter().block(`${key}b`, 90),
        limiter().block(`${key}c`, 0),
        throttle(key, 0),
      ]),
    )
    for (const name of ['a', 'b', 'c']) {
      if (stop === 'drain') await group.within(5_000, group.node(name).drain({ graceMs: 0 }))
      group.crash(name)
      await group.started(name)
      await group.runUntil(() => !group.node(name).isCopying, { within: 20_000 })
    }
    const state = async (key: string): Promise<string> => {
      const found = await Promise.all(['', 'b', 'c'].map(suffix => limiter().get(key + suffix)))
      return `${found.map(one => one?.consumedPoints ?? 0)} ${(await throttle(key, 9)).isBlocked}`
    }
    await group.run(endMs - now() - 500)
    t.deepEqual(await forAll(group, state), ['1,3,3 true'])
    await group.run(1_000)
    t.deepEqual(await forAll(group, state), ['0,0,3 false'])
  })
}

test('windows from both sides of a network partition add up', async t => {
  const group = new StateGroup()
  const limiters = (await group.inOrder('a', 'b')).map(cluster => limiterOf(cluster))
  await group.run(2_000)
  group.partition(['a'], ['b'])
  for (const limiter of limiters) {
    await group.run(10_000)
    await forAll(group, key => limiter.consume(key))
  }
  group.heal()
  await group.run(20_000)
  t.deepEqual(await forAll(group, async key => (await limiters[0]!.penalty(key)).consumedPoints), [3])
})

test('a limiter can have aligned windows', async t => {
  const group = new StateGroup()
  const [a] = await group.inOrder('a')
  const limiter = limiterOf(a, { window: 'aligned' })
  await group.run(130_000 - (a.channel.clusterTime() % 90_000))
  t.is(Math.round((await group.within(100, limiter.consume('ann'))).msBeforeNext / 1_000), 50)
})

test('the limiters refuse at once what they cannot honour', t => {
  const cluster = new Promise<Cluster>(() => {}) as never
  const wrongs = [
    { storeClient: {} },
    { customIncrTtlLuaScript: '' },
    { window: 'sliding' },
    { exact: 1 },
    { cluster: {} },
  ]
  for (const wrong of [...wrongs, { points: 1.5 }, { blockDuration: -1 }]) {
    t.throws(() => limiterOf(cluster, wrong), { code: 'INVALID_OPTION' })
    t.throws(() => new ThrottlerStorageTribeline({ cluster, ...wrong } as never), { code: 'INVALID_OPTION' })
  }
})
