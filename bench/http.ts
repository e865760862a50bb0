import { setTimeout as delay } from 'node:timers/promises'
import {
  type Bench,
  type BenchOptions,
  type BenchResult,
  find,
  medianRows,
  percentile,
  type Row,
  ratio,
  type Target,
} from './bench.js'
import type { LoadOrders } from './http-load.js'
import type { HttpServerConfig, HttpServerOrders, HttpStack } from './http-server.js'
import { loopbackGroup } from './loopback.js'
import { RedisProcess } from './redis-process.js'
import { cpuMsOf, Worker } from './worker.js'

type Framework = HttpServerConfig['framework']
const FRAMEWORKS: readonly Framework[] = ['express', 'fastify']
const STACKS: readonly HttpStack[] = ['none', 'memory', 'store', 'middleware', 'drop-in', 'redis']
const PATHS = ['read', 'write'] as const
const NODES = [1, 3, 4]
/** Requests per second of all clients, beside as many as they can. */
const RATES = [500, 2_000]
const SECONDS_AT_RATE = 3
const CONNECTIONS = 32
const SESSIONS = 1_024
const REQUESTS = 6_000
const INSTALL = 'npm install --no-save fastify @fastify/cookie @fastify/session connect-redis redis'
const NO_REDIS = 'not installed: redis-server (Debian: apt-get install redis-server)'

/** The servers that share one kind of session, with a load generator of their own. */
interface Side {
  readonly stack: HttpStack
  readonly servers: readonly Worker<HttpServerOrders>[]
  readonly load: Worker<LoadOrders>
  /** Set if the sessions lie there. */
  readonly redis: RedisProcess | undefined
  readonly missing: string | undefined
}

/** What clients ask for. Without a rate, each asks again as soon as it has its answer. */
interface Traffic {
  readonly path: (typeof PATHS)[number] | 'mixed'
  readonly requests: number
  readonly rate?: number
}

/** What sessions cost a web server. */
export const http: Bench = {
  name: 'http',
  title: 'Sessions over HTTP',
  describe:
    'Keep-alive clients (32 connections, 1,024 sessions of ten strings of 100 characters) in a process of their own; ' +
    'read looks at the session, write counts in it, and every fifth request of mixed is a write. none: no session at all; ' +
    'memory: express-session or @fastify/session with their MemoryStore; store: the same with our store; redis: the same ' +
    'with connect-redis; middleware: ours; drop-in: tribeline/express-session. ' +
    'CPU is that of all server processes and of Redis, without the clients. On ' +
    'several nodes each connection stays with one, and a write waits until another node has applied it. Every answer is ' +
    'checked.',
  measures: [
    { key: 'perSecond', title: 'requests', unit: '1/s', better: 'more' },
    { key: 'cpuUs', title: 'CPU per request', unit: 'µs CPU', better: 'less' },
    { key: 'p50Ms', title: 'p50', unit: 'ms', better: 'less' },
    { key: 'p99Ms', title: 'p99', unit: 'ms', better: 'less' },
  ],
  charts: [
    ...FRAMEWORKS.map(framework => ({
      title: `Server CPU per request, ${framework}`,
      kind: 'bars' as const,
      x: 'stack',
      series: ['nodes', 'request'],
      y: 'cpuUs',
      where: { framework: [framework] },
    })),
    {
      title: 'Requests per second, one node',
      kind: 'bars',
      x: 'stack',
      series: ['framework', 'request'],
      y: 'perSecond',
      where: { nodes: [1] },
    },
  ],
  run,
}

async function run({ quick, passes, pick, pickNumbers, progress }: BenchOptions): Promise<BenchResult> {
  const frameworks = pick('framework', FRAMEWORKS) ?? FRAMEWORKS
  const stacks = pick('stack', STACKS) ?? STACKS
  const sizes = pickNumbers('nodes') ?? (quick ? [1] : NODES)
  const requests = pickNumbers('requests')?.[0] ?? (quick ? 200 : REQUESTS)
  const rates = pickNumbers('rate') ?? (quick ? [] : RATES)
  const full = PATHS.map((path): Traffic => ({ path, requests }))
  const steady = rates.map((rate): Traffic => ({ path: 'mixed', requests: rate * SECONDS_AT_RATE, rate }))
  const redis = stacks.includes('redis') ? await RedisProcess.start() : undefined
  const all: Row[] = []
  try {
    for (const nodes of sizes) {
      for (const framework of frameworks) {
        progress(`http ${framework}, ${nodes} nodes: starting`)
        const workers: { stop(): Promise<void> }[] = []
        try {
          const possible = stacks.filter(stack => stack !== 'drop-in' || framework === 'express')
          const sides = await Promise.all(possible.map(stack => start({ framework, stack, nodes }, redis, workers)))
          for (const side of sides) await warm(side, requests)
          for (let pass = 0; pass < passes; pass++) {
            progress(`http ${framework}, ${nodes} nodes: pass ${pass + 1}`)
            for (const traffic of nodes === 1 ? full : [...full, ...steady]) {
              const { path, rate = 'full' } = traffic
              for (const side of sides) {
                all.push({
                  labels: { framework, nodes, load: rate, request: path, stack: side.stack },
                  ...(await measure(side, traffic)),
                })
              }
            }
          }
        } finally {
          await Promise.all(workers.map(worker => worker.stop()))
        }
      }
    }
  } finally {
    await redis?.stop()
  }
  const rows = medianRows(all)
  return { rows, targets: targets(rows) }
}

