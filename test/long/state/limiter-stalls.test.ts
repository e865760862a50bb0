import test from 'ava'
import { type Cluster, CountUnavailableError } from '../../../lib/index.js'
import { RateLimitStore } from '../../../lib/integrations/limiters/rate-limit.js'
import { RateLimiterTribeline } from '../../../lib/integrations/limiters/rate-limiter-flexible.js'
import { SimRandom } from '../../../lib/testing/sim-random.js'
import { SEED, seeds } from '../../helpers/seed.js'
import { StateGroup } from '../../helpers/state-group.js'

const network = { quality: { minDelayMs: 1, maxDelayMs: 1 }, limits: { windowBytes: 50_000, splitting: 0 } }
const KEYS = Array.from({ length: 12 }, (_, at) => `visitor ${at}`)
const DIRECT = { windowMs: 3_600_000, window: 'first-hit', exact: true } as const
const limiterOf = (cluster: Cluster) => new RateLimiterTribeline({ cluster, points: 1_000, duration: 3_600 })

async function threeMembers(seed = SEED) {
  const group = new StateGroup({ seed, network, open: cluster => ['rlflx', 'rl:'].map(name => cluster.counters(name)) })
  const members = await group.inOrder('a', 'b', 'c')
  await group.run(2_000)
  const forAll = <T>(call: (key: string) => Promise<T>): Promise<T[]> =>
    group.within(1_500, Promise.all(KEYS.map(call)))
  return { group, members, forAll }
}

/** Sends hits to `a` and `b` while `c` stalls, and returns what went wrong. */
async function historyWith(stallMs: number, seed: number): Promise<string[]> {
  const { group, members, forAll } = await threeMembers(seed)
  const random = new SimRandom(seed).fork(String(stallMs))
  const below = (max: number): number => random.uint32() % max
  const limiters = members.map(limiterOf)
  const counters = members[0].counters('rlflx')
  // After two groups have merged, their clocks can differ by seconds.
  const { table } = members[2].counters('rlflx').stored
  const [{ now }, skewMs] = [table, [0, 0, -3_000, 3_000][below(4)]!]
  Object.assign(table, { now: () => now() + skewMs })
  // A member learns an owner's clock from its replies. Without one, a hit that has failed may still count.
  for (const limiter of limiters) await forAll(key => limiter.get(key))
  await forAll(key => counters.add(key, 0, DIRECT))
  const problems: string[] = []
  const made = new Map<string, number>()
  const note = (key: string): void => void made.set(key, (made.get(key) ?? 0) + 1)
  /** The key of each add that was rejected. Such an add may have counted, but only once. */
  const rejected: string[] = []
  const calls: Promise<unknown>[] = []
  const [startMs, gapMs] = [group.sim.now, [30, 150, 500][below(3)]!]
  group.pause('c')
  group.sim.schedule(stallMs, 'resume', 'c', () => group.resume('c'))
  for (; group.sim.now < startMs + stallMs + 500; await group.run(1 + below(gapMs))) {
    const [key, atMs] = [KEYS[below(KEYS.length)]!, group.sim.now]
    note(`rlflx:${key}`)
    calls.push(
      limiters[below(2)]!.consume(key).then(() => group.sim.now - atMs > 1_500 && problems.push(`${key} was slow`)),
    )
    // Other traffic makes the channel notice the silence earlier than the hits would.
    if (below(2) === 0) void members[0].map('other').setAcked(key, 1, { copies: 'all' })
    if (below(4) > 0) continue
    const failed = (error: unknown): void => {
      if (stallMs < 2_500 || !(error instanceof CountUnavailableError))
        problems.push(`a direct add has failed: ${error}`)
      rejected.push(key)
    }
    calls.push(counters.add(key, 1, DIRECT).then(() => note(key), failed))
  }
  await group.within(4_000, Promise.all(calls))
  await group.run(5_000)
  for (const key of new Set([...made.keys(), ...rejected])) {
    const { count } = counters.get(key, DIRECT)
    const [hits, unknown] = [made.get(key) ?? 0, rejected.filter(one => one === key).length]
    if (count < hits || count > hits + unknown)
      problems.push(`${key} has ${count} of ${hits} hits and ${unknown} rejected`)
  }
  return problems.map(problem => `stall of ${stallMs} ms, seed ${seed}: ${problem}`)
}

/** Eight seeds in a row have every length from 0.1 to 12 s, and every 20 ms around the timeouts. */
function stallsOf(seed: number): number[] {
  return [...Array(120).keys()]
    .map(at => 100 + 100 * at)
    .concat([...Array(56).keys()].map(at => 910 + 20 * at))
    .filter((_, at) => at % 8 === seed % 8)
}

test('each hit counts once and succeeds within 1.5 s, however long its owner stalls', async t => {
  for (const seed of seeds(8)) for (const stallMs of stallsOf(seed)) t.deepEqual(await historyWith(stallMs, seed), [])
})

test('an add that is rejected during a stall counts at most once', async t => {
  t.deepEqual(await historyWith(3_500, 150_338), [])
})

const LIMIT = 5

