import test from 'ava'
import { AdminService } from '../../../lib/admin/index.js'
import type { Cluster } from '../../../lib/index.js'
import { KeyvTribeline } from '../../../lib/integrations/keyv/keyv.js'
import { ThrottlerStorageTribeline } from '../../../lib/integrations/limiters/nestjs-throttler.js'
import { RateLimitStore } from '../../../lib/integrations/limiters/rate-limit.js'
import { RateLimiterTribeline } from '../../../lib/integrations/limiters/rate-limiter-flexible.js'
import { SEED } from '../../helpers/seed.js'
import { StateGroup } from '../../helpers/state-group.js'

const network = { quality: { minDelayMs: 1, maxDelayMs: 1 }, limits: { windowBytes: 50_000, splitting: 0 } }
const YEAR_MS = 366 * 86_400_000
const cacheOf = (cluster: Cluster): KeyvTribeline => new KeyvTribeline({ cluster })

/** The member is blocked for 800 ms at a time. */
async function beBusy(group: StateGroup, name: string, times: number, breakMs: number): Promise<void> {
  for (let done = 0; done < times; done++) {
    group.pause(name)
    await group.run(800)
    group.resume(name)
    await group.run(breakMs)
  }
}

/** Repeats a call on a member, and returns the results with their durations. Failed calls have their error code. */
function repeat(group: StateGroup, name: string, everyMs: number, call: (turn: number) => Promise<unknown>) {
  const results: { value: unknown; ms: number }[] = []
  const next = (turn: number): void => {
    const startMs = group.sim.now
    group.member(name).runtime.clock.setTimer(everyMs, () => next(turn + 1))
    void call(turn)
      .catch(({ code }) => code)
      .then(value => results.push({ value, ms: group.sim.now - startMs }))
  }
  next(0)
  return results
}

async function fullCache(...names: string[]): Promise<StateGroup> {
  const group = new StateGroup({ seed: SEED, network, heapMiB: 48, sender: { queueBytes: 65_536 }, open: cacheOf })
  const [first] = await group.inOrder(...names)
  for (let batch = 0; batch < 60; batch++) {
    for (let at = 0; at < 100; at++) void cacheOf(first!).set(`page ${batch} ${at}`.padEnd(100), 'x'.repeat(400))
    await group.run(20)
  }
  await group.within(5_000, Promise.all(['home', 'offer'].map(key => cacheOf(first!).set(key, 'old'))))
  await group.run(3_000)
  return group
}

for (const deletes of ['nothing', 'a key, which arrives', 'a key, which is lost'] as const) {
  test(`a busy member evicts from a full cache and deletes ${deletes}`, async t => {
    const group = await fullCache('web', 'worker')
    const [web, worker] = [cacheOf(group.node('web')), cacheOf(group.node('worker'))]
    const { shared } = group.node('web').map('keyv').stored
    for (let at = 0; at < 12; at++) {
      void worker.set(`report ${at}`, 'x'.repeat(60_000))
      if (at === 8 && deletes === 'a key, which is lost') void worker.delete('offer')
    }
    await group.run(20)
    if (deletes === 'a key, which arrives') await group.within(100, worker.delete('offer'))
    const [home, offer] = ['home', 'offer'].map(key => repeat(group, 'web', 100, () => web.get(key)))
    await beBusy(group, 'worker', 15, 1)
    await group.run(6_000)
    t.true(shared.repair.counts.pulls > 0, 'the web server has missed writes')
    t.is(offer!.at(-1)?.value, deletes === 'nothing' ? 'old' : undefined)
    if (deletes !== 'a key, which is lost') t.true(home!.every(({ value, ms }) => value === 'old' && ms === 0))
    else {
      const sinceWait = offer!.slice(offer!.findIndex(({ ms }) => ms > 0))
      t.true(sinceWait.length > 50 && sinceWait.every(({ value }) => value === undefined))
    }
  })
}

