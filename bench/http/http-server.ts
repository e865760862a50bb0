/** One server of the HTTP benches. It imports the package by its name, so it runs the bundles that are shipped. */
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { createServer, type Server } from 'node:http'
import { createRequire } from 'node:module'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { getHeapSpaceStatistics } from 'node:v8'
import express, { type Express, type Request, type RequestHandler } from 'express'
import session, { type Store } from 'express-session'
import type { Pool, PoolConfig } from 'pg'
import { createClient } from 'redis'
import { type Cluster, createCluster, type SessionsOptions } from 'tribeline'
import { AdminService } from 'tribeline/admin'
import { diskStorage } from 'tribeline/disk'
import { routeCookie, TribelineStore } from 'tribeline/express'
import dropIn from 'tribeline/express-session'
import { FastifySessionStore, fastifySession } from 'tribeline/fastify'
import { type ClusterSessionOptions, clusterSession } from 'tribeline/http'
import { postgresHome } from 'tribeline/postgres'
import { redisHome } from 'tribeline/redis'
import { keepNextTickFast } from '../../lib/base/runtime/next-tick.js'
import { nextTurn } from '../../lib/base/runtime/node-clock.js'
import { type LoopbackGroup, loopbackOptions } from '../harness/loopback.js'
import { certificate } from '../harness/redis-process.js'
import { attributesOf } from '../harness/sessions.js'
import { serve } from '../harness/worker.js'
import { DELAYED } from './delay-line.js'
import { Floor } from './floor.js'
import { siteRoutes } from './site-app.js'
import { logInAll, type Population } from './site-logins.js'

/**
 * The kind of session. `store`: the framework's session with our store.
 * `middleware`: `clusterSession`. `drop-in`: `tribeline/express-session`.
 */
type HttpStack = 'none' | 'floor' | 'memory' | 'store' | 'middleware' | 'drop-in' | 'redis' | 'postgres'

/** How a server is built. */
export interface HttpServerConfig {
  readonly framework: 'express' | 'fastify'
  readonly stack: HttpStack
  readonly name: string
  readonly group: LoopbackGroup
  readonly redisPort: number
  readonly postgres?: PoolConfig
  readonly isRedisEncrypted?: boolean
  /** Whether Redis and its replica have `appendonly`. */
  readonly isRedisDurable?: boolean
  /** Whether Express gets the V8 workarounds that our middleware applies to it. */
  readonly isTuned?: boolean
  /** The duties that our middleware leaves out. */
  readonly lacks?: readonly ('peers' | 'encryption' | 'ack' | 'seenCookie')[]
  /** Whether Redis and the other members are behind the delay line. */
  readonly isDelayed?: boolean
  /** Where our sessions lie. Default: in the memory of all members. */
  readonly home?: 'redis' | 'postgres' | 'disk' | 'backup' | undefined
  /** Size of a session. Default: 1,000. */
  readonly bytes?: number
  /** Whether Express serves the shop of `bench site`. */
  readonly isSite?: boolean
  readonly persist?: string
  /** Whether the server runs alone, with its clock an hour behind. The next servers then find its sessions idle. */
  readonly isEarlier?: boolean
}

/** Orders to a server. */
export interface HttpServerOrders {
  /** The port, or why there is none. */
  start(config: HttpServerConfig): Promise<{ port: number } | { missing: string }>
  members(): number
  /** Returns the cookies of the users. */
  populate(population: Population): Promise<string[]>
  drain(): Promise<void>
  residentBytes(): number
  /** The size of the machine code that V8 has compiled. */
  codeBytes(): number
  /** For the floor: returns the port for its peers. */
  listen(): Promise<number>
  dial(port: number): Promise<void>
  /** Asks the cluster so many times for all that an open page of an administrator shows. */
  refresh(times: number): Promise<void>
  /** Opens such a page, which asks every two seconds, or closes it. */
  page(isOpen: boolean): void
}

const HOUR_MS = 3_600_000
const REFRESH_MS = 2_000
const SECRET = 'a secret of the benchmark, no more'
let shape = { sessions: 1, bytes: 1_000, attributes: 10 }

/** The session in a handler, the same for every kind. */
type Bag = Record<string, unknown>

