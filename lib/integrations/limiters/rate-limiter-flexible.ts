/** Everything that applications import from `tribeline/rate-limiter-flexible`. */

import { type IRateLimiterStoreOptions, RateLimiterRes, type RateLimiterStoreAbstract } from 'rate-limiter-flexible'
// @ts-expect-error The package declares this class in its index, but exports it only here.
import untypedStore from 'rate-limiter-flexible/lib/RateLimiterStoreAbstract.js'
import { InvalidOptionError } from '../../base/errors.js'
import { checkNames } from '../../base/options.js'
import type { WindowState } from '../../state/counting/windows.js'
import { type LimiterStoreOptions, STORE_OPTIONS, StoreCounters } from './store-counters.js'

const Store: typeof RateLimiterStoreAbstract = untypedStore
/** The options that the base class handles. */
const INHERITED = [
  'points',
  'duration',
  'keyPrefix',
  'blockDuration',
  'blockOnConsumed',
  'execEvenly',
  'execEvenlyMinDelayMs',
  'inMemoryBlockOnConsumed',
  'inMemoryBlockDuration',
  'insuranceLimiter',
]

/** The options of rate-limiter-flexible, with `cluster` in place of a database. */
export interface RateLimiterTribelineOptions
  extends LimiterStoreOptions,
    Omit<IRateLimiterStoreOptions, 'storeClient' | 'storeType' | 'dbName' | 'tableName' | 'tableCreated'> {}

/**
 * Replaces `RateLimiterRedis` of rate-limiter-flexible. Its default `prefix` is `rlflx`.
 *
 * @example
 * ```ts
 * import { RateLimiterTribeline } from 'tribeline/rate-limiter-flexible'
 *
 * const limiter = new RateLimiterTribeline({ cluster, points: 5, duration: 60, blockDuration: 900 })
 * await limiter.consume('ann')
 * ```
 */
export class RateLimiterTribeline extends Store {
  readonly #counters: StoreCounters

  /** @throws {InvalidOptionError} if an option is unknown, belongs to a database or has a wrong value */
  constructor(options: RateLimiterTribelineOptions) {
    checkNames(options, [...STORE_OPTIONS, ...INHERITED])
    super({ ...options, storeClient: undefined })
    if (!Number.isInteger(this.points)) throw new InvalidOptionError('points', 'a whole number', this.points)
    if (!(this.blockDuration >= 0))
      throw new InvalidOptionError('blockDuration', 'a number of seconds that is not negative', this.blockDuration)
    this.#counters = new StoreCounters(options, 'rlflx')
    this.#counters.describeLimiter(this.keyPrefix, this.points)
  }

  /**
   * The base class blocks a key only at the one hit that crosses the limit. Approximate counts can step over that hit, so any hit
   * above the limit counts as the crossing one until the key is blocked.
   * @internal
   */
  _afterConsume(
    resolve: unknown,
    reject: unknown,
    key: string,
    added: number,
    state: WindowState,
    options: unknown,
  ): void {
    const [count, , , blockLeftMs] = state
    const hasMissedBlock = !this.#counters.isExact && this.blockDuration > 0 && blockLeftMs === 0
    const crossing = hasMissedBlock ? Math.max(added, count - this.points) : added
    untypedStore.prototype._afterConsume.call(this, resolve, reject, key, crossing, state, options)
  }

  /** @internal */
  _upsert(key: string, points: number | string, ms: number, overwrites = false): Promise<WindowState> {
    return this.#counters.step(key, Number(points), { kind: overwrites ? 'set' : 'add', ms: ms > 0 ? ms : Infinity })
  }

  /** @internal */
  async _get(key: string): Promise<WindowState | null> {
    const state = await this.#counters.step(key, 0, { kind: 'get' })
    const [, , leftMs] = state
    return leftMs > 0 ? state : null
  }

  /** @internal */
  async _delete(key: string): Promise<boolean> {
    const [, , leftMs] = await this.#counters.step(key, 0, { kind: 'delete' })
    return leftMs > 0
  }

  /** @internal */
  _getRateLimiterRes(_key: string, added: number, [count, , leftMs]: WindowState): RateLimiterRes {
    return new RateLimiterRes(
      Math.max(0, this.points - count),
      leftMs === Infinity ? -1 : leftMs,
      count,
      count === added,
    )
  }
}