for (const removal of ['evicted', 'expired', 'deleted', 'deleted, set again and evicted'] as const) {
  const waits = removal.startsWith('deleted')
  test(`reads ${waits ? 'wait' : 'do not wait'} if a third member reports a key that was ${removal}`, async t => {
    const group = new StateGroup({ seed: SEED, network, open: cacheOf })
    const [a, b, c] = await group.inOrder('a', 'b', 'c')
    for (let key = 0; key < 5_000; key++) a.map('keyv').set(String(key), key)
    await group.within(5_000, cacheOf(a).set('key', 'old'))
    await group.run(3_000)
    group.partition(['a', 'b'], ['c'])
    await group.run(10_000)
    if (waits) await group.within(1_000, cacheOf(a).delete('key'))
    if (removal !== 'deleted') await group.within(1_000, cacheOf(a).set('key', 'new', removal === 'expired' ? 10 : 0))
    while (removal.endsWith('evicted') && a.map('keyv').stored.table.evict());
    await group.run(15_000)
    group.crash('a')
    group.heal()
    const [donor, entries] = [b.map('keyv').stored, c.map('keyv').stored]
    let hasWaited = false
    const isRepaired = (): boolean => {
      hasWaited ||= entries.hasMissedRemoval
      return entries.table.seen.covers(donor.table.seen)
    }
    await group.runUntil(isRepaired, { within: 30_000 })
    t.deepEqual([hasWaited, await group.within(100, cacheOf(c).get('key'))], [waits, undefined])
  })
}

for (const hasDeletes of [false, true]) {
  test(`reads ${hasDeletes ? 'wait' : 'do not wait'} while copies are compared that have ${hasDeletes ? '' : 'no '}deletes`, async t => {
    const group = new StateGroup({ seed: SEED, network, open: cacheOf })
    const [a, b] = await group.inOrder('a', 'b')
    for (let key = 0; key < 5_000; key++) a.map('keyv').set(String(key), key)
    if (hasDeletes) await group.within(1_000, cacheOf(a).delete('0'))
    await group.run(3_000)
    const [ofA, ofB] = [a.map('keyv').stored, b.map('keyv').stored]
    ofA.table.drop(ofA.rowOf('7'), 'local')
    let hasWaited = false
    const isRepaired = (): boolean => {
      hasWaited ||= ofB.hasMissedRemoval
      return ofB.get('7') === undefined
    }
    await group.runUntil(isRepaired, { within: 30_000 })
    t.is(hasWaited, hasDeletes)
  })
}

const FAULTS: Record<string, (group: StateGroup) => unknown> = {
  'is killed': group => group.crash('c'),
  leaves: group => void group.node('c').leave(),
  async 'hangs with a full queue'(group) {
    group.pause('c')
    for (let at = 0; at < 10; at++) {
      void cacheOf(group.node('a')).set('large', 'x'.repeat(30_000))
      await group.run(50)
    }
  },
}
for (const [title, fault] of Object.entries(FAULTS)) {
  test(`a Keyv delete waits for a distant member while another one ${title}`, async t => {
    const group = new StateGroup({ seed: SEED, network, sender: { queueBytes: 65_536 }, open: cacheOf })
    const [a, b] = (await group.inOrder('a', 'b', 'c')).map(cacheOf) as [KeyvTribeline, KeyvTribeline]
    const keys = Array.from({ length: 60 }, (_, at) => `page ${at}`)
    await group.within(2_000, Promise.all(keys.map(key => a.set(key, 'old'))))
    const link = group.network.link(group.host('a').address, group.host('b').address)
    link.quality = { ...link.quality, minDelayMs: 20, maxDelayMs: 20 }
    const reads = []
    for (const key of keys) {
      reads.push(a.delete(key).then(() => b.get(key)))
      if (reads.length === 20) await fault(group)
      await group.run(2)
    }
    t.deepEqual(new Set(await group.within(2_000, Promise.all(reads))), new Set([undefined]))
  })
}

