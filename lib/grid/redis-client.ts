import { Buffer } from 'node:buffer'
import { InvalidOptionError } from '../errors.js'

/** A client of the package `redis` or `ioredis`, connected or not. The sessions get connections of their own, made from it. */
export interface AnyRedisClient {
  duplicate(...overrides: never[]): object
}

/** A part of a command. */
export type CommandPart = string | Buffer

/** What a connection tells. */
export interface ConnectionListener {
  ready(): void
  lost(): void
  /** Why there is no connection. Called for each attempt. */
  failed(error: unknown): void
}

/** Where a command goes: to the server that has a key, or to one of {@link GridConnection.primaries}. */
export type Destination = string | { readonly primary: string }

/** Connections to one server, or to all servers of a Redis Cluster. */
export interface GridConnection {
  /** Sends a command. Texts in the answer are Buffers. Rejects if there is no connection. */
  send(to: Destination, command: CommandPart[]): Promise<unknown>
  /** Names of the servers that together have all keys, sorted. */
  primaries(): string[]
  /** Connects, and connects again after each loss of the connection. */
  open(listener: ConnectionListener): void
  close(): void
}

/** Tells which keys other clients have changed. Undefined: all may have changed. */
export type OnInvalid = (keys: readonly Buffer[] | undefined) => void

/** A connection that is told of changed keys. It is not opened again. */
export interface InvalidationFeed {
  /** The server's number for the connection. */
  readonly id: string
  close(): void
}

/** Makes connections like those of the application's client. */
export interface GridClient {
  connection(): GridConnection
  /** Undefined if there are several servers. `ended` is called when the connection is lost. */
  readonly feed: ((invalid: OnInvalid, ended: () => void) => Promise<InvalidationFeed>) | undefined
}

const INVALIDATE = '__redis__:invalidate'
const RETRY_MOST_MS = 1_000
/** Marks the type of texts in the answers of `redis`. */
const BLOB_STRING = '$'.charCodeAt(0)

interface Emitter {
  on(event: string, listener: (...values: never[]) => void): unknown
  once(event: string, listener: () => void): unknown
}

/** What is used of `ioredis`. */
interface IoRedis extends Emitter {
  readonly isCluster: boolean
  readonly options: { readonly host?: string; readonly port?: number }
  /** For each slot, the addresses of its primary and its replicas. */
  readonly slots: readonly (readonly string[])[]
  nodes(role: 'master'): IoRedis[]
  duplicate(first: object, second?: object): IoRedis
  callBuffer(command: string, ...rest: CommandPart[]): Promise<unknown>
  connect(): Promise<unknown>
  subscribe(channel: string): Promise<unknown>
  disconnect(): void
}

/** What is used of `redis`. The arguments of `sendCommand` depend on the kind of client. */
interface NodeRedis extends Emitter {
  readonly options?: { readonly socket?: object; readonly defaults?: object }
  readonly masters: readonly { readonly address: string }[]
  nodeClient(node: unknown): NodeRedis | Promise<NodeRedis>
  duplicate(overrides?: object): NodeRedis
  sendCommand(...all: unknown[]): Promise<unknown>
  connect(): Promise<unknown>
  subscribe(channel: string, listener: (keys: Buffer[] | null) => void, isBuffer: true): Promise<unknown>
  destroy(): void
}

const retryMs = (attempt: number): number => Math.min(50 * attempt, RETRY_MOST_MS)
const ignore = (): void => {}

/** Recognizes the application's client by its methods, so that neither package is needed here. */
export function gridClientOf(client: unknown): GridClient {
  const { duplicate, callBuffer, sendCommand } = (client ?? {}) as Record<string, unknown>
  if (typeof duplicate === 'function' && typeof callBuffer === 'function') return ioRedis(client as IoRedis)
  if (typeof duplicate === 'function' && typeof sendCommand === 'function') return nodeRedis(client as NodeRedis)
  throw new InvalidOptionError(
    'client',
    "a client of the package 'redis' (5 or later) or 'ioredis' (5 or later)",
    client,
  )
}

