import { type Bench, type BenchOptions, type Measure, medianRows, pairedRatio, type Row } from '../harness/bench.js'
import { Worker } from '../harness/worker.js'
import { delayLine, NETWORKS } from './delay-line.js'
import type { SideOrders } from './http-side.js'
import { SITE_STACKS } from './http-stacks.js'
import type { Population } from './site-logins.js'
import { POPULATION_MS } from './site-population.js'

const RATE = 200
const PASS_SECONDS = 10
/** The compiler is quiet if no server's machine code exceeds its peak by more than `growth` in so many `rounds` in a row. */
const WARM = { requests: 6_000, growth: 0.01, rounds: 3, roundsMax: 40 }
const SATURATED_REQUESTS = 10_000
/** Single passes differ by a half. */
const PASSES_LEAST = 9
const PARTS = ['population', 'eight', 'saturated', 'regulars'] as const
const SESSIONS = 100_000

const MEASURES: readonly Measure[] = [
  { key: 'cpu', title: 'CPU', unit: 'x', better: 'less' },
  { key: 'served', title: 'requests served', unit: 'x', better: 'more' },
  { key: 'read', title: 'read', unit: 'x', better: 'less' },
  { key: 'write', title: 'write', unit: 'x', better: 'less' },
  { key: 'login', title: 'login', unit: 'x', better: 'less' },
  { key: 'cookies', title: 'cookie bytes', unit: 'x', better: 'less' },
]

const ABSOLUTE: readonly Measure[] = [
  { key: 'serverMiB', title: 'each server', unit: 'MiB', better: 'less' },
  { key: 'redisMiB', title: 'Redis', unit: 'MiB', better: 'less' },
  { key: 'join', title: 'join', unit: 's', better: 'less' },
  { key: 'start', title: 'start from disk', unit: 's', better: 'less' },
]

/** What sessions cost servers that are far below their limit. */
export const site: Bench = {
  name: 'site',
  title: 'An ordinary site, as a multiple of connect-redis',
  describe:
    'Three Express servers (--nodes) behind round robin get 200 requests per second (--rate) from browsers with cookie jars. Sessions ' +
    'hold objects, 9 % of the requests write, and 1 % log out or in. drop-in: tribeline/express-session; backup: that with ' +
    "manager: 'backup'; cached: that with redisHome. All stacks run at once. CPU is that of the servers and Redis, latencies " +
    'are medians, and brackets hold the quartiles of the passes. Every response is checked. With --client api, the clients ' +
    'send no header of a browser. With --part population, 100,000 users (--sessions, --bytes) have logged in an hour ago, and ' +
    'each visitor leaves after eight requests; redis-tls has a replica and TLS. --part eight has eight servers. In --part ' +
    'saturated, ours have persist, redis-durable has a replica, TLS and appendonly, ' +
    'and one stack at a time serves as many requests as it can. These three parts have at least nine ' +
    'passes. With --part regulars, 200 users never leave. Memory is resident memory.',
  measures: [{ key: 'cpuUs', title: 'CPU per request', unit: 'µs CPU', better: 'less' }, ...MEASURES, ...ABSOLUTE],
  async run(options) {
    const passes: Row[] = []
    const parts = options.pick('part', PARTS) ?? PARTS
    const sessions = options.pickNumbers('sessions')?.[0] ?? (options.quick ? 500 : SESSIONS)
    for (const part of parts.filter(one => one !== 'regulars'))
      for (const bytes of options.pickNumbers('bytes') ?? [1_000])
        passes.push(...(await measure(part, NETWORKS[0], options, { sessions, bytes })))
    for (const network of parts.includes('regulars') ? (options.pick('network', NETWORKS) ?? NETWORKS) : [])
      passes.push(...(await measure('regulars', network, options)))
    return { rows: medianRows(passes).map(row => asRatios(row, passes)) }
  },
}

