import test, { type ExecutionContext } from 'ava'
import sinon from 'sinon'
import { TransferClient } from '../../../lib/replication/repair/transfer-client.js'
import { Replica } from '../../../lib/replication/replica.js'
import { Disk } from '../../../lib/storage/disk/disk.js'
import { Partitions } from '../../../lib/storage/placement/partitions.js'
import { costly } from '../../helpers/costly.js'
import { SEED } from '../../helpers/seed.js'
import { SimCore } from '../../helpers/sim-core.js'
import { running, settled, start } from '../../simulation/counters.js'
import { type Holder, named, SmallContainers } from '../../simulation/small-containers.js'

const NOW = { graceMs: 0 }
const DAY = { windowMs: 86_400_000 }

/** `old` has the only copy, which `new` has begun to fetch. */
async function copying(holder: Holder, settings: Partial<SmallContainers> = {}): Promise<SmallContainers> {
  const group = await Object.assign(new SmallContainers(holder, SEED), settings).begin(['old'])
  // Timeouts do not count the pauses of their own process, which would blur the times.
  group.sim.member('old').runtime.process.core = undefined
  group.sim.start('new')
  await group.until(() => group.sim.node('old').members.length > 0)
  return group
}

/** Has a member's copies take several times as long. */
function slowDown({ sim }: SmallContainers, name: string, ms: number): void {
  for (const { host } of sim.members) sim.network.link(host.address, sim.host(name).address).clogMs = ms
}

const linesOf = ({ warnings }: SmallContainers, code: string): string[] => warnings.filter(line => line.includes(code))
const secondsOf = (reports: ({ handOverMs: number } | undefined)[]): number =>
  Math.round(Math.max(...reports.map(report => report!.handOverMs)) / 1_000)

for (const holder of ['delta', 'backup', 'map'] as const) {
  test(`${holder}: a drain continues while its last copy is fetched, and warns once`, async t => {
    const group = await copying(holder)
    const reports = await group.stopAll(['old'], NOW)
    t.true(secondsOf(reports) > 10)
    t.deepEqual([reports[0]!.undelivered, await group.lost(), linesOf(group, 'LONG_DRAIN').length], [0, 0, 1])
    t.regex(linesOf(group, 'LONG_DRAIN')[0]!, /(sessions|map:items): \d+\).*terminationGracePeriodSeconds/)
  })

  test(`${holder}: an explicit timeout, a kill timeout and a signal each end a drain that still advances`, async t => {
    t.is(secondsOf(await (await copying(holder)).stopAll(['old'], { ...NOW, handOverTimeoutMs: 7_000 })), 7)
    const supervised = await copying(holder, { runtime: { supervisor: { killTimeoutMs: 8_400 } } })
    t.is(secondsOf(await supervised.stopAll(['old'], { graceMs: 1_000 })), 7)
    const [group, abort] = [await copying(holder), new AbortController()]
    group.sim.sim.schedule(7_000, 'abort', '', () => abort.abort())
    t.is(secondsOf(await group.stopAll(['old'], { ...NOW, signal: abort.signal })), 7)
  })

  test(`${holder}: a drain waits for a member that is too busy to respond`, async t => {
    for (const afterMs of [0, 8_000]) {
      const group = await copying(holder)
      group.sim.sim.schedule(afterMs, 'hang', '', () => group.sim.pause('new'))
      group.sim.sim.schedule(afterMs + 7_000, 'resume', '', () => group.sim.resume('new'))
      await group.stopAll(['old'], NOW)
      t.is(await group.lost(), 0)
    }
  })

  test(`${holder}: a drain gives up when a fetching member that hangs is removed`, async t => {
    for (const [afterMs, least, most] of [
      [0, 9, 11],
      [8_000, 17, 19],
    ] as const) {
      const group = await copying(holder)
      group.sim.sim.schedule(afterMs, 'hang', '', () => group.sim.pause('new'))
      const seconds = secondsOf(await group.stopAll(['old'], NOW))
      t.true(seconds >= least && seconds <= most, `${seconds} s`)
    }
  })

  test(`${holder}: a drain does not continue with nothing to lose, or when all members stop`, async t => {
    const group = await new SmallContainers(holder, SEED).begin(named('old', 3))
    group.sim.start('new')
    await group.sim.run(1_000)
    t.true(secondsOf(await group.stopAll(['old1'], NOW)) <= 5)
    t.true(secondsOf((await group.stopAll(['old2', 'old3', 'new'], NOW)).slice(0, 2)) <= 5)
    t.deepEqual(linesOf(group, 'LONG_DRAIN'), [])
  })
}

