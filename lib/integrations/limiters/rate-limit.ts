/** Everything that applications import from `tribeline/rate-limit`. */

import { accepted, checkNames } from '../../base/options.js'
import type { Count, CountOptions } from '../../state/counters.js'
import { OF_LIMITER } from '../../state/counting/exact-hits.js'
import { WINDOW } from '../../state/counting/windows.js'
import { LIMITER_NUMBERS, shortened } from '../../state/named-keys.js'
import { type LimiterStoreOptions, STORE_OPTIONS, StoreCounters } from './store-counters.js'

const DEFAULT_NAME = 'rl:'

/** Options of {@link RateLimitStore}. */
export interface RateLimitStoreOptions extends LimiterStoreOptions {
  /** The name of the counters. Default `rl:`, where each key begins with its limiter's `windowMs` and `limit`. */
  readonly prefix?: string | undefined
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
  readonly localKeys: boolean = false
  readonly #counters: StoreCounters
  readonly #name: string | undefined
  /** Keeps limiters without a name apart. */
  #keyPrefix = ''
  /** What the keys begin with that a reset affects. A script may name only the window, or not call `init` at all. */
  #resetPrefix = ''
  #options: CountOptions & { readonly exact: boolean; readonly [OF_LIMITER]: true }

  /** @throws {InvalidOptionError} if an option is unknown or has a wrong value */
  constructor(options: RateLimitStoreOptions) {
    checkNames(options, STORE_OPTIONS)
    this.#name = options.prefix
    this.#counters = new StoreCounters(options, DEFAULT_NAME)
    const { isExact: exact, window } = this.#counters
    this.#options = { windowMs: 60_000, exact, window, [OF_LIMITER]: true }
  }

  /** The limiter uses it to notice a request that is counted twice. */
  get prefix(): string {
    return this.#name ?? DEFAULT_NAME + this.#keyPrefix
  }

  /** @throws {InvalidOptionError} if the window is not 1 ms to 366 days. Requests fail then, because the limiter may only log this */
  init(limiter: { readonly windowMs: number; readonly limit?: unknown }): void {
    // A limit can be a function, or text from the environment.
    const [windowMs, limit] = [Math.ceil(limiter.windowMs), Number(limiter.limit)]
    if (this.#name === undefined) {
      this.#keyPrefix = `${windowMs}/${Number.isNaN(limit) ? 'varying' : limit}:`
      this.#resetPrefix = limiter.limit === undefined ? `${windowMs}/` : this.#keyPrefix
    }
    this.#counters.describeLimiter(this.#keyPrefix.slice(0, -1), limit)
    this.#options = { ...this.#options, windowMs }
    accepted(WINDOW, windowMs, 'windowMs')
  }

  async increment(key: string): Promise<RateLimitHits> {
    return hitsOf(await this.#add(key, 1))
  }

  /** Never rejects, because express-rate-limit 7 calls it after the response and catches nothing. The hit may then stay counted. */
  async decrement(key: string): Promise<void> {
    try {
      const counters = await this.#counters.ready()
      // The hit may belong to a window that is over. The counters check that, so that no later hit overtakes the refund.
      await counters.add(this.#keyOf(key), -1, this.#options)
    } catch {
      // The next `increment` reports the cause, if it lasts.
    }
  }

  async get(key: string): Promise<RateLimitHits | undefined> {
    const count = await this.#add(key, 0)
    return count.count > 0 ? hitsOf(count) : undefined
  }

  async resetKey(key: string): Promise<void> {
    const counters = await this.#counters.ready()
    const name = shortened(key)
    const isOneLimiter = this.#name !== undefined || this.#resetPrefix.endsWith(':')
    const others = Array.from(isOneLimiter ? [] : counters.entries(), ([stored]) => stored).filter(
      stored => stored.startsWith(this.#resetPrefix) && stored.replace(LIMITER_NUMBERS, '') === name,
    )
    await Promise.all(Array.from(new Set([this.#keyOf(key), ...others]), stored => counters.reset(stored)))
  }

  async resetAll(): Promise<void> {
    await (await this.#counters.ready()).resetAll(this.#resetPrefix)
  }

  #keyOf(key: string): string {
    return this.#keyPrefix + shortened(key)
  }

  async #add(key: string, by: number): Promise<Count> {
    const counters = await this.#counters.ready()
    return await this.#counters.hold(by, counters.add(this.#keyOf(key), by, this.#options))
  }
}

/** Two members can decrement the same hit, but a hit that is counted now is at least one. */
function hitsOf({ count, resetAt }: Count): RateLimitHits {
  return { totalHits: Math.max(1, count), resetTime: resetAt }
}
