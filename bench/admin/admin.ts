import {
  type Bench,
  type BenchOptions,
  type BenchResult,
  find,
  medianRows,
  percentile,
  type Row,
  ratio,
} from '../harness/bench.js'
import { loopbackGroup } from '../harness/loopback.js'
import { cpuMsOf, Worker } from '../harness/worker.js'
import type { LoadOrders, LoadResult } from '../http/http-load.js'
import type { HttpServerOrders } from '../http/http-server.js'

const NODES = 3
/** They take several seconds, in which an open page asks more than once. */
const REQUESTS = 8_000
const REFRESHES = 400
/** Passes are short, because other work on the machine comes and goes. */
const TURNS = 5
/** An open page asks every two seconds. */
const REFRESHES_PER_SECOND = 0.5

/** What the page for administrators costs. */
export const admin: Bench = {
  name: 'admin',
  title: 'Page for administrators',
  describe:
    'Three servers with our middleware on Express. request: a visitor writes to a session, which another server confirms. ' +
    'refresh: one server asks all of them for what the page of tribeline/admin shows. CPU is that of all three servers. ' +
    'request, page open: meanwhile one server answers such a page every two seconds.',
  measures: [
    { key: 'cpuUs', title: 'CPU', unit: 'µs CPU', better: 'less' },
    { key: 'p50Ms', title: 'wait p50', unit: 'ms', better: 'less' },
    { key: 'p99Ms', title: 'wait p99', unit: 'ms', better: 'less' },
  ],
  run,
}

async function run({ quick, passes, progress }: BenchOptions): Promise<BenchResult> {
  const servers = Array.from({ length: NODES }, () => new Worker<HttpServerOrders>('http/http-server.js'))
  const load = new Worker<LoadOrders>('http/http-load.js')
  const [requests, refreshes] = quick ? [100, 10] : [REQUESTS, REFRESHES]
  const all: Row[] = []
  const measure = async (kind: string, times: number, work: () => Promise<LoadResult | undefined>): Promise<void> => {
    const before = await cpuMsOf(servers)
    const { waits = [] } = (await work()) ?? {}
    const cpuUs = (((await cpuMsOf(servers)) - before) * 1_000) / times
    all.push({ labels: { kind }, values: { cpuUs, p50Ms: percentile(waits, 0.5), p99Ms: percentile(waits, 0.99) } })
  }
  try {
    const group = loopbackGroup(NODES)
    const ports: number[] = []
    for (const [index, server] of servers.entries()) {
      const config = { framework: 'express', stack: 'middleware', name: `node${index}`, group, redisPort: 0 } as const
      const started = await server.ask('start', config)
      if ('missing' in started) throw new Error(started.missing)
      ports.push(started.port)
    }
    await load.ask('prepare', { ports, connections: 32, sessions: 1_024 })
    const write = (): Promise<LoadResult> => load.ask('run', { path: '/write', requests })
    for (const server of servers) await server.ask('refresh', refreshes)
    for (let round = 0; round < 3; round++) await write()
    for (let turn = 0; turn < (quick ? 1 : passes * TURNS); turn++) {
      progress(`admin: turn ${turn + 1}`)
      await measure('request', requests, write)
      await servers[0]?.ask('page', true)
      await measure('request, page open', requests, write)
      await servers[0]?.ask('page', false)
      await measure('refresh', refreshes, async () => void (await servers[0]?.ask('refresh', refreshes)))
    }
  } finally {
    await Promise.all([...servers, load].map(worker => worker.stop()))
  }
  const rows = medianRows(all)
  const refresh = ratio(find(rows, { kind: 'refresh' }, 'cpuUs'), find(rows, { kind: 'request' }, 'cpuUs'))
  return {
    rows,
    targets: [
      {
        what: 'an open page costs as much as so many requests per second',
        wanted: { atMost: 5 },
        unit: '',
        measured: refresh === null ? null : refresh * REFRESHES_PER_SECOND,
      },
      ...(['p50Ms', 'p99Ms'] as const).map(key => ({
        what: `wait of a request while a page is open, of one while none is, ${key.slice(0, 3)}`,
        wanted: { atMost: 1.1 },
        unit: 'x' as const,
        measured: ratio(find(rows, { kind: 'request, page open' }, key), find(rows, { kind: 'request' }, key)),
      })),
    ],
  }
}