for (const holder of ['delta', 'map'] as const) {
  test(`${holder}: a disk does not shorten the wait for a member with another folder`, async t => {
    const group = await copying(holder, { folderOf: name => name })
    t.true(secondsOf(await group.stopAll(['old'], NOW)) > 10)
    t.is(await group.lost(), 0)
  })

  test(`${holder}: a drain does not continue for a member that shares its folder`, async t => {
    const group = await copying(holder, { folderOf: () => 'host' })
    t.true(secondsOf(await group.stopAll(['old'], NOW)) <= 5)
    t.is(await group.lost(), 0)
  })
}

for (const [where, persist, folderOf] of [
  ['in memory', false, () => 'host'],
  ['in a shared folder', undefined, () => 'host'],
  ['in another folder', undefined, (name: string) => name],
] as const) {
  test(`a map and counters ${where} reach a new member that copies the sessions before it opens them`, async t => {
    const group = await copying('delta', { folderOf })
    group.sim.node('old').map('prices', { persist }).set('tea', 3)
    group.sim.node('old').counters('hits').add('ann', 2, DAY)
    const stopped = group.stop('old', NOW)
    await group.until(() => group.sim.member('new').node !== undefined)
    const prices = group.sim.node('new').map('prices', { persist })
    const hits = group.sim.node('new').counters('hits')
    await group.done(Promise.all([stopped, prices.ready, hits.ready]))
    t.deepEqual([prices.get('tea'), hits.get('ann', DAY).count], [3, 2])
  })
}

/** `old1` has a map of its own, so its drain waits for `new`, which takes longer than that to copy the sessions. */
async function withOwnMap(): Promise<SmallContainers> {
  const group = await new SmallContainers('delta', SEED).begin(named('old', 2))
  group.sim.node('old1').map('only-here').set('key', 1)
  group.sim.start('new')
  return group
}

test('a map that the other servers do not open prolongs no drain while a further one starts', async t => {
  const group = await withOwnMap()
  await group.stopAll(['old1'], { graceMs: 1_000 })
  t.deepEqual(linesOf(group, 'LONG_DRAIN'), [])
})

test('the latest writes of a member that stays are no last copies when the wait for a starting member ends', async t => {
  const group = await withOwnMap()
  const { sessions } = group.sim.node('old2')
  const write = (): void => {
    sessions.create()
    group.sim.sim.schedule(20, 'visitor', '', write)
  }
  write()
  const reports = await group.stopAll(['old1'], { graceMs: 1_000 })
  t.deepEqual([secondsOf(reports), linesOf(group, 'LONG_DRAIN')], [5, []])
})

for (const [title, length, incident] of [
  ['the member that has its sessions is killed', 2, ({ sim }) => sim.crash('old2')],
  ['the last member creates a session', 1, ({ sim }) => sim.node('old1').sessions.create()],
] satisfies [string, number, (group: SmallContainers) => unknown][]) {
  test(`a drain reports a loss if ${title} during its wait for a successor`, async t => {
    const group = new SmallContainers(length === 1 ? 'map' : 'delta', SEED)
    group.runtime = { supervisor: {} }
    await group.begin(named('old', length))
    group.sim.node('old1').map('only-here').set('key', 1)
    await group.sim.run(5_000)
    group.sim.sim.schedule(1_000, 'incident', '', () => incident(group))
    await group.stopAll(['old1'], { ...NOW, handOverTimeoutMs: 2_500 })
    t.is(linesOf(group, 'DATA_LOST').length, 1)
  })
}

test('writes to a map do not prolong a drain, although the members that stay keep repairing their copies', async t => {
  const sim = await start(SEED)
  const [b, c] = [sim.host('b').address, sim.host('c').address]
  const maps = running(sim).map(member => [member, member.map('progress')] as const)
  await sim.run(3_000)
  for (const link of [sim.network.link(b, c), sim.network.link(c, b)]) link.clogMs = 700
  const write = (): void => {
    for (const [{ name, state }, map] of maps) if (state !== 'left') map.set(name, sim.sim.now)
    sim.sim.schedule(20, 'timer', '', write)
  }
  write()
  await sim.run(3_000)
  t.true(secondsOf([await settled(sim, sim.node('a').drain(NOW), 60_000)]) <= 5)
})

test('a drain continues while a member that has a map fetches the writes that it has missed, and ends beside a timer', async t => {
  const sim = await start(SEED)
  const [a, b] = ['a', 'b'].map(name => sim.node(name).map('items'))
  await sim.run(3_000)
  sim.crash('c')
  sim.pause('b')
  await sim.run(14_000)
  for (let key = 0; key < 1_000; key++) a!.set(String(key), 'x'.repeat(8_000))
  await sim.run(1_000)
  sim.member('b').runtime.process.core = new SimCore(sim.sim, 2)
  sim.resume('b')
  await sim.runUntil(() => b!.size > 0, { within: 60_000 })
  const write = (): void => {
    if (sim.node('a').state !== 'left') a!.set('0', sim.sim.now)
    sim.sim.schedule(20, 'timer', '', write)
  }
  write()
  const seconds = secondsOf([await settled(sim, sim.node('a').drain(NOW), 60_000)])
  t.true(seconds > 10 && seconds < 30, `${seconds} s`)
  t.is(b!.size, 1_000)
})