let cluster: Cluster | undefined
let middleware: RequestHandler
let floor: Floor
let pageTimer: NodeJS.Timeout | undefined

serve<HttpServerOrders>({
  async start(config) {
    shape = { ...shape, bytes: config.bytes ?? shape.bytes }
    const { now } = Date
    // Redis expires sessions by its own clock.
    if (config.isEarlier && config.stack !== 'redis') Date.now = () => now() - HOUR_MS
    try {
      const server =
        config.framework === 'express' ? createServer(await expressApp(config)) : await fastifyServer(config)
      // Connections stay idle while the other servers are measured.
      server.keepAliveTimeout = 0
      if (!server.listening) {
        server.listen(0, '127.0.0.1')
        await once(server, 'listening')
      }
      return { port: (server.address() as AddressInfo).port }
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'MODULE_NOT_FOUND') throw error
      return { missing: (error as Error).message.split('\n')[0] as string }
    }
  },
  members: () => cluster?.members.length ?? 0,
  populate: population => logInAll(middleware, SECRET, population),
  drain: async () => void (await cluster?.drain({ graceMs: 0 })),
  residentBytes: () => process.memoryUsage.rss(),
  codeBytes: () =>
    getHeapSpaceStatistics().reduce(
      (sum, space) => sum + (space.space_name.startsWith('code_') ? space.space_used_size : 0),
      0,
    ),
  listen: () => floor.listen(),
  dial: port => floor.dial(port),
  async refresh(times) {
    for (let n = 0; n < times; n++) await refresh()
  },
  page(isOpen) {
    clearInterval(pageTimer)
    if (isOpen) pageTimer = setInterval(refresh, REFRESH_MS)
  },
})

async function refresh(): Promise<void> {
  if (cluster === undefined) return
  const service = AdminService.of(cluster)
  await Promise.all([service.report(), service.events()])
}

/** The application, the same for all: begin a session, read it, count in it. */
function answer(path: string, bag: Bag | undefined): { n: unknown } {
  if (bag === undefined) return { n: 0 }
  if (path === '/begin') {
    for (const [name, value] of attributesOf(shape)) bag[name] = value
    bag.n = 0
  }
  if (path === '/write') bag.n = (bag.n as number) + 1
  if (bag.a3 === undefined) return { n: 'lost' }
  return { n: bag.n }
}

async function expressApp(config: HttpServerConfig): Promise<Express> {
  const app = express()
  app.disable('x-powered-by')
  if (config.isTuned) keepNextTickFast()
  const cookie = config.isSite ? { maxAge: 24 * HOUR_MS } : {}
  const options = { secret: SECRET, resave: false, saveUninitialized: false, cookie }
  if (config.stack === 'middleware') {
    app.use(clusterSession(await middlewareOptions(config)))
  } else if (config.stack === 'drop-in') {
    middleware = dropIn({ cluster: await join(config), ...options })
    app.use(middleware)
  } else if (config.stack !== 'none') {
    const store = await storeOf(config)
    // So that a client sees its own writes on every server.
    if (cluster !== undefined && config.home === 'postgres') app.use(routeCookie({ cluster }))
    middleware = session({ ...options, ...(store ? { store } : {}) })
    app.use(middleware)
  }
  if (config.isSite) return app.use(siteRoutes(shape.bytes))
  for (const path of ['/begin', '/read', '/write']) {
    app.get(path, (req: Request, res) => {
      res.json(answer(path, config.stack === 'none' ? undefined : (req.session as unknown as Bag)))
    })
  }
  return app
}

/** The parts of Fastify used here, declared so that the package is optional. */
interface FastifyApp {
  readonly server: Server
  register(plugin: unknown, options?: object): Promise<unknown>
  addHook(name: 'onRequest', hook: (request: unknown, reply: unknown, next: () => void) => void): void
  get(path: string, handler: (req: { session?: Bag }) => Promise<unknown>): void
  listen(options: { port: number; host: string }): Promise<unknown>
}

