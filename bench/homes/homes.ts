import { setTimeout as delay } from 'node:timers/promises'
import { Redis } from 'ioredis'
import {
  type Bench,
  type BenchOptions,
  type BenchResult,
  find,
  medianRows,
  type Row,
  ratio,
  type Target,
} from '../harness/bench.js'
import { loopbackGroup } from '../harness/loopback.js'
import { PostgresProcess } from '../harness/postgres-process.js'
import { RedisProcess } from '../harness/redis-process.js'
import { cpuMsOf, Worker } from '../harness/worker.js'
import type { LoadOrders } from '../http/http-load.js'
import type { HttpServerConfig, HttpServerOrders } from '../http/http-server.js'

const IN_POSTGRES = ['connect-pg-simple', 'postgresHome', 'postgresHome-store'] as const
const HOMES = [
  'memory',
  'connect-redis',
  'redisHome',
  'redisHome-middleware',
  'delta',
  'disk',
  'backup',
  ...IN_POSTGRES,
] as const
type Home = (typeof HOMES)[number]
const PATHS = ['read', 'write'] as const
/** Writes of clients that change the server with each request. Only with PostgreSQL. */
const ANYWHERE = 'write anywhere'
const NODES = 2
const CONNECTIONS = 16
const SESSIONS = 512
const BYTES = 4_096
const REQUESTS = 6_000
const WARM_ROUNDS = 3
/** Commands that clients send. Scripts call others, which are no round trips. */
const SENT = ['get', 'set', 'expire', 'eval', 'evalsha', 'ping']

const STACKS: Readonly<Record<Home, Pick<HttpServerConfig, 'stack' | 'home'>>> = {
  memory: { stack: 'memory' },
  'connect-redis': { stack: 'redis' },
  redisHome: { stack: 'store', home: 'redis' },
  'redisHome-middleware': { stack: 'middleware', home: 'redis' },
  delta: { stack: 'store' },
  disk: { stack: 'store', home: 'disk' },
  backup: { stack: 'store', home: 'backup' },
  'connect-pg-simple': { stack: 'postgres' },
  postgresHome: { stack: 'drop-in', home: 'postgres' },
  'postgresHome-store': { stack: 'store', home: 'postgres' },
}

/** The servers with one home of their sessions, a Redis and a load generator of their own. */
interface Side {
  readonly home: Home
  readonly servers: readonly Worker<HttpServerOrders>[]
  readonly load: Worker<LoadOrders>
  readonly redis: RedisProcess
  readonly admin: Redis
  readonly postgres: PostgresProcess | undefined
}

/** What the servers and Redis have used since they started. */
interface Usage {
  readonly cpuMs: number
  readonly trips: number
  readonly bytes: number
}

/** What it costs to keep sessions in Redis, in PostgreSQL, or on the members. */
export const homes: Bench = {
  name: 'homes',
  title: 'Where sessions lie',
  describe:
    `The same Express application with express-session on ${NODES} servers, and sessions of ${BYTES} bytes in ten attributes. ` +
    'read looks at the session, write changes one number in it. memory: express-session with its MemoryStore, which does ' +
    'next to nothing, so no store can cost much less. CPU is that of all servers and of the database, without the clients. ' +
    'Bytes and round trips are those between the servers and Redis. Each client stays with one server, ' +
    'except in write anywhere. postgresHome: with tribeline/express-session. PostgreSQL has its default settings, so it syncs each commit.',
  measures: [
    { key: 'perSecond', title: 'requests', unit: '1/s', better: 'more' },
    { key: 'cpuUs', title: 'CPU per request', unit: 'µs CPU', better: 'less' },
    { key: 'trips', title: 'round trips per request', unit: '', better: 'less' },
    { key: 'bytes', title: 'bytes per request', unit: 'B', better: 'less' },
  ],
  run,
}

async function run({ quick, passes, pick, pickNumbers, progress }: BenchOptions): Promise<BenchResult> {
  const chosen = pick('home', HOMES) ?? HOMES
  const requests = pickNumbers('requests')?.[0] ?? (quick ? 200 : REQUESTS)
  const all: Row[] = []
  const ends: (() => unknown)[] = []
  try {
    const sides: Side[] = []
    for (const home of chosen) {
      progress(`homes: starting ${home}`)
      const side = await start(home, ends)
      if (side === undefined) {
        const note = 'not installed: Redis or PostgreSQL (Debian: apt-get install redis-server postgresql)'
        return { rows: [{ labels: { home }, values: {}, note }] }
      }
      sides.push(side)
      for (let round = 0; round < WARM_ROUNDS; round++) {
        for (const path of PATHS) await side.load.ask('run', { path: `/${path}`, requests })
        if (side.postgres !== undefined) await side.load.ask('run', { path: '/write', requests, hops: true })
      }
    }
    for (let pass = 0; pass < passes; pass++) {
      progress(`homes: pass ${pass + 1}`)
      for (const path of [...PATHS, ANYWHERE]) {
        for (const side of sides.filter(({ postgres }) => path !== ANYWHERE || postgres !== undefined)) {
          all.push({ labels: { request: path, home: side.home }, ...(await measure(side, path, requests)) })
        }
      }
    }
  } finally {
    // The servers end before their Redis.
    for (const end of ends.reverse()) await end()
  }
  const rows = medianRows(all)
  return { rows, targets: targets(rows) }
}

