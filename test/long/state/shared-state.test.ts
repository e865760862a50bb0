import test from 'ava'
import { type Cluster, createCluster } from '../../../lib/index.js'
import { SimCluster } from '../../../lib/testing/sim-cluster.js'
import { sharedStateRun } from '../../simulation/shared-state.js'

type Three<T> = [T, T, T]
const DAY = { windowMs: 366 * 86_400_000 }

/** Members `a`, `b` and `c`, the oldest first. */
async function group() {
  const sim = new SimCluster<Cluster>({ seed: 1, launch: ({ name, runtime }) => createCluster({ name, runtime }) })
  for (const name of ['a', 'b', 'c']) await sim.started(name)
  const members = ['a', 'b', 'c'].map(name => sim.node(name)) as Three<Cluster>
  const within = async <T>(ms: number, promise: Promise<T>): Promise<T> => {
    let isSettled = false
    void Promise.allSettled([promise]).then(() => (isSettled = true))
    await sim.runUntil(() => isSettled, { within: ms })
    return await promise
  }
  const each = async <T>(open: (member: Cluster) => T): Promise<Three<T>> => {
    const opened = members.map(open) as Three<T>
    await sim.run(1_000)
    return opened
  }
  return { sim, members, within, each }
}

test('a map waits for no member that has not opened it or has closed it, and can be opened again', async t => {
  const { sim, members, within } = await group()
  const [a, b] = members
  for (const member of [a, b]) await within(300, member.map('m').ready)
  t.like(await within(50, b.map('m').setAcked('k', 1, { copies: 'all' })), { outcome: 'met', wanted: 1 })
  b.map('m').close()
  await within(300, b.map('m').ready)
  await within(50, b.map('m').setAcked('other', 2))
  t.deepEqual(
    [...a.map('m')],
    [
      ['k', 1],
      ['other', 2],
    ],
  )
  b.map('m').close()
  a.map('m').set('k', 3, { ttlMs: 1 })
  a.map('m').clear()
  await sim.run(11_000)
  t.like(a.map('m').stats(), { records: 0, tombstones: 0 })
})

test('an entry ends on time everywhere, and the latest set decides the time', async t => {
  const { sim, each, within } = await group()
  const [a, b, c] = await each(member => member.map('m'))
  const ended: string[] = []
  c.on('delete', key => ended.push(key))
  for (const key of ['kept', 'longer']) a.set(key, 1, { ttlMs: 1_000 })
  await within(50, a.setAcked('shorter', 1, { copies: 'all' }))
  b.set('kept', 2)
  b.set('longer', 2, { ttlMs: 3_000 })
  void b.setAcked('shorter', 2, { ttlMs: 2_000 })
  for (const [ms, keys] of [
    [1_980, 'kept,longer,shorter'],
    [40, 'kept,longer'],
    [1_000, 'kept'],
    [11_000, 'kept'],
  ] as const) {
    await sim.run(ms)
    for (const map of [a, b, c]) t.deepEqual([[...map.keys()].sort().join(), map.size], [keys, keys.split(',').length])
  }
  t.deepEqual(ended, ['shorter', 'longer'])
  t.like(c.stats(), { records: 1, tombstones: 0 })
  t.like(await within(50, a.deleteAcked('kept', { copies: 'all' })), { outcome: 'met', applied: 2 })
  t.false(c.has('kept'))
  for (const ttlMs of [0, -1, Number.NaN, '5'])
    t.throws(() => a.set('k', 1, { ttlMs } as never), { code: 'INVALID_OPTION' })
})

test('an end on one side of a partition does not remove a later set of the other side', async t => {
  const { sim, each } = await group()
  const [a, b] = await each(member => member.map('m'))
  a.set('timed', 1, { ttlMs: 2_000 })
  a.set('plain', 1)
  await sim.run(100)
  sim.partition(['a'], ['b', 'c'])
  a.set('plain', 2, { ttlMs: 2_000 })
  await sim.run(100)
  for (const key of ['timed', 'plain']) b.set(key, 3)
  await sim.run(100_000)
  t.is(a.size, 0)
  sim.heal()
  await sim.run(10_000)
  for (const map of [a, b]) t.deepEqual([map.get('timed'), map.get('plain')], [3, 3])
})

