/** Everything that applications import from `tribeline/rate-limit`. */

import type { Lazy } from '../base/collections/lazy.js'
import { accepted, checkNames } from '../base/options.js'
import type { Count, CountersOptions, CountOptions } from './counters.js'
import { OF_LIMITER } from './counting/exact-hits.js'
import { WINDOW } from './counting/windows.js'
import type { CountersHost } from './store-counters.js'
import { STORE_OPTIONS, StoreCounters, shortened } from './store-counters.js'

/** Options of {@link RateLimitStore}. */
export interface RateLimitStoreOptions extends CountersOptions {
  /** The cluster, the promise that `createCluster` returns, or the result of `sharedCluster`. Calls wait for its start. */
  readonly cluster: Lazy<CountersHost>
  /** The name of the counters. Give each limiter its own. Default `rl:`. */
  readonly prefix?: string
  /** Whether one member counts each key, so that no burst passes the limit. Use it for passwords. Default false. */
  readonly exact?: boolean
  /** With `first-hit`, a client's window begins at its first hit, as with Redis. Default `aligned`: on the group's clock. */
  readonly window?: 'aligned' | 'first-hit' | undefined
}

/** The hits of a client in the present window. */
export interface RateLimitHits {
  totalHits: number
  resetTime: Date
}

/**
 * A store for express-rate-limit.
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
  readonly #counters: StoreCounters
  #options: CountOptions & { readonly exact: boolean; readonly [OF_LIMITER]: true }

  /** @throws {InvalidOptionError} if an option is unknown or has a wrong value */
  constructor(options: RateLimitStoreOptions) {
    checkNames(options, STORE_OPTIONS)
    const { prefix = 'rl:', exact = false, window } = options
    this.prefix = prefix
    this.#counters = new StoreCounters(options, prefix)
    this.#options = { windowMs: 60_000, exact, window, [OF_LIMITER]: true }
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
      const counters = await this.#counters.ready()
      // The hit may belong to a window that is over. The counters check that, so that no later hit overtakes the refund.
      await counters.add(shortened(key), -1, this.#options)
    } catch {
      // The next `increment` reports the cause, if it lasts.
    }
  }

  async get(key: string): Promise<RateLimitHits | undefined> {
    const count = await this.#add(key, 0)
    return count.count > 0 ? hitsOf(count) : undefined
  }

  async resetKey(key: string): Promise<void> {
    await (await this.#counters.ready()).reset(shortened(key))
  }

  async resetAll(): Promise<void> {
    await (await this.#counters.ready()).clear()
  }

  async #add(key: string, by: number): Promise<Count> {
    const counters = await this.#counters.ready()
    return await this.#counters.hold(by, counters.add(shortened(key), by, this.#options))
  }
}

/** Two members can decrement the same hit, but a hit that is counted now is at least one. */
function hitsOf({ count, resetAt }: Count): RateLimitHits {
  return { totalHits: Math.max(1, count), resetTime: resetAt }
}
