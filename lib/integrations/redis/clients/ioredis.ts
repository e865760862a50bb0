import type { Buffer } from 'node:buffer'
import type {
  AddressMap,
  ClusterClient,
  CommandPart,
  Endpoint,
  RedisClient,
  SentinelClient,
  ServerAddress,
} from './redis-client.js'
import { addressName, mapped } from './redis-client.js'

interface Timeouts {
  readonly commandTimeout?: number
  readonly socketTimeout?: number
}

interface IoRedisOptions extends ServerAddress, Timeouts {
  readonly keyPrefix?: string
  readonly natMap?: AddressMap
  readonly redisOptions?: Timeouts
  readonly tls?: object
  readonly name: string
  readonly sentinels?: readonly Partial<ServerAddress>[] | null
  readonly sentinelUsername?: string
  readonly sentinelPassword?: string
  readonly sentinelTLS?: object
  readonly enableTLSForSentinelMode?: boolean
  readonly updateSentinels?: boolean
}

/** What is used of the classes `Redis` and `Cluster` of `ioredis`. */
export interface IoRedis {
  readonly isCluster: boolean
  readonly options: IoRedisOptions
  readonly stream: { readonly writable: boolean; unref(): void }
  readonly startupNodes: readonly unknown[]
  on(event: string, listener: (...values: never[]) => void): unknown
  duplicate(first: object, second?: object): IoRedis
  callBuffer(...command: readonly CommandPart[]): Promise<unknown>
  connect(): Promise<unknown>
  subscribe(channel: string): Promise<unknown>
  disconnect(): void
}

const SENTINEL_PORT = 26_379

/** Replaces the application's settings for queues, retries, time limits and the form of replies. */
const OWN = {
  lazyConnect: true,
  enableOfflineQueue: false,
  enableReadyCheck: false,
  // With it, `callBuffer` leaves out the name of the command.
  enableAutoPipelining: false,
  retryStrategy: null,
  reconnectOnError: null,
  commandTimeout: undefined,
  socketTimeout: undefined,
  disconnectTimeout: 0,
  keyPrefix: '',
  protocol: 2,
  replyMapping: 'legacy',
  stringNumbers: false,
  himportFieldsets: undefined,
}

/** Opens sockets with the settings of a client of `ioredis`. */
export function fromIoRedis(client: IoRedis): RedisClient {
  const keyPrefix = String(client.options.keyPrefix ?? '')
  const timeouts = [client.options, client.options.redisOptions].flatMap(one => [
    one?.commandTimeout,
    one?.socketTimeout,
  ])
  if (client.isCluster) return { ...clusterOf(client), keyPrefix, timeouts }
  if (client.options.sentinels) return { ...sentinelOf(client), keyPrefix, timeouts }
  return { kind: 'single', endpoint: endpointOf('', () => client.duplicate(OWN)), keyPrefix, timeouts }
}

function sentinelOf(client: IoRedis): SentinelClient {
  const { options } = client
  const at = (address: ServerAddress, more: object): Endpoint =>
    endpointOf(addressName(address), () => client.duplicate({ ...OWN, sentinels: null, ...address, ...more }))
  const login = {
    username: options.sentinelUsername,
    password: options.sentinelPassword,
    tls: options.sentinelTLS,
    db: 0,
  }
  return {
    kind: 'sentinel',
    name: options.name,
    seeds: (options.sentinels ?? []).map(seed =>
      at({ ...seed, host: seed.host ?? 'localhost', port: seed.port || SENTINEL_PORT }, login),
    ),
    sentinel: options.updateSentinels === false ? undefined : address => at(mapped(address, options.natMap), login),
    server: address =>
      at(mapped(address, options.natMap), { tls: options.enableTLSForSentinelMode ? options.tls : undefined }),
  }
}

function clusterOf(client: IoRedis): ClusterClient {
  /** A startup node can have settings of its own, such as a password. */
  const startupNodes: IoRedis[] = []
  return {
    kind: 'cluster',
    seeds: client.startupNodes.map((seed, index) =>
      endpointOf(`startup node ${index + 1}`, async () => {
        const node = await resolved(client, seed)
        startupNodes[index] = node
        return node.duplicate(OWN)
      }),
    ),
    server: announced =>
      endpointOf(addressName(announced), () => {
        const address = mapped(announced, client.options.natMap)
        const known = startupNodes.filter(Boolean)
        const same = known.find(({ options }) => addressName(options) === addressName(address))
        if (same !== undefined) return same.duplicate(OWN)
        // A server is only known after a startup node has named it.
        const other = known[0] as IoRedis
        const unset = Object.fromEntries(Object.keys(other.options).map(name => [name, undefined]))
        return other.duplicate({ ...unset, ...client.options.redisOptions, ...address, ...OWN })
      }),
  }
}

/** Lets `ioredis` parse a startup node and look up its name. The client that it makes for the node is not connected. */
function resolved(client: IoRedis, seed: unknown): Promise<IoRedis> {
  return new Promise((resolve, reject) => {
    const cluster = client.duplicate([seed], {
      lazyConnect: true,
      clusterRetryStrategy: null,
      shardedSubscribers: false,
      redisOptions: { ...client.options.redisOptions, lazyConnect: true },
    })
    cluster.on('error', reject)
    cluster.on('+node', (node: IoRedis) => {
      resolve(node)
      cluster.disconnect()
    })
    cluster.connect().catch(reject)
  })
}

function endpointOf(name: string, make: () => IoRedis | Promise<IoRedis>): Endpoint {
  const open: Endpoint['open'] = async (signal, lost) => {
    const redis = await make()
    signal.throwIfAborted()
    signal.addEventListener('abort', () => redis.disconnect())
    redis.on('error', lost)
    const closed = (): void => lost(new Error('the connection was closed'))
    redis.on('end', closed)
    await redis.connect()
    redis.stream.unref()
    return {
      host: redis.options.host,
      send([name, ...args]) {
        // `ioredis` refuses commands a moment before it reports the end. They are repeated only if the socket is known to be lost.
        if (!redis.stream.writable) closed()
        // Early versions recognize a command only in lower case.
        return redis.callBuffer(String(name).toLowerCase(), ...args)
      },
      subscribe(channel, listener) {
        redis.on('messageBuffer', (_channel: Buffer, keys: Buffer[] | null) => listener(keys))
        return redis.subscribe(channel)
      },
    }
  }
  return { name, open }
}