const flexibleOf = (cluster: Cluster) => new RateLimiterTribeline({ cluster, points: 100, duration: 3_600 })
function exactStoreOf(cluster: Cluster): RateLimitStore {
  const store = new RateLimitStore({ cluster, exact: true })
  store.init({ windowMs: YEAR_MS })
  return store
}
const LIMITERS: Record<string, (cluster: Cluster) => (key: string) => Promise<number>> = {
  'express-rate-limit'(cluster) {
    const store = exactStoreOf(cluster)
    return async key => (await store.increment(key)).totalHits
  },
  'rate-limiter-flexible'(cluster) {
    const limiter = flexibleOf(cluster)
    return async key => (await limiter.consume(key)).consumedPoints
  },
  NestJS(cluster) {
    const storage = new ThrottlerStorageTribeline({ cluster })
    return async key => (await storage.increment(key, YEAR_MS, 100, 0, 'default')).totalHits
  },
}
for (const [name, limiterOf] of Object.entries(LIMITERS)) {
  for (const [incident, withinMs] of [
    ['is killed', 300],
    ['hangs', 1_500],
  ] as const) {
    test(`${name}: the next owner counts a hit within ${withinMs} ms if the first one ${incident}`, async t => {
      const group = new StateGroup({ seed: SEED, network })
      const [hit] = (await group.inOrder('a', 'b', 'c')).map(limiterOf)
      await group.run(12_000 + (SEED % 500))
      group.pause('c')
      const hits = repeat(group, 'a', 20, turn => hit!(`visitor ${turn}`))
      await group.run(200)
      if (incident === 'is killed') group.crash('c')
      await group.run(3_500)
      t.deepEqual(new Set(hits.map(({ value }) => value)), new Set([1]))
      const longestMs = Math.max(...hits.map(({ ms }) => ms))
      t.true(longestMs > 0 && longestMs <= withinMs, `${longestMs} ms`)
    })
  }
}

test('an owner that returns from a stall drops the calls that the next owner has taken', async t => {
  const group = new StateGroup({ seed: SEED, network })
  const [limiter] = (await group.inOrder('a', 'b', 'c')).map(flexibleOf)
  const keys = Array.from({ length: 30 }, (_, at) => `key ${at}`)
  const forAll = <T>(call: (key: string) => Promise<T>): Promise<T[]> =>
    group.within(1_500, Promise.all(keys.map(call)))
  await group.run(2_000)
  group.pause('c')
  await forAll(key => Promise.all([limiter!.delete(key), limiter!.consume(key)]))
  await forAll(key => limiter!.consume(key))
  await group.run(3_000)
  group.resume('c')
  await group.run(3_000)
  t.deepEqual(new Set((await forAll(key => limiter!.get(key))).map(one => one?.consumedPoints)), new Set([2]))
})

for (const incident of ['is killed', 'hangs']) {
  test(`refunds and direct calls of add are not repeated if the owner ${incident}`, async t => {
    const group = new StateGroup({ seed: SEED, network })
    const members = await group.inOrder('a', 'b', 'c')
    const [limiter] = members.map(flexibleOf)
    const [counters] = members.map(cluster => cluster.counters('direct'))
    const keys = Array.from({ length: 30 }, (_, at) => `key ${at}`)
    const options = { windowMs: YEAR_MS, exact: true } as const
    await group.within(2_000, Promise.all(keys.map(key => limiter!.consume(key, 5))))
    await group.run(500)
    group.pause('c')
    const rewards = Promise.allSettled(keys.map(key => limiter!.reward(key)))
    const adds = Promise.allSettled(keys.map(key => counters!.add(key, 1, options)))
    await group.run(50)
    if (incident === 'is killed') group.crash('c')
    const [rewarded, added] = await group.within(3_100, Promise.all([rewards, adds]))
    for (const results of [rewarded, added]) t.true(results.some(({ status }) => status === 'rejected'))
    for (const [at, key] of keys.entries()) {
      t.is((await group.within(100, limiter!.get(key)))?.consumedPoints, rewarded[at]!.status === 'rejected' ? 5 : 4)
      t.is(counters!.get(key, options).count, added[at]!.status === 'rejected' ? 0 : 1)
    }
  })
}

test('the report names a member that keeps the others waiting, and only while it does', async t => {
  const group = new StateGroup({ seed: SEED, network, open: cacheOf })
  const members = await group.inOrder('a', 'b', 'c')
  for (const member of members) repeat(group, member.name, 130, () => cacheOf(member).set(member.name, 1))
  const problems = async (): Promise<string[]> =>
    (await group.within(5_000, AdminService.of(members[0]).report())).problems.map(text => text.replace(/:.*/, ''))
  await beBusy(group, 'c', 1, 200)
  t.deepEqual(await problems(), [])
  for (let second = 0; second < 20; second++) {
    // Its own writes wait too, but it must not blame the others for that.
    void cacheOf(members[2]).set('report', 1)
    await group.run(0)
    await beBusy(group, 'c', 1, 200)
  }
  t.deepEqual(await problems(), ['c keeps a, b waiting'])
  await group.run(10_000)
  t.deepEqual(await problems(), [])
})
