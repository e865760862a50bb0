import test from 'ava'
import {
  type Cluster,
  type ClusterOptions,
  createCluster,
  dispatch,
  type Interceptor,
  tcpFailureDetector,
} from '../../../lib/index.js'
import { SimCluster } from '../../../lib/testing/sim-cluster.js'
import { sampleOf, seeds, variantOf } from '../../helpers/seed.js'

const SEEDS = 3

/** A group that has been idle for a while. Each seed stops at another point between two heartbeats. */
async function calmGroup(size: number, seed: number, options: ClusterOptions = {}, open?: (cluster: Cluster) => void) {
  const names = Array.from({ length: size }, (_, at) => `n${at}`)
  const events = new Map<string, number>()
  /** The members that lose the messages of n0. */
  const deaf = new Set<string>()
  const wakeUps = new Set<number>()
  const sim: SimCluster<Cluster> = new SimCluster({
    seed,
    async launch({ name, runtime }) {
      const { clock } = runtime
      const setTimer = clock.setTimer.bind(clock)
      if (name === 'n0') clock.setTimer = (ms, run) => setTimer(ms, () => wakeUps.add(sim.sim.now) && run())
      const loss: Interceptor = {
        name: 'loss',
        receive: (message, from, next) => (deaf.has(name) && from.name === 'n0' ? 'applied' : next(message, from)),
      }
      const interceptors = [dispatch(), tcpFailureDetector(), loss]
      const cluster = await createCluster({ name, runtime, interceptors, ...options })
      for (const event of ['memberDisappeared', 'memberSilent'] as const)
        cluster.channel.on(event, (...[member]) => void events.set(`${event} ${name} ${member.name}`, sim.sim.now))
      open?.(cluster)
      return cluster
    },
  })
  const nodes = await sim.started(...names)
  await sim.run(15_000 + 370 * variantOf(seed, SEEDS))
  wakeUps.clear()
  return {
    ...{ sim, names, nodes, events, deaf, wakeUps },
    write(): void {
      const { sessions } = sim.node('n0')
      void sessions.commit(sessions.create().set('a', 1))?.catch(() => {})
    },
    /** Runs until each of `watchers` has emitted the event for each of `lost`. */
    until(event: string, watchers: readonly string[], lost: readonly string[], within: number): Promise<number> {
      return sim.runUntil(() => watchers.every(one => lost.every(other => events.has(`${event} ${one} ${other}`))), {
        within,
      })
    },
  }
}

type Group = Awaited<ReturnType<typeof calmGroup>>
const halves = ({ names }: Group): [string[], string[]] => [
  names.slice(0, names.length >> 1),
  names.slice(names.length >> 1),
]

async function loseDelta(group: Group, at: readonly string[]): Promise<number> {
  for (const name of at) group.deaf.add(name)
  group.write()
  await group.sim.run(20)
  group.deaf.clear()
  return await group.sim.runUntil(() => group.nodes.every(({ sessions }) => sessions.size === 1), { within: 1_200 })
}

