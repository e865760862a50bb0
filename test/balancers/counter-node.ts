import type { Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import {
  createCluster,
  type Interceptor,
  type RebalanceOptions,
  type RebalanceStats,
  type SessionsOptions,
} from 'tribeline'
import { createAjpServer } from 'tribeline/ajp'
import { type CookieRouting, SessionHttpStats } from 'tribeline/http'
import { AJP_SECRET } from '../../examples/demo/protocol.js'
import type { Timer } from '../../lib/base/runtime/runtime.js'
import { type Count, counterServer, type LibraryName } from './counter-libraries.js'

/** A slow node is busy for so much of each period. */
const BUSY_MS = 400
const PERIOD_MS = 600

/** What a node is started with. */
export interface CounterNodeConfig {
  readonly name: string
  readonly group: string
  readonly multicastPort: number
  readonly secret: string
  readonly ack: 'none' | 'received' | 'applied'
  readonly catchUpMs: number
  /** Whether clients are told their last write. */
  readonly hasToken: boolean
  /** Milliseconds that every message to another node takes longer. */
  readonly delayMs: number
  /** How clients are bound to a node; undefined: they are not. */
  readonly routing?: CookieRouting
  /** What keeps the sessions; undefined: our own middleware. */
  readonly library?: LibraryName | undefined
  /** Whether each session lies on two nodes only. The last node then holds none. */
  readonly isPartitioned?: boolean | undefined
  /** The port of a Redis that keeps the sessions. Undefined: the nodes keep them. */
  readonly redisPort?: number | undefined
  /** Whether it serves AJP, and not HTTP. */
  readonly speaksAjp?: boolean | undefined
  /** Where it serves HTTP. Default: any free port. */
  readonly httpPort?: number | undefined
  /** How clients are spread. Default: they stay where they are. */
  readonly rebalance?: RebalanceOptions | undefined
  /** So many others there are. */
  readonly others: number
}

/** To a node: asks for its counters, or keeps its event loop busy for two thirds of the time from now on. */
export type CounterNodeOrder = 'stats' | 'slow'

/** From a node: where it serves once it has found the others, and its counters. */
export type CounterNodeMessage =
  | { readonly type: 'ready'; readonly port: number; readonly httpPort: number }
  | { readonly type: 'stats'; readonly stats: SessionHttpStats; readonly rebalance: RebalanceStats | undefined }

/** What every reply says. `n`: the counter as read, or as written. */
export interface CounterReply {
  readonly node: string
  readonly n: number
  readonly stale: boolean
}

/** A server whose sessions hold a counter: `POST` reads n and writes n + 1, unless the request is stale. */
async function main(config: CounterNodeConfig): Promise<void> {
  const cluster = await createCluster({
    name: config.name,
    group: config.group,
    membership: { bind: '127.0.0.1', port: config.multicastPort },
    receiver: { address: '127.0.0.1', port: 0 },
    sessions: { ack: config.ack, copies: 1, ...(await whereabouts(config)) },
    ...(config.rebalance === undefined ? {} : { rebalance: config.rebalance }),
    ...(config.delayMs > 0 ? { interceptors: [delaying(config.delayMs)] } : {}),
  })
  const { library, secret, catchUpMs, routing, hasToken } = config
  const stats = new SessionHttpStats()
  const options = {
    cluster,
    secret,
    catchUpMs,
    stats,
    ...(routing === undefined ? { routeCookie: false as const } : { routing }),
    ...(hasToken ? {} : { seenCookie: false as const }),
  }
  const count: Count = (session, stale, writes) => {
    let n = session.n ?? 0
    if (writes && !stale) session.n = ++n
    return JSON.stringify({ node: config.name, n, stale } satisfies CounterReply)
  }
  const server = await counterServer(library, options, count)
  // Longer than any balancer keeps a connection, so that none is closed under a request.
  server.keepAliveTimeout = 65_000
  const httpPort = await listen(server, config.httpPort)
  const port = config.speaksAjp ? (await createAjpServer(server, { port: 0, secret: AJP_SECRET })).port : httpPort
  process.on('message', (order: CounterNodeOrder) => {
    if (order === 'slow') setInterval(() => spin(BUSY_MS), PERIOD_MS)
    else tell({ type: 'stats', stats, rebalance: cluster.rebalancer?.stats() })
  })
  const tellIfComplete = (): void => {
    if (cluster.members.length === config.others) {
      tell({ type: 'ready', port, httpPort })
    }
  }
  cluster.on('memberAdded', tellIfComplete)
  tellIfComplete()
}

async function whereabouts({ name, others, isPartitioned, redisPort }: CounterNodeConfig): Promise<SessionsOptions> {
  if (redisPort !== undefined) {
    const [{ createClient }, { redisHome }] = await Promise.all([import('redis'), import('tribeline/redis')])
    return { home: redisHome({ client: createClient({ url: `redis://127.0.0.1:${redisPort}` }), prefix: 'tl:' }) }
  }
  if (isPartitioned !== true) return {}
  const last = 'abcdefgh'[others]
  return { manager: 'backup', location: name, weight: name === last ? 0 : 1 }
}

function spin(ms: number): void {
  for (const end = performance.now() + ms; performance.now() < end;);
}

function listen(server: Server, port = 0): Promise<number> {
  return new Promise(resolve => {
    server.listen(port, '127.0.0.1', () => resolve((server.address() as AddressInfo).port))
  })
}

/** The same distance to all others, whatever is sent. */
function delaying(delayMs: number): Interceptor {
  const queue: { readonly timer: Timer; readonly send: () => void }[] = []
  let later = (_send: () => void): void => {}
  return {
    name: 'distance',
    start({ clock }) {
      later = send => queue.push({ timer: clock.setTimer(delayMs, () => queue.shift()?.send()), send })
    },
    send: (message, next) => later(() => next(message)),
    stop() {
      for (const { timer, send } of queue.splice(0)) {
        timer.cancel()
        send()
      }
    },
  }
}

function tell(message: CounterNodeMessage): void {
  if (process.connected) process.send?.(message, undefined, {}, () => {})
}

process.on('disconnect', () => process.exit(0))
process.on('SIGINT', () => {})
await main(JSON.parse(process.argv[2] ?? '{}') as CounterNodeConfig)
