import test from 'ava'
import type { Cluster } from '../../../lib/index.js'
import { KeyvTribeline } from '../../../lib/integrations/keyv/keyv.js'
import { ThrottlerStorageTribeline } from '../../../lib/integrations/limiters/nestjs-throttler.js'
import { RateLimiterTribeline } from '../../../lib/integrations/limiters/rate-limiter-flexible.js'
import { SLICE } from '../../../lib/state/sync/slices.js'
import { StateGroup } from '../../helpers/state-group.js'

const YEAR = { windowMs: 366 * 86_400_000 }
/** Leaves counters and caches 2 MiB. */
const SMALL = { heapMiB: 80 }
const BUDGET_BYTES = 2 * 2 ** 20

const warnings: string[] = []
process.on('warning', ({ message }) => warnings.push(message))
const warningsOf = async (pattern: RegExp): Promise<number> => {
  await new Promise(process.nextTick)
  return warnings.filter(text => pattern.test(text)).length
}

test('a flood of keys evicts the oldest counts of its own counters, and warns once', async t => {
  const group = new StateGroup({ ...SMALL, open: cluster => ['flooded', 'login'].map(name => cluster.counters(name)) })
  const [a, b] = await group.inOrder('a', 'b')
  const bytesOf = (member: Cluster): number =>
    member.counters('flooded').stored.bytes + member.counters('login').stored.bytes
  await group.run(500)
  b.counters('login').add('ann', 3, YEAR)
  let mostBytes = 0
  for (let n = 0; n < 40_000; n++) {
    a.counters('flooded').add(`key${n}`, 1, YEAR)
    mostBytes = Math.max(mostBytes, bytesOf(a))
    if (n % 500 === 0) await group.run(25)
  }
  await group.run(1_000)
  t.true(Math.max(mostBytes, bytesOf(b)) < 1.01 * BUDGET_BYTES, `${mostBytes} bytes`)
  for (const member of [a, b]) {
    const counts = ['key0', 'key35000', 'key39999'].map(key => member.counters('flooded').get(key, YEAR).count)
    t.deepEqual([...counts, member.counters('login').get('ann', YEAR).count], [0, 1, 1, 3])
  }
  t.true([1, 2].includes(await warningsOf(/2 MiB of memory, so counters:flooded evicts/)), 'once on each that evicts')
})

test('counts that fit are not evicted if a member joins, or if they are counted again', async t => {
  const group = new StateGroup({ ...SMALL, open: cluster => cluster.counters('fitting') })
  const [a] = await group.inOrder('a')
  const keys = Array.from({ length: 15_000 }, (_, n) => `key${n}`)
  const countAll = async (): Promise<void> => {
    for (const key of keys) a.counters('fitting').add(key, 1, YEAR)
    await group.run(2_000)
  }
  await countAll()
  const [b] = await group.inOrder('b')
  await group.run(2_000)
  await countAll()
  for (const member of [a, b]) {
    t.deepEqual([...new Set(keys.map(key => member.counters('fitting').get(key, YEAR).count))], [2])
    t.true(member.counters('fitting').stored.bytes <= BUDGET_BYTES)
  }
})

test('a cache evicts by the size of its values, and a plain map only warns', async t => {
  const group = new StateGroup(SMALL)
  const [a] = await group.inOrder('a')
  const cache = new KeyvTribeline({ cluster: a })
  const page = 'x'.repeat(100_000)
  for (let n = 0; n < 60; n++) {
    await group.within(500, cache.set(`key${n}`, page, n % 2 === 0 ? 600_000 : undefined))
    a.map('plain').set(`key${n}`, page)
  }
  await group.run(1_000)
  t.deepEqual(await Promise.all(['key30', 'key50', 'key59'].map(key => cache.has(key))), [false, true, true])
  t.true(a.map('keyv').stored.bytes <= BUDGET_BYTES)
  t.deepEqual([a.map('plain').size, await warningsOf(/map:plain uses more than 2 MiB/)], [60, 1])
})