test('the entries of a killed member leave no row behind', async t => {
  const { sim, each } = await group()
  const [a, b] = await each(member => member.map('m'))
  for (let n = 0; n < 3_000; n++) a.set(`key${n % 2_000}`, n, { ttlMs: 1_000 })
  await sim.run(200)
  sim.crash('a')
  t.is(b.size, 2_000)
  await sim.run(70_000)
  t.like(b.stats(), { records: 0, tombstones: 0 })
})

test('above maxSize, the keys that were written longest ago go on all members', async t => {
  const { sim, each, members } = await group()
  const maps = await each(member => member.map('m', { maxSize: 3 }))
  for (const key of ['1', '2', '3', '1', '4']) maps[0].set(key, 0)
  await sim.run(1_000)
  for (const map of maps) t.deepEqual([...map.keys()].sort(), ['1', '3', '4'])
  for (const [at, map] of maps.entries()) map.set(`new${at}`, 0)
  await sim.run(1_000)
  for (const map of maps) t.deepEqual([...map.keys()].sort(), ['new0', 'new1', 'new2'])
  t.throws(() => members[0].map('m', { maxSize: 4 }), { message: /maxSize must be 3, as when m was opened/ })
})

test('a count is the sum of all members, also after a partition, until its window ends or it is reset', async t => {
  const { sim, each, within } = await group()
  const [a, b, c] = await each(member => member.counters('hits'))
  const key = 'a b \ud800'
  t.deepEqual([a.add(key, 2, DAY).count, a.add(key, 1, DAY).count, a.add(key, 9, { windowMs: 1_000 }).count], [2, 3, 9])
  await sim.run(100)
  sim.partition(['a'], ['b', 'c'])
  t.deepEqual([a.add(key, 1, DAY).count, b.add(key, 1, DAY).count], [4, 4])
  await sim.run(10_000)
  sim.heal()
  await sim.run(10_000)
  t.deepEqual([c.get(key, DAY).count, c.get(key, { windowMs: 1_000 }).count], [5, 0])
  await within(50, c.reset(key))
  t.is(a.add(key, 1, DAY).count, 1)
  t.throws(() => a.add(key, 1, {} as never), { message: /^Option windowMs/ })
})

test('exact hits at the same moment get different counts, and a missing answer is an error', async t => {
  const { sim, each, within } = await group()
  const all = await each(member => member.counters('hits'))
  const hit = (at: number, key = 'ann') => all[at % 3]!.add(key, 1, { ...DAY, exact: true })
  const counts = await within(100, Promise.all(Array.from({ length: 60 }, (_, at) => hit(at))))
  t.is(new Set(counts.map(({ count }) => count)).size, 60)
  sim.pause('b')
  await t.throwsAsync(within(3_100, Promise.all(counts.map((_, at) => hit(0, `key${at}`)))), {
    code: 'COUNT_UNAVAILABLE',
  })
  for (const name of ['b', 'c']) sim.crash(name)
  await sim.run(5_000)
  t.is((await within(100, hit(0))).count, 61)
})

for (const quorum of [0, 2]) {
  test(`quorum ${quorum}: the oldest member leads, until it is cut off, paused or drains`, async t => {
    const { sim, each, members } = await group()
    const all = await each(member => member.leader('jobs', { quorum }))
    const leadersAfter = async (ms: number): Promise<string> => {
      await sim.run(ms)
      return members
        .filter((_, at) => all[at]!.isLeader)
        .map(({ name }) => name)
        .join()
    }
    t.is(await leadersAfter(0), quorum === 0 ? 'a' : '')
    t.is(await leadersAfter(6_000), 'a')
    const { signal } = all[0]
    t.deepEqual([await leadersAfter(30_000), signal.aborted, all[1].signal.aborted], ['a', false, true])
    sim.partition(['a'], ['b', 'c'])
    t.deepEqual([await leadersAfter(9_000), signal.aborted], ['b', true])
    sim.heal()
    t.is(await leadersAfter(8_000), 'a')
    sim.pause('a')
    t.is(await leadersAfter(9_000), 'b')
    sim.resume('a')
    t.is(await leadersAfter(8_000), 'a')
    void members[0].drain({ graceMs: 10_000 })
    t.is(await leadersAfter(1_200), 'b')
  })
}

test('the simulation notices two leaders if the quorum is too small', async t => {
  const search = async (): Promise<void> => {
    for (let seed = 1; seed <= 20; seed++) await sharedStateRun(seed, 1)
  }
  await t.throwsAsync(search, { message: /two leaders/ })
})
