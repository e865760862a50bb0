import test from 'ava'
import { AdminService } from '../../../lib/admin/index.js'
import type { Cluster } from '../../../lib/index.js'
import { KeyvTribeline } from '../../../lib/integrations/keyv/keyv.js'
import { ThrottlerStorageTribeline } from '../../../lib/integrations/limiters/nestjs-throttler.js'
import { RateLimitStore } from '../../../lib/integrations/limiters/rate-limit.js'
import { RateLimiterTribeline } from '../../../lib/integrations/limiters/rate-limiter-flexible.js'
import { StateGroup } from '../../helpers/state-group.js'

const DAY_MS = 86_400_000
/** Leaves counters and caches 2 MiB. */
const SMALL = { heapMiB: 80 }
const BUDGET_BYTES = 2 * 2 ** 20
const VALUE = 'x'.repeat(10_000)

/** Resolves with whether an attempt passes a limit of 5. */
type Attempt = (key: string) => Promise<boolean>

function expressLimiter(cluster: Cluster, options: object = {}): Attempt {
  const store = new RateLimitStore({ cluster, ...options })
  store.init({ windowMs: DAY_MS, limit: 5 })
  return async key => (await store.increment(key)).totalHits <= 5
}

function flexibleLimiter(cluster: Cluster, options: object = {}): Attempt {
  const limiter = new RateLimiterTribeline({ cluster, points: 5, duration: 86_400, ...options })
  return key => limiter.consume(key).then(Boolean, () => false)
}

const LIMITERS: Record<string, (cluster: Cluster) => Attempt> = {
  'express-rate-limit': expressLimiter,
  'express-rate-limit with approximate counts': cluster => expressLimiter(cluster, { exact: false }),
  'express-rate-limit with maxSize': cluster => expressLimiter(cluster, { maxSize: 5 }),
  'express-rate-limit with a prefix': cluster => expressLimiter(cluster, { prefix: 'login' }),
  'rate-limiter-flexible': flexibleLimiter,
  'rate-limiter-flexible with blockDuration': cluster => flexibleLimiter(cluster, { blockDuration: 86_400 }),
  'rate-limiter-flexible beside a stricter one': cluster => {
    flexibleLimiter(cluster, { keyPrefix: 'login', points: 0 })
    return flexibleLimiter(cluster, { keyPrefix: 'login:user' })
  },
  NestJS: cluster => {
    const storage = new ThrottlerStorageTribeline({ cluster })
    return async key => !(await storage.increment(key, 60_000, 5, DAY_MS, 'default')).isBlocked
  },
}

for (const [name, limiterOf] of Object.entries(LIMITERS)) {
  test(`a flood of new keys evicts counts, and lifts no block: ${name}`, async t => {
    const group = new StateGroup(SMALL)
    const attempts = (await group.inOrder('a', 'b')).map(limiterOf)
    const passing = async (keys: string[]): Promise<number> =>
      (await group.within(5_000, Promise.all(keys.map((key, at) => attempts[at % 2]!(key))))).filter(Boolean).length
    await group.run(2_000)
    await passing([...Array(6).fill('ann'), ...Array(4).fill('bob')])
    await group.run(100)
    await passing(['ann'])
    for (let round = 0; round < 30; round++)
      await passing(Array.from({ length: 500 }, (_, n) => `${round} ${n}`.padEnd(100)))
    await group.run(1_000)
    t.deepEqual([await passing(['ann', 'ann']), await passing(['bob', 'bob'])], [0, 2])
  })
}