test('keys are evicted by the time of their write, also after a restart and a partition', async t => {
  const group = new StateGroup({ open: cluster => cluster.map('cache', { maxSize: 100 }) })
  await group.inOrder('a', 'b')
  let written = 0
  const write = async (count: number, names: readonly string[]): Promise<void> => {
    for (const end = written + count; written < end; written++) {
      await group.run(10)
      group
        .node(names[written % names.length]!)
        .map('cache')
        .set(`${written}`, 0)
    }
  }
  const holdNewest = async (): Promise<void> => {
    await group.run(10_000)
    const newest = Array.from({ length: 100 }, (_, n) => written - 100 + n)
    for (const name of ['a', 'b'])
      t.deepEqual(
        [...group.node(name).map('cache').keys()].map(Number).sort((x, y) => x - y),
        newest,
      )
  }
  await write(100, ['a'])
  group.crash('b')
  await group.started('b')
  await group.run(500)
  await write(50, ['b'])
  await holdNewest()
  group.partition(['a'], ['b'])
  await group.run(5_000)
  await write(120, ['a', 'b'])
  group.heal()
  await holdNewest()
})

for (const how of ['expire', 'are cleared']) {
  test(`if many keys ${how}, they are hidden at once and removed in slices`, async t => {
    const group = new StateGroup({ open: cluster => cluster.map('m') })
    const [map, copy] = (await group.inOrder('a', 'b')).map(member => member.map('m'))
    await group.run(500)
    const byInstant = new Map<number, number>()
    map!.on('delete', () => byInstant.set(group.sim.now, (byInstant.get(group.sim.now) ?? 0) + 1))
    for (let n = 0; n < 2_000; n++) map!.set(`key${n}`, n, how === 'expire' ? { ttlMs: 1_000 } : {})
    await group.run(1_002)
    if (how !== 'expire') map!.clear()
    t.deepEqual([map!.size, [...map!.keys()], map!.get('key1999')], [0, [], undefined])
    // Neither write may be lost to the removals that are still to come.
    map!.set('key1999', 'here')
    copy!.set('key1998', 'there')
    await group.run(12_000)
    t.true(Math.max(...byInstant.values()) <= SLICE + 1)
    for (const one of [map!, copy!]) {
      t.deepEqual(Object.fromEntries(one), { key1998: 'there', key1999: 'here' })
      t.like(one.stats(), { records: 2, tombstones: 0 })
    }
  })
}

test('a drain finishes a large clear, and the stores clear in slices too', async t => {
  const group = new StateGroup({ open: cluster => [cluster.map('m'), cluster.counters('hits')] })
  const [a, b] = await group.inOrder('a', 'b')
  const [cache, other] = ['one', 'other'].map(namespace =>
    Object.assign(new KeyvTribeline({ cluster: b }), { namespace }),
  )
  await group.run(500)
  for (let n = 0; n < 500; n++) {
    a.map('m').set(`key${n}`, n)
    b.counters('hits').add(`key${n}`, 1, YEAR)
    void (n === 300 ? other : cache)!.set(`key${n}`, n)
  }
  await group.run(500)
  await group.within(5_000, Promise.all([cache!.clear(), b.counters('hits').clear()]))
  t.deepEqual([b.map('keyv').size, a.counters('hits').stored.size], [1, 0])
  a.map('m').clear()
  t.like(await group.within(5_000, a.drain({ graceMs: 0 })), { undelivered: 0 })
  t.is(b.map('m').size, 0)
})

test('the memory limit covers blocks and windows without an end', async t => {
  const group = new StateGroup(SMALL)
  const [cluster] = await group.inOrder('a')
  const limiter = new RateLimiterTribeline({ cluster, points: 1, duration: 0 })
  const throttler = new ThrottlerStorageTribeline({ cluster })
  await group.run(2_000)
  for (let n = 0; n < 10_000; n++) {
    await Promise.all([limiter.consume(n), throttler.increment(`${n}`, 60_000, 0, 60_000, 'default')])
    if (n % 100 === 99) await group.run(100)
  }
  const [one, two] = ['rlflx', 'throttler'].map(name => cluster.counters(name).stored.status())
  t.true(one!.evictions > 0 && two!.evictions > 0)
  t.true(one!.bytes + two!.bytes <= BUDGET_BYTES)
  t.is((await limiter.get(9_999))?.consumedPoints, 1)
})
