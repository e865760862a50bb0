/** Everything that applications import from `tribeline/keyv`. */

import { EventEmitter } from 'node:events'
import type { Lazy } from '../base/collections/lazy.js'
import { mapLimited } from '../base/collections/map-limited.js'
import { EagerStart } from '../base/eager-start.js'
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

type Host = KeyvTribelineOptions['cluster']

/** {@link KeyvTribelineOptions}, with a cluster that may still be starting. */
export interface LazyKeyvOptions extends Omit<KeyvTribelineOptions, 'cluster'> {
  /** The cluster, the promise that `createCluster` returns, or the result of `sharedCluster`. Calls wait for its start. */
  readonly cluster: Lazy<KeyvTribelineOptions['cluster']>
}

/** A store for Keyv 5 in a replicated map: `new Keyv({ store: new KeyvTribeline({ cluster }) })`. Make one for each Keyv. */
export class KeyvTribeline extends EventEmitter {
  /** Keyv offers `iterator` only for dialects that it knows. */
  opts: Record<string, unknown> = { dialect: 'redis', url: '' }
  /** Keyv sets it. */
  namespace?: string | undefined
  readonly #start: EagerStart<() => ReplicatedMap<unknown>, Host>
  readonly #ack: AckOptions

  /** @throws {InvalidOptionError} if an option is unknown or has a wrong value */
  constructor(options: LazyKeyvOptions) {
    super()
    checkNames(options, ['cluster', 'name', 'maxSize', ...Object.keys(ACK_RULES)])
    const { cluster, name = 'keyv', maxSize, ...ack } = options
    this.#ack = resolve(ACK_RULES, { ...ack, copies: ack.copies ?? 'all' })
    const opener = (host: Host): (() => ReplicatedMap<unknown>) => {
      if (typeof host?.map !== 'function') throw new InvalidOptionError('cluster', 'a cluster', host)
      // It throws when the cluster has left, so that an old copy is not read.
      const open = (): ReplicatedMap<unknown> => host.map(name, { maxSize })
      open()
      return open
    }
    this.#start = new EagerStart(cluster, opener, 'Calls of the store for Keyv fail')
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
    // Calls before and after the start take the same steps, so that none overtakes another.
    const map = (await this.#start.get())()
    await map.ready
    return map
  }

  async #keys(): Promise<string[]> {
    const prefix = this.#prefix
    return [...(await this.#map()).keys()].filter(key => key.startsWith(prefix)).map(key => key.slice(prefix.length))
  }
}
