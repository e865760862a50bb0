import test from 'ava'
import { SimulatedGroup } from '../../../bench/scale/simulated-group.js'
import type { ClusterOptions } from '../../../lib/index.js'
import { costly } from '../../helpers/costly.js'

for (const [manager, service] of [
  ['delta', 'static'],
  ['backup', 'multicast'],
] as const) {
  costly(`64 members with ${manager} and ${service}: an idle one receives at most 15 messages a second`, async t => {
    const group = new SimulatedGroup(64, { sessions: { manager }, membership: { service } })
    const start = await group.start()
    const { messages } = await group.idle()
    t.true(messages <= 15, `${messages} messages`)
    // Twice the members have four times the pairs, and 128 may use 40 MB besides their heartbeats.
    const bytes = start.bytes - start.heartbeatBytes
    t.true(bytes <= 10e6, `the start took ${bytes} bytes`)
  })
}

costly('40 members with backup that start together are ready almost as early as with delta', async t => {
  const { sim, names } = new SimulatedGroup(40, { sessions: { manager: 'backup' } })
  await sim.started(...names)
  t.true(sim.sim.now <= 1_500, `ready after ${sim.sim.now} ms`)
})

async function calmGroup(size: number, options: Omit<ClusterOptions, 'name'> = {}): Promise<SimulatedGroup> {
  const group = new SimulatedGroup(size, options)
  await group.start()
  return group
}

async function isFlat(group: SimulatedGroup): Promise<boolean> {
  await group.settle()
  return (await group.idle()).messages <= 15
}

/** `dropTime`, the verification, `suspicionMs`, and two ticks: the longest time with heartbeats from all. */
const SILENCE_MS = 3_000 + 1_000 + 1_500 + 400

for (const service of ['multicast', 'static'] as const) {
  // Both tests need the same start.
  let started: Promise<{ group: SimulatedGroup; readyMs: number }> | undefined
  const start = async () => {
    const group = new SimulatedGroup(40, { membership: { service } })
    await group.sim.started(...group.names)
    return { group, readyMs: group.sim.sim.now }
  }

  costly(`${service}: 40 members that start together are ready as early as a few`, async t => {
    const { readyMs } = await (started ??= start())
    t.true(readyMs <= 1_200, `ready after ${readyMs} ms`)
  })

  costly(
    `${service}: all notice a kill, a power loss, a hung process and a cut as early as without the ring`,
    async t => {
      const { group } = await (started ??= start())
      started = undefined
      const { sim, names } = group
      await group.see(names)
      await group.settle()
      const within = async (limitMs: number, ...sides: string[][]): Promise<void> => {
        const tookMs = await group.see(...sides)
        t.true(tookMs <= limitMs, `${tookMs} ms instead of ${limitMs}`)
        await group.settle()
      }
      sim.crash('n039')
      await within(20, names.slice(0, 39))
      sim.crash('n038', { powerLoss: true })
      await within(SILENCE_MS, names.slice(0, 38))
      sim.pause('n037')
      await within(10_400, names.slice(0, 37))
      sim.resume('n037')
      await within(2_000, names.slice(0, 38))
      const sides = [names.slice(0, 19), names.slice(19, 38)] as const
      sim.partition(...sides)
      await within(SILENCE_MS, ...sides)
      sim.heal()
      await within(service === 'multicast' ? 5_000 : 20_000, names.slice(0, 38))
      t.true(await isFlat(group))
    },
  )
}

/** These members run only for moments, until `isDone`. Returns how many milliseconds that took. */
async function starve({ sim }: SimulatedGroup, names: readonly string[], isDone: () => boolean): Promise<number> {
  const startMs = sim.sim.now
  while (!isDone() && sim.sim.now - startMs < 120_000) {
    for (const name of names) sim.pause(name)
    await sim.run(600)
    for (const name of names) sim.resume(name)
    await sim.run(10)
  }
  return sim.sim.now - startMs
}

test('members without CPU remove nobody wrongly, and notice a power loss later, but in bounded time', async t => {
  const group = await calmGroup(20)
  const [dark = '', ...rest] = group.names
  const removals = group.removals()
  const untilMs = group.sim.sim.now + 30_000
  await starve(group, group.names, () => group.sim.sim.now >= untilMs)
  t.deepEqual(new Set(group.nodes.map(({ channel }) => channel.stats()['slowdown'])), new Set([6]))
  t.is(removals.length, 0)
  group.sim.crash(dark, { powerLoss: true })
  const tookMs = await starve(group, rest, () => removals.length === rest.length)
  t.true(tookMs <= 6 * SILENCE_MS, `${tookMs} ms`)
  t.deepEqual(new Set(removals.map(([, whom]) => whom)), new Set([dark]))
})

