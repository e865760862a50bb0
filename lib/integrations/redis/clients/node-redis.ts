import { Buffer } from 'node:buffer'
import { InvalidOptionError } from '../../../base/errors.js'
import type {
  AddressMap,
  AnyRedisClient,
  ClusterClient,
  CommandPart,
  Endpoint,
  RedisClient,
  SentinelClient,
  ServerAddress,
} from './redis-client.js'
import { addressName, mapped } from './redis-client.js'

interface ServerOptions {
  readonly url?: string | undefined
  readonly commandOptions?: { readonly timeout?: number }
  readonly socket?: Partial<ServerAddress> & {
    readonly signal?: AbortSignal
    readonly socketTimeout?: number | undefined
    readonly [name: string]: unknown
  }
}

interface ClusterSettings {
  readonly rootNodes: readonly ServerOptions[]
  readonly defaults?: ServerOptions
  readonly nodeAddressMap?: AddressMap
}

interface SentinelSettings {
  readonly name: string
  readonly sentinelRootNodes: readonly ServerAddress[]
  readonly sentinelClientOptions?: ServerOptions
  readonly nodeClientOptions?: ServerOptions
  readonly nodeAddressMap?: AddressMap
}

/** What is used of the three kinds of clients of `redis`. */
export interface NodeRedis {
  readonly options?: ServerOptions
  /** From version 6 on. */
  readonly _keyPrefix?: string | Buffer
  on(event: string, listener: (...values: never[]) => void): unknown
  off(event: string, listener: unknown): unknown
  listeners(event: string): unknown[]
  duplicate(overrides?: object): NodeRedis
  connect(): Promise<NodeRedis>
  unref(): void
  sendCommand(command: readonly CommandPart[], options: object): Promise<unknown>
  subscribe(channel: string, listener: (keys: Buffer[] | null) => void, isBuffer: true): Promise<unknown>
  destroy(): unknown
  /** Of a Redis Cluster. */
  nodeClient(node: object): Promise<NodeRedis>
  /** Of Sentinel. */
  _execute<T>(isReadonly: false, run: (primary: NodeRedis) => T): Promise<T>
}

type ClientClass = new (options: object) => NodeRedis

/** The sessions limit the time themselves. The client's own limit costs more than the rest of a command. */
const AS_BUFFERS = { typeMapping: { ['$'.charCodeAt(0)]: Buffer }, timeout: undefined }

/** Replaces the application's settings for queues, caches and the form of replies. */
const OWN = {
  RESP: 2,
  disableOfflineQueue: true,
  commandsQueueMaxLength: undefined,
  pingInterval: undefined,
  keyPrefix: undefined,
  maintNotifications: 'disabled',
  clientSideCache: undefined,
  emitInvalidate: false,
}

/**
 * Lets {@link redisHome} use a Sentinel client of `redis` 5, which does not reveal its options. Later versions do not need it.
 *
 * ```ts
 * redisHome({ client: withSentinelOptions(createSentinel(options), options) })
 * ```
 *
 * @throws {InvalidOptionError} if these are not the options of a Sentinel client
 */
export function withSentinelOptions(
  client: object,
  options: { readonly sentinelRootNodes: readonly object[] },
): AnyRedisClient {
  if (!Array.isArray(options?.sentinelRootNodes)) {
    throw new InvalidOptionError(
      'options.sentinelRootNodes',
      'the list that createSentinel got',
      options?.sentinelRootNodes,
    )
  }
  function duplicate(this: object, overrides?: object): object {
    return new (this.constructor as ClientClass)({ ...options, ...overrides })
  }
  return Object.create(client, { duplicate: { value: duplicate } })
}

/** Opens sockets with the settings of a client of `redis`. @throws {InvalidOptionError} for a version before 5 */
export function fromNodeRedis(client: NodeRedis): RedisClient {
  // Those versions ignore `typeMapping`, so they would turn the bytes of a session into text. `destroy` came with it.
  if ('quit' in client && typeof client.destroy !== 'function') {
    const found = typeof client.connect === 'function' ? 'redis 4' : 'redis 3 or earlier'
    throw new InvalidOptionError('client', "a client of the package 'redis' 5 or later, or of 'ioredis'", found)
  }
  const keyPrefix = String(client._keyPrefix ?? '')
  const timeouts = timeoutsOf(client)
  if ('slots' in client) return { ...clusterOf(client), keyPrefix, timeouts }
  if ('getSentinelNode' in client) return { ...sentinelOf(client), keyPrefix, timeouts }
  return {
    kind: 'single',
    endpoint: endpointOf('', client.options, own => connect(client.duplicate(own))),
    keyPrefix,
    timeouts,
  }
}

function timeoutsOf(client: NodeRedis): RedisClient['timeouts'] {
  const isSingle = !('slots' in client || 'getSentinelNode' in client)
  const settings: (ServerOptions & Partial<ClusterSettings & SentinelSettings>) | undefined = isSingle
    ? client.options
    : settingsOf(client)
  return [settings, settings?.defaults, settings?.nodeClientOptions].flatMap(one => [
    one?.commandOptions?.timeout,
    one?.socket?.socketTimeout,
  ])
}