/** All members make hits while `c` stalls and resumes. Returns how many have passed for each key. */
async function passedWith(stallMs: number, seed: number): Promise<number[]> {
  const { group, members, forAll } = await threeMembers(seed)
  const random = new SimRandom(seed).fork(String(stallMs))
  const limiters = members.map(cluster => new RateLimiterTribeline({ cluster, points: LIMIT, duration: 3_600 }))
  for (const limiter of limiters) await forAll(key => limiter.get(key))
  await group.run(random.uint32() % 1_000)
  const passed = KEYS.map(() => 0)
  const calls: Promise<unknown>[] = []
  const refused = (reason: unknown): void => {
    if (reason instanceof Error) throw reason
  }
  const burst = (limiter: RateLimiterTribeline): void => {
    for (const [at, key] of KEYS.entries())
      for (let hit = 0; hit <= LIMIT; hit++) calls.push(limiter.consume(key).then(() => passed[at]!++, refused))
  }
  group.pause('c')
  // Members that begin to wait at different times also give up on `c` at different times.
  for (const limiter of limiters.slice(0, 2))
    if (random.chance(0.7)) group.sim.schedule(random.uint32() % 100, 'burst', 'visitors', () => burst(limiter))
  await group.run(stallMs)
  // The code that has blocked `c` continues before `c` reads what the others have counted.
  burst(limiters[2]!)
  await group.run(0)
  group.resume('c')
  for (const gapMs of [1, 50, 500]) {
    limiters.forEach(burst)
    await group.run(gapMs)
  }
  await group.within(6_000, Promise.all(calls))
  return passed
}

test('a stall lets at most twice the limit pass, and one below a second only the limit', async t => {
  for (const seed of seeds(8)) {
    // Two members count one key if `c` resumes just as another member gives up on it.
    const criticalMs = Array.from({ length: 16 }, (_, at) => 1_180 + 8 * at + (seed % 8))
    for (const stallMs of [...stallsOf(seed), ...criticalMs]) {
      const passed = await passedWith(stallMs, seed)
      const most = stallMs < 1_000 ? LIMIT : 2 * LIMIT
      t.true(
        passed.every(hits => hits >= LIMIT && hits <= most),
        `stall of ${stallMs} ms, seed ${seed}: ${passed} passed`,
      )
    }
  }
})

for (const delayMs of [1_300, 2_000, 2_800, 6_000]) {
  test(`a delete that arrives ${delayMs} ms late does not remove a newer block`, async t => {
    const { group, members, forAll } = await threeMembers()
    const limiter = limiterOf(members[0])
    group.cut(['a'], ['c'])
    group.sim.schedule(delayMs, 'heal', 'network', () => group.heal())
    await forAll(key => limiter.delete(key))
    await forAll(key => limiterOf(members[1]).block(key, 900))
    await group.run(15_000)
    t.deepEqual(new Set((await forAll(key => limiter.get(key))).map(one => one?.consumedPoints)), new Set([1_001]))
  })
}

test('a delete that goes to the next owner removes an older block, but not one from while it waited', async t => {
  const { group, members, forAll } = await threeMembers()
  const [ofA, ofB] = [limiterOf(members[0]), limiterOf(members[1])]
  await forAll(key => ofB.block(`old ${key}`, 900))
  await group.run(100)
  group.cut(['a'], ['c'])
  const deleted = Promise.all(KEYS.flatMap(key => [ofA.delete(key), ofA.delete(`old ${key}`)]))
  await group.run(100)
  await forAll(key => ofB.block(key, 900))
  await group.within(1_500, deleted)
  group.heal()
  await group.run(10_000)
  t.false((await forAll(key => ofB.get(key))).includes(null))
  t.deepEqual(new Set(await forAll(key => ofB.get(`old ${key}`))), new Set([null]))
})

test('a delete removes an earlier block of its own process, if both wait for a stalled owner', async t => {
  const { group, members, forAll } = await threeMembers()
  const limiter = limiterOf(members[0])
  group.pause('c')
  await forAll(key => Promise.all([limiter.block(key, 900), limiter.delete(key)]))
  t.deepEqual(new Set(await forAll(key => limiter.get(key))), new Set([null]))
})

for (const window of ['aligned', 'first-hit'] as const) {
  test(`${window}: a hit follows an earlier refund, which never makes a credit`, async t => {
    const { group, members, forAll } = await threeMembers()
    const store = new RateLimitStore({ cluster: members[0], exact: true, window })
    store.init({ windowMs: 366 * 86_400_000 })
    const hitAfter = (refunds: number) => async (key: string) => {
      for (let made = 0; made < refunds; made++) void store.decrement(key)
      return (await store.increment(key)).totalHits
    }
    for (const [refunds, count] of [
      [1, 1],
      [0, 2],
      [1, 2],
      [5, 1],
      [0, 2],
    ] as const)
      t.deepEqual(new Set(await forAll(hitAfter(refunds))), new Set([count]))
    await group.run(100)
    group.pause('c')
    t.deepEqual(new Set(await forAll(hitAfter(1))), new Set([2]), 'the next owner takes both')
  })
}