/** All processes it starts are in `workers`, also when it fails. */
async function start(
  { framework, stack, nodes }: { framework: Framework; stack: HttpStack; nodes: number },
  redis: RedisProcess | undefined,
  workers: { stop(): Promise<void> }[],
): Promise<Side> {
  const load = new Worker<LoadOrders>('http-load.js')
  workers.push(load)
  const home = stack === 'redis' ? redis : undefined
  if (stack === 'redis' && home === undefined) return { stack, servers: [], load, redis: home, missing: NO_REDIS }
  const servers = Array.from({ length: nodes }, () => new Worker<HttpServerOrders>('http-server.js'))
  workers.push(...servers)
  const group = loopbackGroup(nodes)
  const ports: number[] = []
  for (const [index, server] of servers.entries()) {
    const config = { framework, stack, name: `node${index}`, group, redisPort: home?.port ?? 0 }
    const started = await server.ask('start', config)
    if ('missing' in started) {
      return { stack, servers, load, redis: home, missing: `not installed: ${started.missing}; ${INSTALL}` }
    }
    ports.push(started.port)
  }
  await load.ask('prepare', { ports, connections: CONNECTIONS, sessions: SESSIONS })
  if (stack === 'store' || stack === 'middleware' || stack === 'drop-in') {
    const members = await Promise.all(servers.map(server => server.ask('members', undefined)))
    if (members.some(count => count !== nodes - 1)) throw new Error(`Members see ${members} others of ${nodes - 1}`)
  }
  return { stack, servers, load, redis: home, missing: undefined }
}

/** Warms up the servers in turn. A server with more code needs longer until the engine has compiled it. */
const WARM_ROUNDS = 3

async function warm(side: Side, requests: number): Promise<void> {
  if (side.missing !== undefined) return
  for (let round = 0; round < WARM_ROUNDS; round++) {
    for (const path of PATHS) await side.load.ask('run', { path: `/${path}`, requests })
  }
}

async function measure(side: Side, { path, requests, rate }: Traffic): Promise<Omit<Row, 'labels'>> {
  if (side.missing !== undefined) return { values: {}, note: side.missing }
  const processes = side.redis === undefined ? side.servers : [...side.servers, side.redis]
  // What the side before has left behind settles first.
  await delay(50)
  const before = await cpuMsOf(processes)
  const { elapsedMs, wrong, waits } = await side.load.ask('run', { path: `/${path}`, requests, rate })
  const usedMs = (await cpuMsOf(processes)) - before
  return {
    values: {
      perSecond: (requests * 1_000) / elapsedMs,
      cpuUs: (usedMs * 1_000) / requests,
      p50Ms: percentile(waits, 0.5),
      p99Ms: percentile(waits, 0.99),
    },
    ...(wrong > 0 ? { note: `${wrong} wrong answers` } : {}),
  }
}

function targets(rows: readonly Row[]): Target[] {
  const value = (framework: Framework, request: string, stack: HttpStack, key: string): number | null =>
    find(rows, { framework, nodes: 1, request, stack }, key)
  const against = (framework: Framework, request: string, a: HttpStack, b: HttpStack, key: string): number | null =>
    ratio(value(framework, request, a, key), value(framework, request, b, key))
  return [
    ...PATHS.flatMap((path): Target[] => [
      {
        what: `express-session, our store against MemoryStore, CPU, ${path}`,
        wanted: { atMost: 1.1 },
        unit: 'x',
        measured: against('express', path, 'store', 'memory', 'cpuUs'),
      },
      {
        what: `express-session, our store against connect-redis, requests, ${path}`,
        wanted: { atLeast: 1.1 },
        unit: 'x',
        measured: against('express', path, 'store', 'redis', 'perSecond'),
      },
      {
        what: `tribeline/express-session against our middleware, CPU, ${path}`,
        wanted: { atMost: 1.05 },
        unit: 'x',
        measured: against('express', path, 'drop-in', 'middleware', 'cpuUs'),
      },
    ]),
    {
      what: 'our middleware on Express against no session, CPU, read',
      wanted: { atMost: 1.4 },
      unit: 'x',
      measured: against('express', 'read', 'middleware', 'none', 'cpuUs'),
    },
    {
      what: 'our middleware on Fastify against no session, CPU, read',
      wanted: { atMost: 2 },
      unit: 'x',
      measured: against('fastify', 'read', 'middleware', 'none', 'cpuUs'),
    },
  ]
}