for (const options of [{}, { maxSize: 5 }]) {
  test(`a limiter that is full of blocks still limits new keys: ${JSON.stringify(options)}`, async t => {
    const group = new StateGroup(SMALL)
    const [cluster] = await group.inOrder('a')
    const attempt = flexibleLimiter(cluster, options)
    await group.run(2_000)
    const counters = cluster.counters('rlflx')
    const block = { windowMs: DAY_MS, window: 'first-hit' } as const
    for (let n = 0; n < 20_000; n++) await counters.set(`blocked ${n}`, 6, block)
    const results = []
    for (let n = 0; n < 8; n++) results.push(await attempt('ann'))
    t.is(results.filter(Boolean).length, 5)
    t.is(counters.get('blocked 19999', block).count, 6)
    t.true(counters.stored.bytes <= 1.01 * BUDGET_BYTES)
  })
}

test('blocks take at most half of a limiter, so other keys do not evict the count of a guesser', async t => {
  const group = new StateGroup()
  const [cluster] = await group.inOrder('a')
  const attempt = expressLimiter(cluster, { maxSize: 1_000 })
  await group.run(2_000)
  for (let n = 0; n < 950; n++) for (let hit = 0; hit < 6; hit++) await attempt(`blocked ${n}`)
  let passed = 0
  for (let guess = 0; guess < 20; guess++) {
    for (let n = 0; n < 490; n++) await attempt(`other ${guess} ${n}`)
    if (await attempt('ann')) passed++
  }
  t.is(passed, 5)
  t.false(await attempt('blocked 949'))
})

/** Returns how many keys the store has taken before its first refusal. */
async function fill(group: StateGroup, store: KeyvTribeline, ttlMs?: number): Promise<number> {
  for (let count = 0; count < 1_000; count++) {
    const failure = await group.within(2_000, store.set(`key ${count}`, VALUE, ttlMs)).catch(error => error)
    if (failure?.code === 'STORE_FULL') return count
  }
  return Infinity
}

test('a Keyv store with persist: true refuses new keys when it is full, and keeps the others', async t => {
  const group = new StateGroup(SMALL)
  const members = await group.inOrder('a', 'b')
  const [store, copy] = members.map(cluster => new KeyvTribeline({ cluster, name: 'tokens', persist: true }))
  const done = <T>(call: Promise<T>): Promise<T> => group.within(2_000, call)
  const count = await fill(group, store!)
  t.is(count, 104, 'half of the limit')
  await t.throwsAsync(done(copy!.set('new', 1)), {
    message: /map:tokens is full at 1.0 MiB.* remove its option persist/,
  })
  const { problems } = await done(AdminService.of(members[0]).report())
  t.regex(problems.join(), /a uses 100 % of its limit for the Keyv store tokens/)

  // Overwrites can fill all memory, and counters and caches still have their half.
  for (let n = 0; n < count; n++) await done(store!.set(`key ${n}`, VALUE.repeat(3)))
  const cache = new KeyvTribeline({ cluster: members[0] })
  const attempt = expressLimiter(members[0])
  for (let n = 0; n < 5; n++) await done(attempt('ann'))
  t.is(await fill(group, cache), Infinity)
  await group.run(2_000)
  t.deepEqual(
    [await done(attempt('ann')), await cache.has('key 900'), await cache.has('key 800')],
    [false, true, false],
  )
  t.deepEqual(
    members.map(member => member.map('tokens').size),
    [count, count],
  )

  for (let n = 0; n < 80; n++) t.true(await done(copy!.delete(`key ${n}`)))
  await done(store!.set('new', 1))
})

test('a full Keyv store leaves room for another one, and gets room back from expired keys and from tombstones', async t => {
  const group = new StateGroup(SMALL)
  const [cluster] = await group.inOrder('a')
  const [first, second] = ['first', 'second'].map(name => new KeyvTribeline({ cluster, name, persist: true }))
  t.deepEqual([await fill(group, first!, 60_000), await fill(group, second!, 60_000)], [104, 52])
  await group.run(61_000)
  await group.within(2_000, Promise.all(Array.from({ length: 20_000 }, (_, n) => first!.delete(`absent ${n}`))))
  t.true(cluster.map('first').stored.bytes <= BUDGET_BYTES / 2)
  t.true((await fill(group, first!)) >= 103)
})