async function fastifyServer(config: HttpServerConfig): Promise<Server> {
  const app = (load('fastify') as (options?: object) => FastifyApp)()
  // As our middleware does, so that the differences to these two show what sessions cost.
  if (['none', 'floor'].includes(config.stack)) app.addHook('onRequest', (_request, _reply, next) => nextTurn(next))
  if (config.stack === 'middleware') {
    await app.register(fastifySession, await middlewareOptions(config))
  } else if (config.stack === 'floor') {
    floor = new Floor(app as never)
  } else if (config.stack !== 'none') {
    const store =
      config.stack === 'store' ? new FastifySessionStore({ cluster: await join(config) }) : await storeOf(config)
    await app.register(load('@fastify/cookie'))
    const more = store ? { store } : {}
    await app.register(load('@fastify/session'), {
      secret: SECRET,
      cookie: { secure: false },
      saveUninitialized: false,
      rolling: false,
      ...more,
    })
  }
  for (const path of ['/begin', '/read', '/write']) {
    app.get(path, async req => answer(path, config.stack === 'none' ? undefined : req.session))
  }
  await app.listen({ port: 0, host: '127.0.0.1' })
  return app.server
}

async function middlewareOptions(config: HttpServerConfig): Promise<ClusterSessionOptions> {
  const { lacks = [] } = config
  return {
    cluster: await join(config),
    secret: SECRET,
    ...(lacks.includes('ack') && { ack: 'none' }),
    ...(lacks.includes('seenCookie') && { seenCookie: false }),
  }
}

async function storeOf(config: HttpServerConfig): Promise<Store | undefined> {
  if (config.stack === 'store') return new TribelineStore({ cluster: await join(config) })
  if (config.stack === 'postgres') {
    const PgStore = (load('connect-pg-simple') as (library: unknown) => new (options: object) => Store)(session)
    const store = new PgStore({ pool: poolOf(config), createTableIfMissing: true })
    // It creates its table at the first call, and fails if two servers do that at once.
    await new Promise(resolve => store.get('none', resolve))
    return store
  }
  if (config.stack !== 'redis') return undefined
  const { RedisStore } = await import('connect-redis')
  const address = redisAddress(config)
  // The certificate names no host.
  const tls = {
    tls: true,
    ca: readFileSync(certificate('authority.crt')),
    checkServerIdentity: () => undefined,
  } as const
  const client = createClient({ socket: config.isRedisEncrypted ? { ...address, ...tls } : address })
  await client.connect()
  return new RedisStore({ client })
}

function redisAddress({ isDelayed, redisPort }: HttpServerConfig): { host: string; port: number } {
  return { host: isDelayed ? DELAYED.dial : '127.0.0.1', port: redisPort }
}

function poolOf({ postgres }: HttpServerConfig): Pool {
  const pg = load('pg') as { Pool: typeof Pool }
  return new pg.Pool(postgres)
}

async function join(config: HttpServerConfig): Promise<Cluster> {
  const { name, group, isDelayed, lacks = [] } = config
  cluster = await createCluster({
    ...loopbackOptions(name, group, isDelayed ? DELAYED : undefined),
    ...(lacks.includes('peers') && { group: `${group.group}-${name}` }),
    ...(!lacks.includes('encryption') && { secret: SECRET }),
    ...(config.isEarlier && { mode: 'standalone' }),
    ...(config.persist && { persist: config.persist }),
    sessions: sessionsIn(config),
  })
  return cluster
}

function sessionsIn(config: HttpServerConfig): SessionsOptions {
  const { home } = config
  if (home === 'postgres') return { home: postgresHome({ pool: poolOf(config), table: 'tribeline_sessions' }) }
  if (home === 'backup') return { manager: 'backup' }
  if (home === 'redis')
    return { home: redisHome({ client: createClient({ socket: redisAddress(config) }), prefix: 'tl:' }) }
  if (home === undefined) return {}
  const folder = mkdtempSync(path.join(tmpdir(), 'tribeline-bench-'))
  process.once('exit', () => rmSync(folder, { recursive: true, force: true }))
  return { storage: diskStorage({ path: folder }) }
}

/** Uses `require`, so that a missing package gives a row with a note and does not end the bench. */
function load(name: string): unknown {
  const found = createRequire(import.meta.url)(name) as { default?: unknown }
  return typeof found === 'object' && found.default !== undefined ? found.default : found
}