/** Each fails unless the members have reacted in time. The limits are those of the manual. */
const INCIDENTS: Record<string, (group: Group, seed: number) => Promise<unknown>> = {
  'a kill is noticed at once'({ sim, names, until }) {
    sim.crash('n0')
    return until('memberDisappeared', names.slice(1), ['n0'], 50)
  },
  'the power loss of a host with half of the members is noticed within 6 s'(group) {
    const [staying, lost] = halves(group)
    for (const name of lost) group.sim.crash(name, { powerLoss: true })
    return group.until('memberDisappeared', staying, lost, 6_000)
  },
  async 'a second power loss, while the first is being verified, is noticed within 6 s'({ sim, names, until }, seed) {
    sim.crash('n0', { powerLoss: true })
    await sim.run(1_300 * variantOf(seed, SEEDS))
    for (const name of names.slice(2)) sim.crash(name, { powerLoss: true })
    await until('memberDisappeared', ['n1'], names.slice(2), 6_000)
  },
  async 'a network partition is noticed on both sides within 6 s'(group) {
    const [one, other] = halves(group)
    const sinceMs = group.sim.sim.now
    group.sim.partition(one, other)
    await group.until('memberDisappeared', one, other, 6_000)
    await group.until('memberDisappeared', other, one, sinceMs + 6_000 - group.sim.sim.now)
  },
  async 'a hung member is reported as silent within 4.5 s, and removed within 10.5 s'({ sim, names, until }) {
    const sinceMs = sim.sim.now
    sim.pause('n0')
    await until('memberSilent', names.slice(1), ['n0'], 4_500)
    await until('memberDisappeared', names.slice(1), ['n0'], sinceMs + 10_500 - sim.sim.now)
  },
  'a writer reports a hung member as silent within 3 s'({ sim, write, until }) {
    sim.pause('n1')
    write()
    return until('memberSilent', ['n0'], ['n1'], 3_000)
  },
  'a delta that one member has missed is repaired within 1.2 s': group => loseDelta(group, ['n1']),
  'a delta that all members have missed is repaired within 1.2 s': group => loseDelta(group, group.names),
}

for (const size of [3, 8]) {
  for (const [title, incident] of Object.entries(INCIDENTS)) {
    test(`in a calm group of ${size}, ${title}`, async t => {
      for (const seed of seeds(SEEDS))
        await t.notThrowsAsync(incident(await calmGroup(size, seed), seed), `seed ${seed}`)
    })
  }
}

function openTenNames(cluster: Cluster): void {
  for (let at = 0; at < 10; at++) {
    cluster.map(`map${at}`).on('set', () => {})
    cluster.counters(`counters${at}`)
    cluster.presence(`presence${at}`)
    cluster.pubsub(`bus${at}`).publish('subject', at)
  }
}

for (const [title, options, perSecond, open] of [
  ['the defaults', {}, 2.5],
  ['ten names of each kind', {}, 2.5, openTenNames],
  ["manager 'backup'", { sessions: { manager: 'backup' } }, 5],
] as const) {
  test(`an idle member with ${title} runs timers at most ${perSecond} times a second, and sees no stall`, async t => {
    const { sim, nodes, wakeUps, events } = await calmGroup(4, 1, options, open)
    await sim.run(20_000)
    t.true(wakeUps.size <= 20 * perSecond, `${wakeUps.size / 20} times`)
    t.deepEqual([events.size, nodes.map(node => node.stats().replication.stalls)], [0, [0, 0, 0, 0]])
  })
}

for (const [options, heartbeats, isOnRing] of [
  [{}, 10, true],
  [{ membership: { frequency: 500 } }, 20, false],
  [{ membership: { dropTime: 3_000 } }, 20, false],
  [{ membership: { ringAbove: 16 } }, 20, false],
] as const) {
  test(`a calm member with ${JSON.stringify(options)} sends ${heartbeats} heartbeats in 10 s`, async t => {
    const { sim } = await calmGroup(4, 1, options)
    const stats = (): Readonly<Record<string, unknown>> => sim.node('n0').channel.stats()
    const before = stats()['heartbeatsSent'] as number
    await sim.run(10_000)
    t.like(stats(), { heartbeatsSent: before + heartbeats, isOnRing })
  })
}

test('an explicit tickMs holds in an idle member', async t => {
  const { sim, wakeUps } = await calmGroup(2, 1, { replication: { tickMs: 100 } })
  await sim.run(10_000)
  t.true(wakeUps.size >= 100)
})

