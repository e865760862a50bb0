import type { Buffer } from 'node:buffer'
import type { Endpoint as Address } from '../../../base/runtime/runtime.js'

/** A client of the package `redis` or `ioredis`, connected or not. The sessions get connections of their own, made from it. */
export interface AnyRedisClient {
  duplicate(...overrides: never[]): object
}

/** A part of a command. */
export type CommandPart = string | Buffer

/** Where a server listens. */
export type ServerAddress = Address

/**
 * One socket to one server. It never reconnects and never repeats a command, so `WAIT` counts the writes that were sent before. Like
 * all connections of a member, it does not keep the process alive.
 */
export interface ClientSocket {
  readonly host: string
  /** Strings in the reply are Buffers. */
  send(command: readonly CommandPart[]): Promise<unknown>
  subscribe(channel: string, listener: (keys: readonly Buffer[] | null) => void): Promise<unknown>
}

/** A server, with the application's settings for it. */
export interface Endpoint {
  /** Equal for the same server. */
  readonly name: string
  /** `signal` closes the socket, also while it opens. `lost` is called if the socket fails. */
  open(signal: AbortSignal, lost: (error: unknown) => void): Promise<ClientSocket>
}

interface SingleClient {
  readonly kind: 'single'
  readonly endpoint: Endpoint
}

/** A client that asks Sentinels for the primary. */
export interface SentinelClient {
  readonly kind: 'sentinel'
  /** The name under which the Sentinels monitor the primary. */
  readonly name: string
  readonly seeds: readonly Endpoint[]
  /** Undefined: the application does not want further Sentinels to be used. */
  readonly sentinel: ((address: ServerAddress) => Endpoint) | undefined
  server(address: ServerAddress): Endpoint
}

/** A client for a Redis Cluster. */
export interface ClusterClient {
  readonly kind: 'cluster'
  readonly seeds: readonly Endpoint[]
  server(address: ServerAddress): Endpoint
}

/** The settings of the application's client, in the same form for both packages. */
export type RedisClient = (SingleClient | SentinelClient | ClusterClient) & {
  readonly keyPrefix: string
  /** Its limits on the time for a response, in milliseconds. */
  readonly timeouts: readonly (number | undefined)[]
}

/** `natMap` of `ioredis`, or `nodeAddressMap` of `redis`. */
export type AddressMap = Readonly<Record<string, ServerAddress>> | ((name: string) => ServerAddress | null | undefined)

/** An address as a string. */
export function addressName({ host, port }: ServerAddress): string {
  return `${host}:${port}`
}

/** The address under which this process reaches a server that has announced `address`. */
export function mapped(address: ServerAddress, map: AddressMap | undefined): ServerAddress {
  const name = addressName(address)
  return (typeof map === 'function' ? map(name) : map?.[name]) ?? address
}
