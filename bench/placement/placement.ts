import { setTimeout as delay } from 'node:timers/promises'
import {
  type Bench,
  type BenchOptions,
  type BenchResult,
  find,
  median,
  medianRows,
  type Row,
  ratio,
} from '../harness/bench.js'
import { loopbackGroup } from '../harness/loopback.js'
import { cpuMsOf, Worker } from '../harness/worker.js'
import type { PlacementOrders } from './placement-member.js'
import { placementTraffic } from './placement-traffic.js'

const MANAGERS = ['delta', 'backup'] as const
const NODES = [2, 4, 8, 16]
const IDLE_MS = 2_000
/** Time for members that were behind to get what they lack. */
const SETTLE_MS = 4_000
const MIB = 1_048_576

interface Sizes {
  readonly sessions: number
  readonly writes: number
  readonly reads: number
}

const FULL: Sizes = { sessions: 8_000, writes: 1_000, reads: 200 }
const QUICK: Sizes = { sessions: 320, writes: 50, reads: 20 }

/** What it costs that all members hold each session, or only two of them. */
export const placement: Bench = {
  name: 'placement',
  title: 'Sessions on all members, or on two',
  describe:
    'Messages, bytes and round trips are those of a simulated network, so they are exact and the same on every machine. All ' +
    'other figures are of processes on loopback, which create the same share of 8,000 sessions (1 KB). One writes 256 B to ten ' +
    'of its own at a time, and waits until another member has applied each. Costs are those of all members together, without ' +
    'what they need when idle. A read is a request for a session: here, or on a member that has to load it, beside a bare ' +
    'question to the same member.',
  measures: [
    { key: 'messages', title: 'messages per write', unit: '', better: 'less' },
    { key: 'bytes', title: 'per write', unit: 'B', better: 'less' },
    { key: 'cpu', title: 'per write', unit: 'µs CPU', better: 'less' },
    { key: 'memory', title: 'sessions, per member', unit: 'MiB', better: 'less' },
    { key: 'idlePercent', title: 'idle member, % of a core', unit: '', better: 'less' },
    { key: 'hereMs', title: 'read here', unit: 'ms', better: 'less' },
    { key: 'elsewhereMs', title: 'loaded', unit: 'ms', better: 'less' },
    { key: 'questionMs', title: 'question', unit: 'ms', better: 'less' },
    { key: 'roundTrips', title: 'round trips of a load', unit: '', better: 'less' },
  ],
  charts: [
    { title: 'CPU per write', kind: 'lines', x: 'nodes', series: ['manager'], y: 'cpu' },
    { title: 'Memory per member', kind: 'lines', x: 'nodes', series: ['manager'], y: 'memory' },
  ],
  run,
}

async function run({ quick, passes, pick, pickNumbers, progress }: BenchOptions): Promise<BenchResult> {
  const all: Row[] = []
  for (let pass = 1; pass <= passes; pass++) {
    for (const nodes of pickNumbers('nodes') ?? (quick ? [3] : NODES)) {
      for (const manager of pick('kind', MANAGERS) ?? MANAGERS) {
        progress(`placement: pass ${pass} of ${passes}, ${nodes} nodes, ${manager}`)
        // The simulated network gives the same figures each time.
        const traffic = pass === 1 ? await placementTraffic(manager, nodes) : {}
        const values = await measure(manager, nodes, quick ? QUICK : FULL)
        all.push({ labels: { manager, nodes }, values: { ...traffic, ...values } })
      }
    }
  }
  const rows = medianRows(all)
  const growth = (key: string): number | null =>
    ratio(find(rows, { manager: 'backup', nodes: 16 }, key), find(rows, { manager: 'backup', nodes: 4 }, key))
  const trips = median(rows.map(({ values }) => values.roundTrips ?? null))
  return {
    rows,
    targets: [
      { what: 'bytes per write, 16 nodes to 4', wanted: { atMost: 1.2 }, unit: 'x', measured: growth('bytes') },
      { what: 'CPU per write, 16 nodes to 4', wanted: { atMost: 1.2 }, unit: 'x', measured: growth('cpu') },
      { what: 'round trips of a load', wanted: { atMost: 1.1 }, unit: '', measured: trips },
    ],
  }
}

/** Costs that depend on the machine: each member is a process. */
async function measure(manager: (typeof MANAGERS)[number], nodes: number, sizes: Sizes): Promise<Row['values']> {
  const group = loopbackGroup(nodes)
  const flags = ['--expose-gc']
  const members = Array.from(
    { length: nodes },
    () => new Worker<PlacementOrders>('placement/placement-member.js', flags),
  )
  const total = async (ask: (member: Worker<PlacementOrders>) => Promise<number>): Promise<number> =>
    (await Promise.all(members.map(ask))).reduce((sum, value) => sum + value, 0)
  /** CPU of all members meanwhile, and the time it took. */
  const during = async (work: Promise<unknown>): Promise<{ readonly cpuMs: number; readonly ms: number }> => {
    const startedAt = performance.now()
    const before = await cpuMsOf(members)
    await work
    return { cpuMs: (await cpuMsOf(members)) - before, ms: performance.now() - startedAt }
  }
  try {
    for (const [index, member] of members.entries()) await member.ask('join', { name: `n${index}`, group, manager })
    const empty = await total(member => member.ask('memory', undefined))
    const shape = { sessions: Math.ceil(sizes.sessions / nodes), bytes: 1_024, attributes: 1 }
    const created: string[][] = []
    for (const member of members) created.push(await member.ask('create', { shape, keep: sizes.reads }))
    const full = await total(member => member.ask('memory', undefined))
    const [ids = []] = created
    const writer = members[0] as Worker<PlacementOrders>
    // Each member needs some thousand writes until the engine has compiled its code.
    await writer.ask('write', { ids, count: sizes.writes * nodes * 2 })
    await delay(SETTLE_MS)
    const idle = await during(delay(IDLE_MS))
    const busy = await during(writer.ask('write', { ids, count: sizes.writes }))
    return {
      cpu: ((busy.cpuMs - (idle.cpuMs * busy.ms) / idle.ms) * 1_000) / sizes.writes,
      idlePercent: (idle.cpuMs / idle.ms / nodes) * 100,
      memory: (full - empty) / nodes / MIB,
      hereMs: median(await writer.ask('read', ids)),
      ...(await elsewhere(members, ids)),
    }
  } finally {
    await Promise.all(members.map(member => member.stop()))
  }
}

/** Times reads of the first member's sessions on one that does not hold them, and questions to the first member. */
async function elsewhere(members: readonly Worker<PlacementOrders>[], ids: readonly string[]): Promise<Row['values']> {
  const [writer, reader] = [members[0], members.at(-1)] as [Worker<PlacementOrders>, Worker<PlacementOrders>]
  const holders = await Promise.all(ids.map(id => writer.ask('holders', id)))
  const away = ids.filter((_, index) => !holders[index]?.includes(`n${members.length - 1}`))
  const reads: number[] = []
  const questions: number[] = []
  // In turn, so that other work on the machine disturbs both alike.
  for (let from = 0; from < away.length; from += 10) {
    const some = away.slice(from, from + 10)
    reads.push(...(await reader.ask('read', some)))
    questions.push(...(await reader.ask('question', { name: 'n0', count: some.length })))
  }
  return { elsewhereMs: median(reads), questionMs: median(questions) }
}