for (const stallFenceMs of [1_000, 300]) {
  test(`a pause above a stallFenceMs of ${stallFenceMs} closes the fence, and a shorter one between requests does not`, async t => {
    const { sim } = await calmGroup(4, 1, { replication: { stallFenceMs } }, cluster => cluster.map('flags'))
    const node = sim.node('n0')
    const stalls = (): number[] => [node.stats().replication.stalls, node.map('flags').stats().stalls]
    for (let pauseMs = 300; pauseMs <= 3_000; pauseMs += 150) {
      // A pause is measured to a tick.
      if (Math.abs(pauseMs - stallFenceMs - 50) <= 100) continue
      for (let request = 0; request < 130 + (pauseMs % 7); request++) {
        await sim.run(50)
        void [node.sessions.whenFresh(), node.map('flags').whenFresh()]
      }
      await sim.run(1)
      const expected = stalls().map(count => count + Number(pauseMs > stallFenceMs))
      sim.pause('n0')
      await sim.run(pauseMs)
      sim.resume('n0')
      await sim.run(1)
      t.deepEqual(stalls(), expected, `${pauseMs} ms`)
    }
  })
}

for (const manager of sampleOf(['delta', 'backup'] as const, 1)) {
  test(`with ${manager}, a sleeping member takes a block of 1,001 ms for a stall, and never one of 850 ms`, async t => {
    const { sim } = await calmGroup(3, 1, { sessions: { manager } }, cluster => cluster.map('flags'))
    const node = sim.node('n0')
    const stalls = (): number[] => [node.stats().replication.stalls, node.map('flags').stats().stalls]
    for (let phaseMs = 0; phaseMs < 500; phaseMs += 70) {
      for (const blockMs of [850, 1_001]) {
        await sim.run(7_000 - (sim.sim.now % 1_000) + phaseMs)
        const before = stalls()
        sim.pause('n0')
        await sim.run(blockMs)
        sim.resume('n0')
        t.deepEqual(
          stalls().map((count, at) => count > before[at]!),
          [blockMs > 1_000, blockMs > 1_000],
          `at ${phaseMs} ms`,
        )
      }
    }
  })

  for (const end of ['kill', 'leave']) {
    test(`with ${manager}, the last visits before a ${end} keep their sessions alive`, async t => {
      const { sim } = await calmGroup(2, 1, { sessions: { manager, maxInactiveInterval: 600 } })
      const [ending, staying] = [sim.node('n0'), sim.node('n1')]
      const ids = Array.from({ length: 10 }, () => staying.sessions.create({ attributes: [['user', 'ann']] }).id)
      await sim.run(270_000)
      for (const id of ids) {
        await sim.run(200)
        ending.sessions.find(id)!.touch()
      }
      if (end === 'leave') void ending.leave()
      await sim.run(1_100)
      sim.crash('n0')
      await sim.run(420_000)
      t.deepEqual(
        ids.filter(id => staying.sessions.find(id) === undefined),
        [],
      )
    })
  }
}

test('in a calm group of 8, each broken link gives its subscriber a gap within 15 s', async t => {
  for (const seed of seeds(1)) {
    for (const at of sampleOf([1, 2, 3, 4, 5, 6, 7])) {
      const { sim, nodes } = await calmGroup(8, seed, {}, cluster => cluster.pubsub('cache'))
      let hasGap = false
      nodes[at]!.pubsub('cache').on('gap', () => (hasGap = true))
      sim.partition(['n0'], [`n${at}`])
      nodes[0]!.pubsub('cache').publish('rights', 'ann')
      await t.notThrowsAsync(
        sim.runUntil(() => hasGap, { within: 15_000 }),
        `seed ${seed}, n${at}`,
      )
    }
  }
})

test('a lost write is repaired within 1.2 s if only two of twelve members have the map', async t => {
  const { sim, nodes, deaf } = await calmGroup(12, 1)
  for (const at of sampleOf([1, 2, 3, 4, 5, 6])) {
    const [writer, reader] = [nodes[0]!.map(`map${at}`), nodes[at]!.map(`map${at}`)]
    await sim.run(10_000 + 170 * at)
    deaf.add(`n${at}`)
    writer.set('sale', true)
    await sim.run(20)
    deaf.clear()
    t.false(reader.has('sale'))
    await sim.runUntil(() => reader.has('sale'), { within: 1_200 })
  }
})
