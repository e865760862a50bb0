import { once } from 'node:events'
import { createServer, type RequestListener } from 'node:http'
import { createRequire } from 'node:module'
import { setTimeout as delay } from 'node:timers/promises'
import { promisify } from 'node:util'
import express, { type Request } from 'express'
import expressSession from 'express-session'
import Keyv from 'keyv'
import { type LoopbackGroup, loopbackOptions } from '../../bench/harness/loopback.js'
import { serve, tell } from '../../bench/harness/worker.js'
import { adminHandler } from '../../lib/admin/index.js'
import { routeCookie, TribelineStore } from '../../lib/http/express.js'
import session from '../../lib/http/express-session.js'
import { readyHandler } from '../../lib/http/index.js'
import { type Cluster, type ClusterOptions, createCluster } from '../../lib/index.js'
import { KeyvTribeline } from '../../lib/integrations/keyv/keyv.js'
import { RateLimitStore } from '../../lib/integrations/limiters/rate-limit.js'
import { portWithoutTimeouts } from '../helpers/http-client.js'

/** How the servers of a site are set up. */
export interface Application {
  readonly options?: ClusterOptions
  readonly hasRedis?: boolean
  /** Uses express-session with our store, instead of the drop-in. */
  readonly hasStore?: boolean
  /** Sheds load with the settings of that library's README. */
  readonly shedder?: 'toobusy-js' | '@fastify/under-pressure'
  /** A library that is loaded, but not used. */
  readonly alsoLoads?: string
  /** Replaces the library's limit. */
  readonly maxEventLoopDelay?: number
  /** Each page awaits a query of 5 ms before it renders. So many queries run at once. */
  readonly poolSize?: number
  /** How long each page blocks its process. Default 10. */
  readonly renderMs?: number
  /** The option of the drop-in. */
}

/** The orders of a web server. It tells its parent the codes of its warnings, and events that load must not cause. */
export interface PeakOrders {
  /** Resolves to its port. */
  open(config: Application & { name: string; group: LoopbackGroup }): Promise<number>
  fill(sessions: { count: number; bytes: number }): Promise<void>
  size(_: null): number
  warnings(_: null): string
  /** Resolves to the number of connections that were cut, and of sessions that were not handed over. */
  drain(_: null): Promise<number>
}

const secret = 'a secret that all servers of the site share'
const load = createRequire(import.meta.url)
const server = createServer()
const warnings: string[] = []
let cluster: Cluster

/** It uses no CPU, so each server behaves as if it had a core of its own. */
function render(ms = 10): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms)
}

function expressApp(application: Application): RequestListener {
  const { hasStore, shedder, maxEventLoopDelay, poolSize = 0, renderMs } = application
  const app = express().get('/ready', readyHandler(cluster))
  app.use('/admin', adminHandler(cluster, { authorize: () => ['read'] }))
  const isTooBusy = shedder && load(shedder)
  isTooBusy?.maxLag(maxEventLoopDelay)
  if (isTooBusy) app.use((_, res, next) => (isTooBusy() ? res.sendStatus(503) : next()))
  const pool = Array.from({ length: poolSize }, () => Promise.resolve())
  const page = (name: string, work: (key: string, req: Request) => unknown): unknown =>
    app.get(`/${name}/:key`, async (req, res) => {
      const result = await work(String(req.params.key), req)
      if (poolSize > 0) await pool[pool.push(pool.shift()!.then(() => delay(5))) - 1]
      render(renderMs)
      res.send(String(result))
    })

  const cache = new Keyv({ store: new KeyvTribeline({ cluster }), throwOnErrors: true })
  const limiter = new RateLimitStore({ cluster, exact: true, window: 'first-hit' })
  limiter.init({ windowMs: 3_600_000 })
  page('public', key => key)
  page('get', key => cache.get(key))
  page('set', key => cache.set(key, key))
  page('delete', key => cache.delete(key))
  page('hit', async key => (await limiter.increment(key)).totalHits)

  const options = { secret, resave: false, saveUninitialized: false }
  if (hasStore)
    app.use(routeCookie({ cluster, secret }), expressSession({ ...options, store: new TribelineStore({ cluster }) }))
  else app.use(session({ ...options, cluster }))
  const dataOf = (req: Request): { user?: string; count?: number } => (req.session ?? {}) as object
  const shown = (req: Request): string => (dataOf(req).user ? `${dataOf(req).user} ${dataOf(req).count}` : 'nobody')
  page('read', (_, req) => shown(req))
  page('add', (_, req) => {
    dataOf(req).count!++
    return shown(req)
  })
  page('login', async (user, req) => {
    await promisify(req.session.regenerate).call(req.session)
    Object.assign(req.session, { user, count: 0 })
    return shown(req)
  })
  page('logout', async (_, req) => {
    await promisify(req.session.destroy).call(req.session)
    return shown(req)
  })
  return app
}

async function fastifyApp({ shedder, maxEventLoopDelay = 1_000, renderMs }: Application): Promise<RequestListener> {
  const { fastifySession } = await import('../../lib/http/fastify.js')
  const app = load('fastify')()
  await app.register(load(shedder!), { maxEventLoopDelay }).register(fastifySession, { cluster, secret })
  app.get('/read/:key', async () => {
    render(renderMs)
    return 'nobody'
  })
  await app.ready()
  const ready = readyHandler(cluster)
  return (req, res) => (req.url === '/ready' ? ready : app.routing)(req, res)
}

async function inRedis(): Promise<ClusterOptions> {
  const { redisHome } = await import('../../lib/integrations/redis/index.js')
  return { sessions: { home: redisHome({ client: load('redis').createClient({ url: 'redis://127.0.0.1' }) }) } }
}

serve<PeakOrders>({
  async open({ name, group, ...application }) {
    const { options, hasRedis, shedder, alsoLoads } = application
    if (alsoLoads) load(alsoLoads)
    process.on('warning', ({ message }) => warnings.push(message))
    process.on('warning', warning => tell((warning as { code?: string }).code))
    cluster = await createCluster({
      ...loopbackOptions(name, group),
      secret,
      ...options,
      ...(hasRedis && (await inRedis())),
    })
    cluster.sessions.on('shortfall', () => tell('an unconfirmed write'))
    cluster.on('memberDisappeared', (_, reason) => reason !== 'left' && tell('a dropped member'))
    cluster.leader('jobs').on('elected', signal => {
      signal.addEventListener('abort', () => cluster.state === 'ready' && tell('a deposed leader'))
    })
    server.on('request', shedder?.includes('fastify') ? await fastifyApp(application) : expressApp(application))
    await once(server.listen({ port: 0, host: '127.0.0.1', backlog: 4_096 }), 'listening')
    return portWithoutTimeouts(server)
  },
  async fill({ count, bytes }) {
    const { sessions } = cluster
    const store = (): unknown =>
      sessions.commit(sessions.create({ attributes: [['text', 'x'.repeat(bytes)]], deferred: true }))
    for (let stored = 0; stored < count; stored += 100)
      await Promise.all([...Array.from({ length: 100 }, store), delay(0)])
  },
  warnings: () => warnings.join('\n'),
  size: () => cluster.sessions.size,
  async drain() {
    const { connectionsCut, undelivered } = await cluster.drain({ server, graceMs: 500 })
    return connectionsCut + undelivered
  },
})
