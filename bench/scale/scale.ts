import { randomBytes } from 'node:crypto'
import { type Bench, type BenchOptions, type BenchResult, find, medianRows, type Row, ratio } from '../harness/bench.js'
import { idleGroup } from './idle-group.js'
import { SimulatedGroup } from './simulated-group.js'

const MANAGERS = ['delta', 'backup'] as const
const SERVICES = ['multicast', 'static'] as const
const SIMULATED = [4, 16, 64]
const PROCESSES = 32

/** What a member costs when there are more and more of them. */
export const scale: Bench = {
  name: 'scale',
  title: 'Many members',
  describe:
    'All members start at once. simulated: the whole library on virtual time, so the figures are the same on every machine. ' +
    'A message is a frame or a datagram that one idle member receives. start: the bytes of all members until 10 s after they ' +
    'are ready, and how many of them are heartbeats and echoes. kill, power loss, cut in halves: until all have noticed. ' +
    'processes: real ones on loopback; the CPU is that of all together. --nodes chooses the sizes, and 256 needs ' +
    'NODE_OPTIONS=--max-old-space-size=8000.',
  measures: [
    { key: 'messages', title: 'idle messages', unit: '1/s', better: 'less' },
    { key: 'bytes', title: 'idle, each second', unit: 'B', better: 'less' },
    { key: 'startMB', title: 'start, MB', unit: '', better: 'less' },
    { key: 'heartbeatMB', title: 'of these heartbeats', unit: '', better: 'less' },
    { key: 'killMs', title: 'kill', unit: 'ms', better: 'less' },
    { key: 'powerMs', title: 'power loss', unit: 'ms', better: 'less' },
    { key: 'cutMs', title: 'cut', unit: 'ms', better: 'less' },
    { key: 'metMs', title: 'ready', unit: 'ms', better: 'less' },
    { key: 'cpuPercent', title: 'idle CPU, % of a core', unit: '', better: 'less' },
  ],
  charts: [
    {
      title: 'Messages an idle member receives',
      kind: 'lines',
      x: 'nodes',
      series: ['manager', 'network'],
      y: 'messages',
    },
  ],
  run,
}

async function run({ quick, passes, pick, pickNumbers, progress }: BenchOptions): Promise<BenchResult> {
  const sizes = (kind: string, usual: readonly number[]): readonly number[] =>
    (pick<string>('kind', ['simulated', 'processes'])?.includes(kind) ?? true)
      ? (pickNumbers('nodes') ?? (quick ? [4] : usual))
      : []
  const rows: Row[] = []
  for (const nodes of sizes('simulated', SIMULATED)) {
    for (const manager of MANAGERS) {
      for (const service of SERVICES) {
        progress(`scale: ${nodes} simulated members, ${manager}, ${service}`)
        const values = await simulate(new SimulatedGroup(nodes, { sessions: { manager }, membership: { service } }))
        rows.push({ labels: { kind: 'simulated', nodes, manager, network: service }, values })
      }
    }
  }
  for (let pass = 1; pass <= passes; pass++) {
    for (const nodes of sizes('processes', [PROCESSES])) {
      progress(`scale: ${nodes} processes, pass ${pass}`)
      rows.push(...(await startProcesses(nodes, quick ? 500 : 5_000)))
    }
  }
  const medians = medianRows(rows)
  const readyMs = (manager: string, network: string) =>
    find(medians, { kind: 'processes', nodes: PROCESSES, manager, network }, 'metMs')
  const targets = ['secret', 'clear text'].map(network => ({
    what: `${PROCESSES} processes ready, backup to delta, ${network}`,
    wanted: { atMost: 1.5 },
    unit: 'x' as const,
    measured: ratio(readyMs('backup', network), readyMs('delta', network)),
  }))
  return { rows: medians, targets }
}

async function simulate(group: SimulatedGroup): Promise<Row['values']> {
  const { sim } = group
  const [killed = '', dark = '', ...rest] = group.names
  const { bytes, heartbeatBytes } = await group.start()
  const idle = await group.idle()
  sim.crash(killed)
  const killMs = await group.see([dark, ...rest])
  await group.settle()
  sim.crash(dark, { powerLoss: true })
  const powerMs = await group.see(rest)
  await group.settle()
  const halves = [rest.slice(0, rest.length / 2), rest.slice(rest.length / 2)] as const
  sim.partition(...halves)
  const cutMs = await group.see(...halves)
  return { ...idle, startMB: bytes / 1e6, heartbeatMB: heartbeatBytes / 1e6, killMs, powerMs, cutMs }
}

async function startProcesses(nodes: number, windowMs: number): Promise<Row[]> {
  const rows: Row[] = []
  for (const [network, security] of Object.entries({
    secret: { secret: randomBytes(32).toString('hex') },
    'clear text': {},
  })) {
    for (const manager of MANAGERS) {
      const values = { ...(await idleGroup(nodes, windowMs, { ...security, sessions: { manager } })) }
      rows.push({ labels: { kind: 'processes', nodes, manager, network }, values })
    }
  }
  return rows
}