function ioRedis(client: IoRedis): GridClient {
  // Commands must fail at once without a connection, because the sessions have a queue of their own.
  const own = { enableOfflineQueue: false, keyPrefix: '', lazyConnect: true }
  const connection = (): GridConnection => {
    const redis = client.isCluster
      ? client.duplicate([], { ...own, redisOptions: { maxRetriesPerRequest: 0 } })
      : client.duplicate({ ...own, maxRetriesPerRequest: 0, retryStrategy: retryMs })
    const addressOf = ({ options }: IoRedis): string => `${options.host}:${options.port}`
    return {
      send(to, [name = '', ...rest]) {
        const server =
          typeof to === 'string' || !client.isCluster
            ? redis
            : redis.nodes('master').find(node => addressOf(node) === to.primary)
        return (
          server?.callBuffer(name as string, ...rest) ?? Promise.reject(new Error('The server is no primary any more'))
        )
      },
      // `nodes` leaves out a primary whose connection has ended.
      primaries: () => (client.isCluster ? [...new Set(redis.slots.map(([primary = '']) => primary))].sort() : ['']),
      open({ ready, lost, failed }) {
        redis.on('error', failed)
        redis.on('ready', ready)
        redis.on('close', lost)
        redis.connect().catch(ignore)
      },
      close: () => redis.disconnect(),
    }
  }
  const feed = async (invalid: OnInvalid, ended: () => void): Promise<InvalidationFeed> => {
    const redis = client.duplicate({ ...own, enableOfflineQueue: true, protocol: 2, retryStrategy: null })
    redis.on('error', ignore)
    await redis.connect()
    const id = String(await redis.callBuffer('CLIENT', 'ID'))
    redis.on('messageBuffer', (_channel: Buffer, keys: Buffer[] | null) => invalid(keys ?? undefined))
    redis.once('end', ended)
    await redis.subscribe(INVALIDATE)
    return { id, close: () => redis.disconnect() }
  }
  return { connection, feed: client.isCluster ? undefined : feed }
}

function nodeRedis(client: NodeRedis): GridClient {
  const isCluster = 'slots' in client
  const isSentinel = 'getMasterNode' in client || 'getSentinelNode' in client
  // The sessions limit the time themselves. The client's own limit costs more than the rest of a command.
  const typed = { typeMapping: { [BLOB_STRING]: Buffer }, timeout: undefined }
  const connection = (): GridConnection => {
    const own = { disableOfflineQueue: true, socket: { ...client.options?.socket, reconnectStrategy: retryMs } }
    const redis = isCluster || isSentinel ? client.duplicate() : client.duplicate({ ...own, keyPrefix: undefined })
    const sendTo = async (primary: string, command: CommandPart[]): Promise<unknown> => {
      const server = await redis.nodeClient(redis.masters.find(({ address }) => address === primary))
      return await server.sendCommand(command, typed)
    }
    return {
      primaries: () => (isCluster ? redis.masters.map(({ address }) => address).sort() : ['']),
      send(to, command) {
        if (isCluster)
          return typeof to === 'string' ? redis.sendCommand(to, false, command, typed) : sendTo(to.primary, command)
        return isSentinel ? redis.sendCommand(false, command, typed) : redis.sendCommand(command, typed)
      },
      open({ ready, lost, failed }) {
        redis.on('error', failed)
        redis.on('ready', ready)
        redis.on('reconnecting', lost)
        redis.connect().then(isCluster || isSentinel ? ready : ignore, failed)
      },
      close: () => redis.destroy(),
    }
  }
  const feed = async (invalid: OnInvalid, ended: () => void): Promise<InvalidationFeed> => {
    const redis = client.duplicate({
      RESP: 2,
      socket: { ...client.options?.socket, reconnectStrategy: false },
      // These need the newer protocol, in which the messages of the feed would be lost.
      maintNotifications: 'disabled',
      clientSideCache: undefined,
      emitInvalidate: false,
    })
    redis.on('error', ignore)
    await redis.connect()
    const id = String(await redis.sendCommand(['CLIENT', 'ID']))
    redis.once('error', ended)
    await redis.subscribe(INVALIDATE, keys => invalid(keys ?? undefined), true)
    return { id, close: () => redis.destroy() }
  }
  return { connection, feed: isCluster || isSentinel ? undefined : feed }
}