/** Undefined without its database. */
async function start(home: Home, ends: (() => unknown)[]): Promise<Side | undefined> {
  const redis = await RedisProcess.start()
  if (redis === undefined) return undefined
  ends.push(() => redis.stop())
  const needsPostgres = IN_POSTGRES.some(one => one === home)
  if (needsPostgres && !PostgresProcess.isInstalled) return undefined
  const postgres = needsPostgres ? await PostgresProcess.start() : undefined
  ends.push(() => postgres?.stop())
  const admin = new Redis({ host: '127.0.0.1', port: redis.port })
  ends.push(() => admin.disconnect())
  const load = new Worker<LoadOrders>('http/http-load.js')
  const servers = Array.from({ length: NODES }, () => new Worker<HttpServerOrders>('http/http-server.js'))
  for (const worker of [load, ...servers]) ends.push(() => worker.stop())
  const group = loopbackGroup(NODES)
  const ports: number[] = []
  for (const [index, server] of servers.entries()) {
    const config = { framework: 'express', name: `node${index}`, group, redisPort: redis.port, bytes: BYTES } as const
    const started = await server.ask('start', {
      ...config,
      ...STACKS[home],
      ...(postgres && { postgres: postgres.config }),
    })
    if ('missing' in started) throw new Error(started.missing)
    ports.push(started.port)
  }
  await load.ask('prepare', { ports, connections: CONNECTIONS, sessions: SESSIONS })
  return { home, servers, load, redis, admin, postgres }
}

async function measure(side: Side, path: string, requests: number): Promise<Omit<Row, 'labels'>> {
  // What the side before has left behind settles first. This side has been idle, so its copies are no longer trusted.
  await side.load.ask('run', { path: '/read', requests: Math.min(requests, SESSIONS) })
  await delay(50)
  const before = await usage(side)
  const hops = path === ANYWHERE
  const { elapsedMs, wrong } = await side.load.ask('run', { path: hops ? '/write' : `/${path}`, requests, hops })
  const after = await usage(side)
  return {
    values: {
      perSecond: (requests * 1_000) / elapsedMs,
      cpuUs: ((after.cpuMs - before.cpuMs) * 1_000) / requests,
      trips: side.postgres ? null : (after.trips - before.trips) / requests,
      bytes: side.postgres ? null : (after.bytes - before.bytes) / requests,
    },
    ...(wrong > 0 ? { note: `${wrong} wrong answers` } : {}),
  }
}

async function usage({ servers, redis, admin, postgres }: Side): Promise<Usage> {
  const cpuMs = await cpuMsOf([...servers, postgres ?? redis])
  const info = await admin.info('stats', 'commandstats')
  const figure = (name: string): number =>
    Number(new RegExp(`^${name}[:=](?:calls=)?([\\d.]+)`, 'm').exec(info)?.[1] ?? 0)
  return {
    cpuMs,
    trips: SENT.reduce((sum, name) => sum + figure(`cmdstat_${name}`), 0),
    bytes: figure('total_net_input_bytes') + figure('total_net_output_bytes'),
  }
}

function targets(rows: readonly Row[]): Target[] {
  const against = (request: string, key: string): number | null =>
    ratio(find(rows, { request, home: 'redisHome' }, key), find(rows, { request, home: 'connect-redis' }, key))
  return [
    {
      what: 'redisHome against connect-redis, bytes of a write',
      wanted: { atMost: 0.15 },
      unit: 'x',
      measured: against('write', 'bytes'),
    },
    ...PATHS.map(
      (path): Target => ({
        what: `redisHome against connect-redis, CPU of all processes, ${path}`,
        wanted: { atMost: 0.8 },
        unit: 'x',
        measured: against(path, 'cpuUs'),
      }),
    ),
    ...Object.entries({ read: 3, write: 1.5, [ANYWHERE]: 1.2 }).map(([request, atLeast]): Target => {
      const [theirs = null, ours = null] = IN_POSTGRES.map(home => find(rows, { request, home }, 'cpuUs'))
      const what = `postgresHome against connect-pg-simple, requests for each CPU second, ${request}`
      return { what, wanted: { atLeast }, unit: 'x', measured: ratio(theirs, ours) }
    }),
  ]
}