async function measure(
  part: (typeof PARTS)[number],
  network: string,
  { quick, passes, pick, pickNumbers, progress }: BenchOptions,
  population?: Population,
): Promise<Row[]> {
  const isSaturated = part === 'saturated'
  const labels = { part, users: population ? `${population.sessions} x ${population.bytes} B` : 'regulars', network }
  const isDelayed = network === '1ms'
  const line = isDelayed ? delayLine(1) : { launcher: [] }
  if ('missing' in line) return [{ labels, values: {}, note: line.missing }]
  const rate = pickNumbers('rate')?.[0] ?? RATE
  const nodes = pickNumbers('nodes')?.[0] ?? (part === 'eight' ? 8 : 3)
  const client = pick('client', ['browser', 'api'] as const)?.[0] ?? 'browser'
  const stacks = new Set([
    'redis' as const,
    ...(part === 'population' ? ['redis-tls' as const] : []),
    ...(isSaturated ? ['redis-durable' as const] : []),
    ...(population ? ['drop-in' as const] : (pick('stack', SITE_STACKS) ?? SITE_STACKS)),
  ])
  const sides = [...stacks].map(stack => ({
    stack,
    side: new Worker<SideOrders>('http/http-side.js', [], line.launcher),
  }))
  const browse = async (run: Parameters<SideOrders['browse']>[0]): Promise<Row[]> => {
    const rows: Promise<Row>[] = []
    for (const { stack, side } of sides) {
      rows.push(
        side.ask('browse', { client, isSaturated, ...run }).then(row => ({ labels: { ...labels, stack }, ...row })),
      )
      if (isSaturated) await rows.at(-1)
    }
    return await Promise.all(rows)
  }
  try {
    if (population !== undefined) {
      progress(`site: logging in ${labels.users}`)
      await Promise.all(sides.map(({ stack, side }) => side.ask('populate', { stack, ...population }, POPULATION_MS)))
    }
    for (const { stack, side } of sides) {
      progress(`site ${network}: starting ${stack}`)
      const config = {
        framework: 'express',
        stack,
        nodes,
        isDelayed,
        isSite: true,
        persists: isSaturated,
        ...(population && { bytes: population.bytes }),
      } as const
      const missing = await side.ask('start', config, POPULATION_MS)
      if (missing !== undefined) return [{ labels: { ...labels, stack }, values: {}, note: missing }]
    }
    const isQuiet = quick || (await warmUp(sides, browse, progress))
    const rows: Row[] = []
    const run = isSaturated
      ? { requests: quick ? 1_000 : SATURATED_REQUESTS }
      : { rate, requests: rate * (quick ? 2 : PASS_SECONDS) }
    for (let pass = 1; pass <= (population && !quick ? Math.max(passes, PASSES_LEAST) : passes); pass++) {
      progress(`site ${network}: pass ${pass}`)
      rows.push(...(await browse(run)))
    }
    return isQuiet ? rows : rows.map(row => ({ note: 'the compiler was still busy', ...row }))
  } finally {
    await Promise.allSettled(sides.map(({ side }) => side.ask('stop', undefined).finally(() => side.stop())))
  }
}

/** Returns whether the compiler has become quiet. All stacks get the same requests, so that none has run for longer. */
async function warmUp(
  sides: readonly { readonly side: Worker<SideOrders> }[],
  browse: (run: { requests: number }) => Promise<unknown>,
  progress: BenchOptions['progress'],
): Promise<boolean> {
  // Garbage collections discard code, and V8 compiles it again for as long as a server runs. So only a new peak counts.
  let peaks: number[] = []
  let quietRounds = 0
  for (let round = 1; round <= WARM.roundsMax && quietRounds < WARM.rounds; round++) {
    await browse({ requests: WARM.requests })
    const bytes = (await Promise.all(sides.map(({ side }) => side.ask('codeBytes', undefined)))).flat()
    const growth = Math.max(0, ...bytes.map((now, at) => 1 - (peaks[at] ?? 0) / now))
    progress(`site: warm-up round ${round}, ${(100 * growth).toFixed(1)} % new code`)
    quietRounds = growth > WARM.growth ? 0 : quietRounds + 1
    peaks = bytes.map((now, at) => Math.max(now, peaks[at] ?? 0))
  }
  return quietRounds === WARM.rounds
}

function asRatios(row: Row, passes: readonly Row[]): Row {
  const values: Record<string, number | null> = { ...row.values, cpuUs: row.values.cpu ?? null }
  const spreads = { ...row.spreads }
  for (const { key } of MEASURES) {
    const { measured, spread } = pairedRatio(passes, row.labels, { stack: 'redis' }, key)
    values[key] = measured
    if (spread !== undefined && row.labels.stack !== 'redis') spreads[key] = spread
  }
  return { ...row, values, spreads }
}