test('a member without CPU waits longer for a silent peer before it starts, but a minute at most', async t => {
  const group = new SimulatedGroup(2, { membership: { service: 'static' } })
  const { sim } = group
  await sim.started('n000')
  sim.pause('n000')
  const late = sim.start('n001')
  const tookMs = await starve(group, ['n001'], () => late.node !== undefined)
  t.true(tookMs > 50_000 && tookMs < 65_000, `${tookMs} ms`)
})

test('a pause that is shorter than hungGraceMs removes nobody', async t => {
  const group = await calmGroup(20)
  const removals = group.removals()
  group.sim.pause('n003')
  await group.sim.run(8_000)
  group.sim.resume('n003')
  await group.settle()
  t.deepEqual(removals, [])
})

test('members that lose one of the others do not make the rest remove it, and writes pass around the cut', async t => {
  const group = await calmGroup(24)
  const [lost = '', ...others] = group.names
  const removals = group.removals()
  group.sim.partition([lost], others.slice(0, 20))
  const { id } = group.sim.node(lost).sessions.create()
  await group.sim.runUntil(() => group.nodes.every(({ sessions }) => sessions.find(id) !== undefined), {
    within: 15_000,
  })
  await group.settle()
  t.deepEqual(
    removals.filter(([by, whom]) => by !== lost && (whom !== lost || others.slice(20).includes(by))),
    [],
  )
  t.is(group.sim.node(lost).members.length, 3)
})

/** Ten simulated minutes take three real ones. */
const MINUTES = Number(process.env['MINUTES'] ?? 2)

costly(`${MINUTES} minutes with 64 members, 5 % loss and a slow member remove nobody`, async t => {
  const group = await calmGroup(64)
  t.deepEqual(await group.removalsUnderLoss(MINUTES * 60_000), [])
})

costly(
  'what an application advertises reaches all with every heartbeat, unless it says that the ring is enough',
  async t => {
    const group = await calmGroup(32)
    const heard = new Map<string, number>()
    const [sender, ...others] = group.nodes
    for (const { channel, name } of others)
      channel.topic('load', { receive() {}, advertised: () => void heard.set(name, (heard.get(name) ?? 0) + 1) })
    const hearing = async (ms: number, begin = (): void => {}): Promise<number[]> => {
      await group.settle()
      heard.clear()
      begin()
      await group.sim.run(ms)
      return [...heard.values()]
    }
    const listener = { receive() {}, advertise: () => Uint8Array.of(1) }
    const topic = sender!.channel.topic('load', listener)
    t.deepEqual(
      await hearing(12_000),
      others.map(() => 10),
    )
    topic.close()
    sender!.channel.topic('load', { ...listener, needsAll: () => false })
    t.is((await hearing(12_000)).filter(count => count === 10).length, 3)
    t.is((await hearing(50, () => sender!.channel.group.kick())).length, others.length)
  },
)

costly('maps that some members have, and the rebalancer, add nothing to the idle cost', async t => {
  const group = await calmGroup(32, { rebalance: {} })
  const maps = group.nodes.slice(0, 20).map(node => node.map<number>('prices'))
  t.true(await isFlat(group))
  void maps[0]!.set('tea', 3)
  await group.sim.run(100)
  t.true(maps.every(map => map.get('tea') === 3))
  group.nodes[0]!.rebalancer!.setOn(false)
  await group.sim.run(300)
  t.true(group.nodes.every(({ rebalancer }) => rebalancer?.isOn === false))
})

costly('many tombstones are forgotten within seconds, and a few after one round of the ring', async t => {
  const group = await calmGroup(24)
  const { sessions } = group.sim.node('n000')
  const areForgotten = (): boolean => group.nodes.every(({ replication }) => replication.stats().tombstones === 0)
  for (const [count, withinMs] of [
    [1_200, 3_000],
    [1, 24 * 1_200],
  ] as const) {
    for (let made = 0; made < count; made++) void sessions.invalidate(sessions.create())
    t.false(areForgotten())
    await group.sim.run(withinMs)
    t.true(areForgotten(), `${count} tombstones`)
    await group.settle()
  }
})
