/** Everything that applications import from `tribeline/nestjs-throttler`. */

import { checkNames } from '../../base/options.js'
import { CountUnavailableError } from '../../state/counters.js'
import { type LimiterStoreOptions, STORE_OPTIONS, StoreCounters } from './store-counters.js'

export type { LimiterStoreOptions }

/** The hits of a client. Times are in seconds. */
export interface ThrottlerHits {
  totalHits: number
  timeToExpire: number
  isBlocked: boolean
  timeToBlockExpire: number
}

/** The `storage` for `ThrottlerModule` of NestJS. Its default `prefix` is `throttler`. */
export class ThrottlerStorageTribeline {
  readonly #counters: StoreCounters

  /** @throws {InvalidOptionError} if an option is unknown or has a wrong value */
  constructor(options: LimiterStoreOptions) {
    checkNames(options, STORE_OPTIONS)
    this.#counters = new StoreCounters(options, 'throttler')
    this.#counters.describeLimiter('', Number.NaN)
  }

  /** Counts a hit. The first one above `limit` blocks the key for `blockMs`, or with 0 until its window ends. */
  async increment(key: string, ttlMs: number, limit: number, blockMs: number, name: string): Promise<ThrottlerHits> {
    try {
      const step = { kind: 'add', ms: Number(ttlMs), block: { limit, ms: Number(blockMs ?? 0) } } as const
      const [totalHits, , leftMs, blockLeftMs] = await this.#counters.step(`${key}:${name}`, 1, step)
      return {
        totalHits,
        timeToExpire: Math.ceil(leftMs / 1_000),
        isBlocked: blockLeftMs > 0,
        timeToBlockExpire: Math.ceil(blockLeftMs / 1_000),
      }
    } catch (error) {
      if (!(error instanceof CountUnavailableError)) throw error
      // Without these properties of the package http-errors, NestJS would respond with 500.
      throw Object.assign(error, { statusCode: error.status, expose: false })
    }
  }
}
