import type { Clock } from '../../base/runtime/runtime.js'
import { traceWait } from '../../base/trace.js'
import type { ReplicaOptions } from '../model/options.js'
import type { Freshness } from './stall-fence.js'

/** How often a request waits for a copy to catch up. After that it fails. */
const FRESH_WAITS_MAX = 4
const WAIT_MIN_MS = 1_000

/**
 * Calls `done` with true when `isFresh` is true, at once if it can, or with false after the last wait. It calls in the turn of
 * the check, because any other code may block the event loop and make the copy old again. `wait` must not reject.
 */
export function callWhenFresh(
  isFresh: () => boolean,
  wait: () => Promise<void>,
  done: (isFresh: boolean) => void,
  waitsLeft: number = FRESH_WAITS_MAX,
): void {
  if (isFresh()) return done(true)
  if (waitsLeft === 0) return done(false)
  // Outside of the promise, so that an error in `done` is an uncaught exception, as in any other callback.
  void wait().then(() => process.nextTick(callWhenFresh, isFresh, wait, done, waitsLeft - 1))
}

/** {@link callWhenFresh} as a promise of what `run` returns or throws. */
export function runWhenFresh<T>(
  isFresh: () => boolean,
  wait: () => Promise<void>,
  run: (isFresh: boolean) => T | Promise<T>,
): Promise<T> {
  return new Promise((resolve, reject) => {
    callWhenFresh(isFresh, wait, outcome => {
      try {
        resolve(run(outcome))
      } catch (error) {
        reject(error)
      }
    })
  })
}

/**
 * Limits each wait for a copy to `stallFenceTimeoutMs`. The fence has the same limit, but begins again with each pause. So it
 * never opens in a process that is paused again and again, such as one that blocks every turn of its event loop.
 *
 * A request waits several times, and not once for longer, because a single long pause must not use up all its time.
 */
export class FreshWaits {
  readonly #freshness: Pick<Freshness, 'whenFresh'>
  readonly #clock: Clock
  readonly #waitMs: number
  /** All share one wait for the copy. Otherwise each that has timed out would stay in memory until the fence opens. */
  readonly #waiting = new Set<() => void>()
  #isWatching = false

  constructor(
    freshness: Pick<Freshness, 'whenFresh'>,
    clock: Clock,
    { stallFenceTimeoutMs }: Pick<ReplicaOptions, 'stallFenceTimeoutMs'>,
  ) {
    this.#freshness = freshness
    this.#clock = clock
    this.#waitMs = Math.max(WAIT_MIN_MS, stallFenceTimeoutMs)
  }

  /** Resolves when the copy has caught up, or when the time is up. */
  wait(): Promise<void> {
    const wait = new Promise<void>(resolve => {
      const end = (): void => {
        timer.cancel()
        this.#waiting.delete(end)
        resolve()
      }
      const timer = this.#clock.setTimer(this.#waitMs, end)
      this.#waiting.add(end)
      if (!this.#isWatching) void this.#watch()
    })
    return traceWait('catch-up', wait)
  }

  async #watch(): Promise<void> {
    this.#isWatching = true
    await untilCaughtUp(this.#freshness)
    this.#isWatching = false
    for (const end of this.#waiting) end()
  }
}

/** Resolves when a copy has caught up, however long that takes. */
export async function untilCaughtUp(freshness: Pick<Freshness, 'whenFresh'>): Promise<void> {
  for (let wait = freshness.whenFresh(); wait !== undefined; wait = freshness.whenFresh()) await wait
}
