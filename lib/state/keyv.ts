/** Everything that applications import from `tribeline/keyv`. */

import { EventEmitter } from 'node:events'
import { mapLimited } from '../base/collections/map-limited.js'
import { InvalidOptionError } from '../base/errors.js'
import { checkNames, resolve } from '../base/options.js'
import { ACK_RULES, type AckOptions, type MapOptions, type ReplicatedMap, TTL_MS_MAX } from './replicated-map.js'

/** Options of {@link KeyvTribeline}. By default a write waits for all members that have the map, for a second at most. */
export interface KeyvTribelineOptions extends MapOptions, AckOptions {
  /** The result of `createCluster`. */
  readonly cluster: { map<V>(name: string, options?: MapOptions): ReplicatedMap<V> }
  /** The name of the map. Default `keyv`. */
  readonly name?: string
}

/** A store for Keyv 5 in a replicated map: `new Keyv({ store: new KeyvTribeline({ cluster }) })`. Make one for each Keyv. */
export class KeyvTribeline extends EventEmitter {
  /** Keyv offers `iterator` only for dialects that it knows. */
  opts: Record<string, unknown> = { dialect: 'redis', url: '' }
  /** Keyv sets it. */
  namespace?: string | undefined
  readonly #open: () => ReplicatedMap<unknown>
  readonly #ack: AckOptions

  /** @throws {InvalidOptionError} if an option is unknown or has a wrong value */
  constructor(options: KeyvTribelineOptions) {
    super()
    checkNames(options, ['cluster', 'name', 'maxSize', ...Object.keys(ACK_RULES)])
    const { cluster, name = 'keyv', maxSize, ...ack } = options
    if (typeof cluster?.map !== 'function') throw new InvalidOptionError('cluster', 'a cluster', cluster)
    this.#ack = resolve(ACK_RULES, { ...ack, copies: ack.copies ?? 'all' })
    // It throws when the cluster has left, so that an old copy is not read.
    this.#open = () => cluster.map(name, { maxSize })
    this.#open()
  }

  async get<V>(key: string): Promise<V | undefined> {
    return (await this.#map()).get(this.#prefix + key) as V | undefined
  }

  async has(key: string): Promise<boolean> {
    return (await this.#map()).has(this.#prefix + key)
  }

  async set(key: string, value: unknown, ttl?: number): Promise<void> {
    // A time such as `expiresAt - Date.now()` can be over already. To refuse it would keep the old value.
    if (ttl !== undefined && ttl < 0) return void (await this.delete(key))
    const ttlMs = !ttl || ttl > TTL_MS_MAX ? undefined : ttl
    await (await this.#map()).setAcked(this.#prefix + key, value, { ...this.#ack, ttlMs })
  }

  async delete(key: string): Promise<boolean> {
    const map = await this.#map()
    const wasHere = map.has(this.#prefix + key)
    await map.deleteAcked(this.#prefix + key, this.#ack)
    return wasHere
  }

  async deleteMany(keys: string[]): Promise<boolean> {
    return (await mapLimited(keys, key => this.delete(key))).includes(true)
  }

  /** Only the keys of its own namespace. */
  async clear(): Promise<void> {
    await this.deleteMany(await this.#keys())
  }

  async *iterator<V>(): AsyncGenerator<[string, Awaited<V>], void> {
    for (const key of await this.#keys()) {
      const value = await this.get<V>(key)
      if (value !== undefined) yield [key, value]
    }
  }

  /** Other stores may use the same map, so it stays open until the cluster leaves. */
  async disconnect(): Promise<void> {}

  get #prefix(): string {
    return JSON.stringify(this.namespace ?? '')
  }

  async #map(): Promise<ReplicatedMap<unknown>> {
    const map = this.#open()
    await map.ready
    return map
  }

  async #keys(): Promise<string[]> {
    const prefix = this.#prefix
    return [...(await this.#map()).keys()].filter(key => key.startsWith(prefix)).map(key => key.slice(prefix.length))
  }
}
