import { type Bench, type BenchOptions, type BenchResult, medianRows, pairedRatio, type Row } from '../harness/bench.js'
import { Worker } from '../harness/worker.js'
import { delayLine, NETWORKS } from './delay-line.js'
import type { LoadRun } from './http-load.js'
import type { SideConfig, SideOrders } from './http-side.js'
import { STACKS, STEPS, type Stack, serverOf } from './http-stacks.js'

const FRAMEWORKS = ['express', 'fastify'] as const
const PATHS = ['/read', '/write']
const SMALL = 1_000
const LARGE = 16_000
const REQUESTS = 2_000
/** Turns are short, so that a stack and the one it is compared with meet the same disturbances. */
const TURNS_PER_PASS = 5
/** A server with more code needs longer until the engine has compiled it. */
const WARM_REQUESTS = 60_000
/** Requests per second at which latency is measured. Under full load it would be mostly the time in queues. */
const LIGHT_RATE = 500

/** What all stacks of one comparison share. */
type Case = Required<Pick<SideConfig, 'framework' | 'nodes' | 'bytes'>> & {
  readonly network: (typeof NETWORKS)[number]
}

const RATIOS = [
  { key: 'perSecondRatio', of: 'perSecond', title: 'requests, of redis', unit: 'x', better: 'more' },
  { key: 'cpuRatio', of: 'cpuUs', title: 'CPU, of redis', unit: 'x', better: 'less' },
  { key: 'p50Ratio', of: 'p50Ms', title: 'p50, of redis', unit: 'x', better: 'less' },
] as const

/** What sessions cost a web server. */
export const http: Bench = {
  name: 'http',
  title: 'Sessions over HTTP',
  describe:
    'Keep-alive clients (32 connections, 1,024 sessions of ten strings) stay with their server. read looks at the session, ' +
    'write counts in it, and every fifth request of mixed is a write. none: no session; memory: express-session or ' +
    '@fastify/session with their MemoryStore; redis: the same with connect-redis; redis-tls: that with TLS and a replica; ' +
    'redis-tuned: redis, with the trick by which our middleware speeds up process.nextTick; ' +
    'store: the same with our store; drop-in: tribeline/express-session; middleware: ours; ' +
    "backup: manager: 'backup', on Express with the drop-in; floor: the least that replication over TLS can do. " +
    'Our members encrypt, and a write waits until another one has applied it. CPU is that of all servers and of ' +
    'Redis. A ratio is the median of all turns, with the quartiles in brackets. Every answer is checked.',
  measures: [
    { key: 'perSecond', title: 'requests', unit: '1/s', better: 'more' },
    { key: 'cpuUs', title: 'CPU per request', unit: 'µs CPU', better: 'less' },
    { key: 'p50Ms', title: 'p50', unit: 'ms', better: 'less' },
    { key: 'p99Ms', title: 'p99', unit: 'ms', better: 'less' },
    ...RATIOS,
  ],
  charts: FRAMEWORKS.map(framework => ({
    title: `Requests per second with ${framework}, as a multiple of connect-redis`,
    kind: 'bars',
    x: 'stack',
    series: ['request', 'bytes', 'nodes'],
    y: 'perSecondRatio',
    where: { framework: [framework], load: ['full'] },
  })),
  run,
}

async function run(options: BenchOptions): Promise<BenchResult> {
  const turns: Row[] = []
  for (const one of casesOf(options)) turns.push(...(await measure(one, options)))
  return { rows: medianRows(turns).map(row => withRatios(row, turns)) }
}

function* casesOf({ quick, pick, pickNumbers }: BenchOptions): Iterable<Case> {
  for (const framework of pick('framework', FRAMEWORKS) ?? FRAMEWORKS) {
    for (const nodes of pickNumbers('nodes') ?? [quick ? 2 : 3]) {
      for (const network of pick('network', NETWORKS) ?? NETWORKS) {
        const sizes = pickNumbers('bytes') ?? (quick || network === '1ms' ? [SMALL] : [SMALL, LARGE])
        for (const bytes of sizes) yield { framework, nodes, network, bytes }
      }
    }
  }
}

/** Runs all stacks side by side. Returns a row for each turn. */
async function measure(one: Case, { quick, passes, pick, pickNumbers, progress }: BenchOptions): Promise<Row[]> {
  const isDelayed = one.network === '1ms'
  const line = isDelayed ? delayLine(1) : { launcher: [] }
  if ('missing' in line) return [{ labels: one, values: {}, note: line.missing }]
  const requests = pickNumbers('requests')?.[0] ?? (quick ? 200 : REQUESTS)
  const full = PATHS.map((path): LoadRun => ({ path, requests }))
  const runs: LoadRun[] = [
    ...(isDelayed ? PATHS.map(path => ({ path, requests: Math.ceil(requests / 20), rate: LIGHT_RATE })) : full),
    ...(pickNumbers('rate') ?? []).map(rate => ({ path: '/mixed', requests: rate, rate })),
  ]
  const rows: Row[] = []
  const workers: Worker<SideOrders>[] = []
  const sides: { stack: Stack; side: Worker<SideOrders> }[] = []
  try {
    for (const stack of pick('stack', [...STACKS, ...STEPS]) ?? STACKS) {
      if (serverOf(stack, one.framework) === undefined || (stack === 'floor' && isDelayed)) continue
      progress(`http ${Object.values(one).join(' ')}: starting ${stack}`)
      const side = new Worker<SideOrders>('http/http-side.js', [], line.launcher)
      workers.push(side)
      const missing = await side.ask('start', { ...one, stack, isDelayed })
      if (missing === undefined) sides.push({ stack, side })
      else rows.push({ labels: { ...one, stack }, values: {}, note: missing })
    }
    for (let done = 0; !quick && done < WARM_REQUESTS; done += requests) {
      for (const run of full) await Promise.all(sides.map(({ side }) => side.ask('measure', run)))
    }
    for (let turn = 0; turn < (quick ? 1 : passes * TURNS_PER_PASS); turn++) {
      progress(`http ${Object.values(one).join(' ')}: turn ${turn + 1}`)
      for (const run of runs) {
        for (const { stack, side } of turn % 2 === 0 ? sides : sides.toReversed()) {
          const labels = { ...one, load: run.rate ?? 'full', request: run.path.slice(1), stack }
          rows.push({ labels, ...(await side.ask('measure', run)) })
        }
      }
    }
  } finally {
    await Promise.allSettled(workers.map(side => side.ask('stop', undefined).finally(() => side.stop())))
  }
  return rows
}

function withRatios(row: Row, turns: readonly Row[]): Row {
  const values = { ...row.values }
  const spreads = { ...row.spreads }
  for (const { key, of } of RATIOS) {
    const { measured, spread } = pairedRatio(turns, row.labels, { stack: 'redis' }, of)
    if (spread === undefined || (of === 'perSecond' && row.labels.load !== 'full')) continue
    values[key] = measured
    if (row.labels.stack !== 'redis') spreads[key] = spread
  }
  return { ...row, values, spreads }
}