function clusterOf(client: NodeRedis): ClusterClient {
  const { rootNodes, defaults, nodeAddressMap } = settingsOf<ClusterSettings>(client)
  const at = (name: string, node: ServerOptions): Endpoint =>
    endpointOf(name, merged(defaults, node), own => {
      const target: ServerOptions['socket'] & { client?: NodeRedis } = {
        ...own.socket,
        port: own.socket?.port ?? 6_379,
        address: name,
      }
      const connected = client.duplicate({ ...OWN, defaults: own, nodeAddressMap: undefined }).nodeClient(target)
      // Early versions print each error.
      const [theirs] = target.client?.listeners('error') ?? []
      target.client?.on('error', () => {})
      if (theirs !== undefined) target.client?.off('error', theirs)
      return connected
    })
  return {
    kind: 'cluster',
    seeds: rootNodes.map((node, index) => at(`root node ${index + 1}`, node)),
    server: address => at(addressName(address), { socket: { ...mapped(address, nodeAddressMap) } }),
  }
}

function sentinelOf(client: NodeRedis): SentinelClient {
  const settings = settingsOf<SentinelSettings>(client)
  let Client: ClientClass | undefined
  const at = (address: ServerAddress, options: ServerOptions | undefined): Endpoint =>
    endpointOf(
      addressName(address),
      merged(options, { socket: { ...mapped(address, settings.nodeAddressMap) } }),
      async (own, signal) => {
        Client ??= await clientClassOf(client, { ...settings, sentinelRootNodes: [address] }, signal)
        return await connect(new Client(own))
      },
    )
  const sentinel = (address: ServerAddress): Endpoint => at(address, settings.sentinelClientOptions)
  return {
    kind: 'sentinel',
    name: settings.name,
    seeds: settings.sentinelRootNodes.map(sentinel),
    sentinel,
    server: address => at(address, settings.nodeClientOptions),
  }
}

/** These clients keep their options private. But `duplicate` passes them to the constructor, which is replaced here. */
function settingsOf<T>(client: NodeRedis): T {
  return Object.create(Object.create(client, { constructor: { value: Object } })).duplicate()
}

/** Finds the class for single servers by connecting once. An import could find another copy of the package, or none in a bundle. */
async function clientClassOf(client: NodeRedis, settings: SentinelSettings, signal: AbortSignal): Promise<ClientClass> {
  const sentinel = client.duplicate({
    ...settings,
    ...OWN,
    sentinelClientOptions: ownOptions(settings.sentinelClientOptions, signal),
    nodeClientOptions: ownOptions(settings.nodeClientOptions, signal),
    maxCommandRediscovers: 0,
    masterPoolSize: 1,
    replicaPoolSize: 0,
    scanInterval: 0,
  })
  let cause: unknown
  sentinel.on('error', (error: unknown) => {
    cause = error
  })
  try {
    await sentinel.connect()
    return await sentinel._execute(false, primary => primary.constructor as ClientClass)
  } catch (error) {
    throw cause ?? error
  } finally {
    await destroy(sentinel)
  }
}

function endpointOf(
  name: string,
  options: ServerOptions | undefined,
  connected: (own: ServerOptions, signal: AbortSignal) => Promise<NodeRedis>,
): Endpoint {
  const open: Endpoint['open'] = async (signal, lost) => {
    const redis = await connected(ownOptions(options, signal), signal).catch(error => {
      // The application's client may use the newer protocol, in which a password that Redis does not need is no error.
      if (!/without any password configured/.test(String(error))) throw error
      const none = {
        url: options?.url?.replace(/\/\/[^/]*@/, '//'),
        password: undefined,
        credentialsProvider: undefined,
      }
      return connected(ownOptions({ ...options, ...none }, signal), signal)
    })
    if (signal.aborted) void destroy(redis)
    signal.addEventListener('abort', () => void destroy(redis))
    redis.on('error', lost)
    redis.unref()
    return {
      host: redis.options?.socket?.host ?? 'localhost',
      send: command => redis.sendCommand(command, AS_BUFFERS),
      subscribe: (channel, listener) => redis.subscribe(channel, listener, true),
    }
  }
  return { name, open }
}

/** `destroy` does not reach a socket that is still opening, but the signal does. */
function ownOptions(options: ServerOptions | undefined, signal: AbortSignal): ServerOptions {
  return merged(options, { ...OWN, socket: { reconnectStrategy: false, socketTimeout: undefined, signal } })
}

function merged(first: ServerOptions | undefined, second: ServerOptions): ServerOptions {
  return { ...first, ...second, socket: { ...first?.socket, ...second.socket } }
}

async function connect(redis: NodeRedis): Promise<NodeRedis> {
  redis.on('error', () => {})
  try {
    await redis.connect()
    return redis
  } catch (error) {
    await destroy(redis)
    throw error
  }
}

async function destroy(redis: NodeRedis): Promise<void> {
  try {
    await redis.destroy()
  } catch {
    // Version 5 throws if the client is closed already.
  }
}
