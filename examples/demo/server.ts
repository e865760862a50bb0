import { createServer, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import express, { type Express } from 'express'
import session, { type SessionData } from 'express-session'
import { type Cluster, createCluster, type SessionsOptions } from 'tribeline'
import { type AdminHandlerOptions, type AdminPermission, type AdminRequest, adminHandler } from 'tribeline/admin'
import { createAjpServer } from 'tribeline/ajp'
import { isStale, routeCookie, TribelineStore } from 'tribeline/express'
import { readyHandler } from 'tribeline/http'
import {
  AJP_SECRET,
  AUTO_BIND,
  type CartState,
  type NodeCommand,
  type NodeConfig,
  type NodeMessage,
  ROUTE_COOKIE,
  STEP_HEADER,
  STEPS_KEPT,
} from './protocol.js'

declare module 'express-session' {
  interface SessionData {
    count: number
    cart: string[]
    steps: number[]
  }
}

const GOODS = ['apples', 'bread', 'coffee', 'dates', 'eggs', 'figs', 'grapes', 'honey']
const CART_MAX = 10
/** Shorter than the time after which the parent process kills this one. */
const REQUESTS_END_WITHIN_MS = 1_000

/** The client is imported only if it is needed. */
async function homeOf({ database }: NodeConfig): Promise<SessionsOptions> {
  if (database === undefined) return {}
  const { kind, url } = database
  if (kind === 'redis') {
    const [{ redisHome }, { createClient }] = await Promise.all([import('tribeline/redis'), import('redis')])
    return { home: redisHome({ client: createClient({ url }), prefix: 'tribeline-demo:' }) }
  }
  const [{ postgresHome }, { Pool }] = await Promise.all([import('tribeline/postgres'), import('pg')])
  return { home: postgresHome({ pool: new Pool({ connectionString: url }), table: 'tribeline_demo' }) }
}

/** One real server: joins the cluster, then serves sessions until it is told to leave, or killed. */
async function main(config: NodeConfig): Promise<void> {
  const joinStartedAt = Date.now()
  const cluster = await createCluster({
    ...config.encryption,
    ...(config.rebalances ? { rebalance: {} } : {}),
    name: config.name,
    group: config.group,
    membership: {
      ...(config.members ? { service: 'static', members: config.members } : { service: 'multicast' }),
      address: '228.0.0.4',
      port: config.multicastPort,
      bind: '127.0.0.1',
      frequency: 500,
      dropTime: 3_000,
    },
    receiver: { address: '127.0.0.1', port: config.receiverPort, autoBind: AUTO_BIND },
    sessions: {
      maxInactiveInterval: 1_800,
      ack: config.ack,
      copies: 1,
      ...config.placement,
      ...(await homeOf(config)),
    },
  })
  const readyAt = Date.now()
  cluster.on('memberAdded', member => tell({ type: 'memberAdded', member: member.name, at: Date.now() }))
  cluster.on('memberDisappeared', member => tell({ type: 'memberDisappeared', member: member.name, at: Date.now() }))

  const store = new TribelineStore({ cluster })
  const stop = async (graceMs: number | undefined): Promise<void> => {
    const report = await cluster.drain({
      server: servers,
      requestTimeoutMs: REQUESTS_END_WITHIN_MS,
      ...(graceMs === undefined ? {} : { graceMs }),
    })
    tell({ type: 'drained', report }, () => process.exit(0))
  }
  const web = createServer(shop(config, cluster, store, ({ graceMs }) => stop(graceMs)))
  // Balancers close idle connections earlier. If this server closed one first, a request on it could be lost.
  web.keepAliveTimeout = 65_000
  const { httpPort, ajpPort } = config
  const servers = [
    web,
    ...(ajpPort === undefined ? [] : [await createAjpServer(web, { port: ajpPort, secret: AJP_SECRET })]),
  ]
  const debug = createServer(debugEndpoint(config, store))
  const [debugPort] = await Promise.all([listen(debug, 0), httpPort === undefined ? undefined : listen(web, httpPort)])
  tell({ type: 'ready', debugPort, joinStartedAt, readyAt, sessions: cluster.sessions.size })
  setInterval(() => tellStatus(cluster), 250)

  // Handled once, so `leave` during a drain has no effect.
  process.once('message', (command: NodeCommand) => stop(command.type === 'drain' ? command.graceMs : 0))
}

/** The application. Only the store, the route cookie and the answer to a write have to do with the cluster. */
function shop(
  config: NodeConfig,
  cluster: Cluster,
  store: TribelineStore,
  drain: NonNullable<AdminHandlerOptions['drain']>,
): Express {
  const secret = [config.secret ?? cluster.cookieSecrets ?? []].flat()
  const app = express()
  app.disable('x-powered-by')
  // The balancer's health check. The server listens only after it has joined and has all sessions.
  app.get('/ready', readyHandler(cluster))
  // If this node lacks the client's last write, the request waits up to 2 seconds for it.
  app.use(routeCookie({ cluster, secret, name: 'sid', catchUpMs: 2_000 }))
  app.use((req, res, next) => {
    // The write did not arrive in time. A write to this old state would overwrite it, so the client has to try again.
    if (isStale(req)) res.status(503).json({ error: 'try again' })
    else next()
  })
  // With `rolling`, each answer signs the cookie anew, so nobody is logged out when the first secret goes.
  app.use(session({ secret, store, resave: false, saveUninitialized: false, name: 'sid', rolling: secret.length > 1 }))
  app.get('/session', (req, res) => {
    res.json(cart(config.name, req.session))
  })
  /** Sessions whose last write no other node has acknowledged in time. A kill of this node may lose that write. */
  const unconfirmed = new Set<string>()
  cluster.sessions.on('shortfall', ({ id }) => unconfirmed.add(id))
  app.post('/write', (req, res, next) => {
    const last = req.session.steps?.at(-1) ?? 0
    const step = Number(req.headers[STEP_HEADER] ?? last + 1)
    // A balancer repeats a write if it got no answer. The step's number shows that the write is done already.
    const isNew = step > last
    if (isNew) {
      write(req.session, step)
      unconfirmed.delete(req.sessionID)
    }
    // express-session alone sends the headers before it saves. A kill in between would cut the answer off.
    req.session.save(error => {
      if (error) next(error)
      // A repeated write stores nothing, so it has waited for no other node.
      else res.json({ ...cart(config.name, req.session), isConfirmed: isNew && !unconfirmed.has(req.sessionID) })
    })
  })
  app.post('/logout', (req, res, next) => {
    req.session.destroy(error => (error ? next(error) : res.json({ node: config.name })))
  })
  // All other requests are for the administrator's page. It has no session, so it sets the route cookie that keeps it on one server.
  app.use((_req, res, next) => {
    res.cookie(ROUTE_COOKIE, config.name, { httpOnly: true })
    next()
  })
  app.use(adminHandler(cluster, { authorize: permissionsOf, drain }))
  return app
}

/**
 * Gives every user of this machine all permissions. The request must name this machine as its host, because another web site can
 * let its own name point to 127.0.0.1.
 */
function permissionsOf({ headers: { host = '' } }: AdminRequest): readonly AdminPermission[] {
  return /^(localhost|127\.0\.0\.1)(:\d+)?$/.test(host) ? ['read', 'attributes', 'act'] : []
}

function write(data: Partial<SessionData>, step: number): void {
  data.steps = [...(data.steps ?? []), step].slice(-STEPS_KEPT)
  data.count = (data.count ?? 0) + 1
  data.cart = [...(data.cart ?? []), GOODS[data.count % GOODS.length] ?? ''].slice(-CART_MAX)
}

function cart(node: string, data: Partial<SessionData>): CartState {
  return { node, count: data.count ?? 0, cart: data.cart ?? [], steps: data.steps ?? [] }
}

/** Returns this node's own copy of the sessions with the given ids. */
function debugEndpoint(config: NodeConfig, store: TribelineStore): Express {
  const app = express()
  app.post('/sessions', express.json({ limit: '4mb' }), async (req, res) => {
    const found: Record<string, CartState> = {}
    for (const id of req.body as string[]) {
      const data = await load(store, id)
      if (data) found[id] = cart(config.name, data)
    }
    res.json(found)
  })
  return app
}

function load(store: TribelineStore, id: string): Promise<SessionData | null | undefined> {
  return new Promise((resolve, reject) => {
    store.get(id, (error, data) => (error ? reject(error) : resolve(data)))
  })
}

function tellStatus(cluster: Cluster): void {
  const { replication, placement } = cluster.stats()
  const { fencedMs, fenceTimeouts } = replication
  tell({
    type: 'status',
    members: cluster.members.map(member => member.name),
    sessions: cluster.sessions.size - (placement?.cached ?? 0),
    placement,
    pendingDeltas: pendingDeltas(cluster),
    fencedMs: Math.round(fencedMs),
    fenceTimeouts,
  })
}

/** Messages to others that wait in a queue or for an acknowledgement. */
function pendingDeltas(cluster: Cluster): number | undefined {
  const { transport } = cluster.stats().channel as { transport?: { sender?: { unacknowledged?: number } } }
  return transport?.sender?.unacknowledged
}

function listen(server: Server, port: number): Promise<number> {
  return new Promise((resolve, reject) => {
    server.once('error', reject)
    server.listen(port, '127.0.0.1', () => resolve((server.address() as AddressInfo).port))
  })
}

function tell(message: NodeMessage, told: () => void = () => {}): void {
  if (process.connected) process.send?.(message, undefined, {}, told)
}

process.on('disconnect', () => process.exit(0))
process.on('SIGINT', () => {})
main(JSON.parse(process.argv[2] ?? '{}') as NodeConfig).catch((error: unknown) => {
  tell({ type: 'failed', reason: error instanceof Error ? (error.stack ?? error.message) : String(error) })
  setTimeout(() => process.exit(1), 100)
})