test.serial('the disk is written before the warning', async t => {
  const group = await copying('delta', { folderOf: name => name })
  const stored = sinon.spy(Disk.prototype, 'stored')
  t.teardown(() => stored.restore())
  void group.stop('old', NOW)
  await group.until(() => linesOf(group, 'LONG_DRAIN').length > 0)
  t.true(await Promise.race([stored.lastCall?.returnValue, 'not yet']))
})

test.serial('only a map that a ready member lacks gets the advice to open it', async t => {
  const group = await copying('map')
  group.sim.node('old').map('only-here').set('key', 1)
  await group.sim.run(4_000)
  await group.stopAll(['old'], { ...NOW, handOverTimeoutMs: 0 })
  t.regex(
    linesOf(group, 'MAP_LOST').join('\n'),
    /map:items.*another member is ready\n.*map:only-here.*Open it on every server/,
  )
})

costly('backup: owners keep their copies until the new members have started', async t => {
  const group = await new SmallContainers('backup', SEED).begin(['old'])
  const { sessions } = group.sim.node('old')
  const added = named('new', 3).map(name => group.sim.start(name))
  const ids = [...sessions.ids()]
  // One slow member keeps all three from finishing their start.
  slowDown(group, 'new1', 300)
  let hasAll = true
  await group.until(() => added.some(({ node }) => node) || !(hasAll = ids.every(id => sessions.find(id))))
  t.true(hasAll)
  await group.until(() => group.ready.length === 4 && !ids.every(id => sessions.find(id)))
})

// With seed 2, only duplicates of finished transfers arrive for more than 5 s.
// With seed 50105, both owners of a partition ask for promises before either knows that the other one leaves.
for (const seed of new Set([SEED, 2, 50_105])) {
  test.serial(
    `backup: a started member takes last copies that otherwise only a starting one has, seed ${seed}`,
    async t => {
      const group = await new SmallContainers('backup', seed).begin(named('old', 4))
      // The new members get their copies, but their start never ends. It must seem to advance, or it would time out after 30 s.
      let left = 1e9
      const incomplete = sinon.stub(Partitions.prototype, 'incomplete').get(() => left--)
      t.teardown(() => incomplete.restore())
      const added = named('new', 3).map(name => group.sim.start(name))
      await group.sim.run(15_000)
      slowDown(group, 'old4', 100)
      await group.stopAll(named('old', 3), NOW)
      t.true(added.every(({ node }) => node === undefined))
      await group.stopAll(named('new', 3))
      t.is(await group.lost(), 0)
    },
  )
}

/** No transfer finishes from now on, but all seem to advance for this long. Returns when that ends. */
function advanceInVain(t: ExecutionContext, { sim: { sim } }: SmallContainers, forMs: number): number {
  const untilMs = sim.now + forMs
  const progress = sinon.stub(Replica.prototype, 'transferProgress').get(() => Math.min(sim.now, untilMs))
  for (const stub of [progress, sinon.stub(TransferClient.prototype, 'chunk')]) t.teardown(() => stub.restore())
  return untilMs
}

for (const [forMs, least, most] of [
  [0, 5, 5],
  [12_000, 17, 18],
  [Infinity, 600, 600],
] as const) {
  costly(`a drain ends after ${least} s if a copy advances for ${forMs} ms and never finishes`, async t => {
    const group = await copying('backup')
    advanceInVain(t, group, forMs)
    await group.sim.run(forMs === 0 ? 2_000 : 0)
    const seconds = secondsOf(await group.stopAll(['old'], NOW))
    t.true(seconds >= least && seconds <= most, `${seconds} s`)
  })
}

test.serial('backup: other transfers wait while last copies advance, and for 5 s more', async t => {
  const group = await new SmallContainers('backup', SEED).begin(named('old', 4))
  const { sim } = group
  const kept = named('item ', 100).filter(id => sim.node('old1').holders(id).includes('old4'))
  const last = named('item ', 100).filter(id => !kept.includes(id))
  const isAtNew = (id: string): boolean => sim.node('old1').holders(id).includes('new')
  const untilMs = advanceInVain(t, group, 40_000)
  for (const name of named('old', 3)) void group.stop(name, { graceMs: 60_000 })
  await sim.run(500)
  const added = sim.start('new')
  await sim.runUntil(() => last.every(isAtNew), { within: 5_000, what: 'the starting member takes last copies' })
  await group.until(() => kept.some(isAtNew))
  const afterMs = sim.sim.now - untilMs
  t.true(afterMs >= 5_000 && afterMs < 7_500, `${afterMs} ms`)
  t.true(added.node === undefined, 'its start does not count as stuck')
})
