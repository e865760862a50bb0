import type { Lazy } from '../../base/collections/lazy.js'
import { EagerStart } from '../../base/eager-start.js'
import { InvalidOptionError } from '../../base/errors.js'
import type { RequestQueue } from '../../base/load/request-queue.js'
import { accepted, flag, resolve } from '../../base/options.js'
import type { Counters, CountersOptions } from '../../state/counters.js'
import type { WindowState, WindowStep } from '../../state/counting/windows.js'
import { shortened } from '../../state/named-keys.js'
import { COUNTERS_RULES, NAME_RULE, WINDOW_KIND } from '../../state/option-rules.js'

/** The part of a cluster that the stores for rate limits use. */
export interface CountersHost {
  counters(name: string, options?: CountersOptions): Counters
  /** @internal */
  readonly requestQueue: RequestQueue | undefined
}

/** Options of the stores for rate limiters. */
export interface LimiterStoreOptions extends CountersOptions {
  /** The cluster, the promise that `createCluster` returns, or the result of `sharedCluster`. Calls wait for its start. */
  readonly cluster: Lazy<CountersHost>
  /** The name of the counters. With a name of its own, a limiter keeps its keys when another is flooded. */
  readonly prefix?: string | undefined
  /** Whether one member counts each key, so that no burst passes the limit. Default true. */
  readonly exact?: boolean | undefined
  /** Whether a window begins at a key's first hit, or at a multiple of its length. Default `first-hit`. */
  readonly window?: 'aligned' | 'first-hit' | undefined
}

/** The names of {@link LimiterStoreOptions}. */
export const STORE_OPTIONS: readonly string[] = ['cluster', 'prefix', 'exact', 'window', ...Object.keys(COUNTERS_RULES)]

/** The counters of a store for rate limits. Its options are checked at once, although the cluster may start later. */
export class StoreCounters {
  readonly isExact: boolean
  readonly window: 'aligned' | 'first-hit'
  readonly #start: EagerStart<Counters, CountersHost>
  #queue: RequestQueue | undefined
  #describe: ((counters: Counters) => void) | undefined

  constructor(options: LimiterStoreOptions, defaultPrefix: string) {
    const { cluster, prefix = defaultPrefix, exact = true, window = 'first-hit', flushMs, maxSize, persist } = options
    accepted(NAME_RULE, prefix, 'prefix')
    resolve(COUNTERS_RULES, { flushMs, maxSize, persist })
    accepted(flag(true), exact, 'exact')
    accepted(WINDOW_KIND, window, 'window')
    this.isExact = exact
    this.window = window
    const open = (host: CountersHost): Counters => {
      if (typeof host?.counters !== 'function') throw new InvalidOptionError('cluster', 'a cluster', host)
      this.#queue = host.requestQueue
      const counters = host.counters(prefix, { flushMs, maxSize, persist })
      this.#describe?.(counters)
      return counters
    }
    this.#start = new EagerStart(cluster, open, 'Calls of the store for rate limits fail')
  }

  /** `keyPrefix`: what the limiter puts before its keys, followed by a colon. `limit`: NaN if it is not known. */
  describeLimiter(keyPrefix: string, limit: number): void {
    this.#describe = ({ stored, blocks }) => {
      stored.names.countPrefix(keyPrefix, 1)
      blocks.limit(keyPrefix, limit)
    }
    if (this.#start.now !== undefined) this.#describe(this.#start.now)
  }

  async ready(): Promise<Counters> {
    const counters = this.#start.now ?? (await this.#start.get())
    await counters.stored.untilReady()
    return counters
  }

  async step(key: unknown, by: number, step: WindowStep): Promise<WindowState> {
    const counters = await this.ready()
    return await this.hold(
      by,
      counters.step(shortened(key), by, { ...step, isAligned: this.window === 'aligned' }, this.isExact),
    )
  }

  /** Passes the result of a hit through the request queue. Reads and refunds do not wait, because no new request follows them. */
  hold<T>(by: number, result: T | Promise<T>): T | Promise<T> {
    return by > 0 && this.#queue !== undefined ? this.#queue.hold('limiter', result) : result
  }
}
