/** Everything that applications import from `tribeline/rate-limit`. */

import { createHash } from 'node:crypto'
import type { Lazy } from '../base/collections/lazy.js'
import { EagerStart } from '../base/eager-start.js'
import { InvalidOptionError } from '../base/errors.js'
import { accepted, checkNames, flag, resolve } from '../base/options.js'
import { type Count, type Counters, type CountersOptions, WINDOW } from './counters.js'
import { COUNTERS_RULES, NAME_RULE } from './option-rules.js'

/** A longer key is replaced by its hash, because clients often choose it. */
const KEY_LENGTH_MAX = 128

/** Options of {@link RateLimitStore}. */
export interface RateLimitStoreOptions extends CountersOptions {
  /** The result of `createCluster`. */
  readonly cluster: { counters(name: string, options?: CountersOptions): Counters }
  /** The name of the counters. Give each limiter its own. Default `rl:`. */
  readonly prefix?: string
  /** Whether one member counts each key, so that no burst passes the limit. Use it for passwords. Default false. */
  readonly exact?: boolean
}

type Host = RateLimitStoreOptions['cluster']

/** {@link RateLimitStoreOptions}, with a cluster that may still be starting. */
export interface LazyRateLimitOptions extends Omit<RateLimitStoreOptions, 'cluster'> {
  /** The cluster, the promise that `createCluster` returns, or the result of `sharedCluster`. Calls wait for its start. */
  readonly cluster: Lazy<RateLimitStoreOptions['cluster']>
}

/** The hits of a client in the present window. */
export interface RateLimitHits {
  totalHits: number
  resetTime: Date
}

/**
 * A store for express-rate-limit. Windows are aligned to the group's clock, and do not begin at a client's first hit.
 *
 * @example
 * ```ts
 * import { rateLimit } from 'express-rate-limit'
 * import { RateLimitStore } from 'tribeline/rate-limit'
 *
 * const limiter = rateLimit({ windowMs: 60_000, limit: 100, store: new RateLimitStore({ cluster }) })
 * ```
 */
export class RateLimitStore {
  readonly prefix: string
  readonly localKeys: boolean = false
  readonly #start: EagerStart<Counters, Host>
  #options: { readonly windowMs: number; readonly exact: boolean }

  /** @throws {InvalidOptionError} if an option is unknown or has a wrong value */
  constructor(options: LazyRateLimitOptions) {
    checkNames(options, ['cluster', 'prefix', 'exact', 'flushMs', 'maxSize'])
    const { cluster, prefix = 'rl:', exact = false, ...rest } = options
    accepted(NAME_RULE, prefix, 'prefix')
    resolve(COUNTERS_RULES, rest)
    accepted(flag(false), exact, 'exact')
    this.prefix = prefix
    const open = (host: Host): Counters => {
      if (typeof host?.counters !== 'function') throw new InvalidOptionError('cluster', 'a cluster', host)
      return host.counters(prefix, rest)
    }
    this.#start = new EagerStart(cluster, open, 'Calls of the store for rate limits fail')
    this.#options = { windowMs: 60_000, exact }
  }

  /** @throws {InvalidOptionError} if the window is not 1 ms to 366 days. Requests fail then, because the limiter may only log this */
  init({ windowMs }: { readonly windowMs: number }): void {
    this.#options = { ...this.#options, windowMs: Math.ceil(windowMs) }
    accepted(WINDOW, this.#options.windowMs, 'windowMs')
  }

  async increment(key: string): Promise<RateLimitHits> {
    return hitsOf(await this.#add(key, 1))
  }

  /** Never rejects, because express-rate-limit 7 calls it after the response and catches nothing. The hit may then stay counted. */
  async decrement(key: string): Promise<void> {
    try {
      // The hit may belong to a window that is over.
      if ((await this.#add(key, 0)).count > 0) await this.#add(key, -1)
    } catch {
      // The next `increment` reports the cause, if it lasts.
    }
  }

  async get(key: string): Promise<RateLimitHits | undefined> {
    const count = await this.#add(key, 0)
    return count.count > 0 ? hitsOf(count) : undefined
  }

  async resetKey(key: string): Promise<void> {
    await (await this.#counters()).reset(shortened(key))
  }

  async resetAll(): Promise<void> {
    await (await this.#counters()).clear()
  }

  async #add(key: string, by: number): Promise<Count> {
    return await (await this.#counters()).add(shortened(key), by, this.#options)
  }

  async #counters(): Promise<Counters> {
    const counters = this.#start.now ?? (await this.#start.get())
    await counters.ready
    return counters
  }
}

/** Two members can decrement the same hit, but a hit that is counted now is at least one. */
function hitsOf({ count, resetAt }: Count): RateLimitHits {
  return { totalHits: Math.max(1, count), resetTime: resetAt }
}

/** A `keyGenerator` in JavaScript can also return a number, or nothing. */
function shortened(key: unknown): string {
  const text = String(key)
  return text.length > KEY_LENGTH_MAX ? createHash('sha256').update(text).digest('base64') : text
}
