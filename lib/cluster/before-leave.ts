import { inspect } from 'node:util'
import type { Clock } from '../base/runtime/runtime.js'
import { held } from '../base/runtime/time-limit.js'
import { warn } from '../base/warnings.js'

class Unfinished extends Error {}

/** Runs a function of the application. Rejects if it fails or takes too long, and resolves early if the signal aborts. */
export async function finishInTime(
  clock: Clock,
  work: () => unknown,
  timeoutMs: number,
  signal?: AbortSignal,
): Promise<void> {
  let stop = (): void => {}
  const over = new Promise<void>((resolve, reject) => {
    const ms = Math.max(0, Math.round(timeoutMs))
    const timer = clock.setTimer(ms, () => reject(new Unfinished(`It has not finished within ${ms} ms`)))
    stop = (): void => {
      timer.cancel()
      signal?.removeEventListener('abort', stop)
      resolve()
    }
  })
  if (signal?.aborted === true) stop()
  else signal?.addEventListener('abort', stop)
  try {
    await held(clock, Promise.race([work(), over]))
  } finally {
    stop()
  }
}

/** Reports that the application's last work was cut short. The shutdown continues. */
export function warnOfUnfinished(what: string, error: unknown): void {
  const remedy =
    "By default, it shares its time with open requests and streams. Set beforeLeaveTimeoutMs and your supervisor's timeout"
  const cause = error instanceof Unfinished ? `${error.message}. ${remedy}` : inspect(error)
  warn('TRIBELINE_BEFORE_LEAVE_FAILED', `${what} has failed during the graceful shutdown: ${cause}`)
}

interface Offer {
  /** `sharesTime`: it keeps to `requestTimeoutMs` by itself, so its timeout is not the application's. */
  readonly beforeLeave?: ((() => unknown) & { readonly sharesTime?: boolean }) | undefined
  readonly beforeLeaveTimeoutMs?: number | undefined
}

/** The option `beforeLeave` of one member. It can come with a later call of `drain`, as when a signal follows `tribeline drain`. */
export class BeforeLeave {
  #offer: Offer = {}
  #finished: Promise<void> | undefined

  /** The first function counts. */
  offer(options: Offer): void {
    if (this.#offer.beforeLeave === undefined) this.#offer = options
  }

  /** Whether the application has set `beforeLeaveTimeoutMs`. */
  get hasOwnTime(): boolean {
    return this.#offer.beforeLeaveTimeoutMs !== undefined && this.#offer.beforeLeave?.sharesTime !== true
  }

  /** Runs it once. `leftMs`: its default timeout. Never rejects. */
  run(clock: Clock, leftMs: number, signal: AbortSignal | undefined): Promise<void> | undefined {
    const { beforeLeave, beforeLeaveTimeoutMs = leftMs } = this.#offer
    if (beforeLeave === undefined) return undefined
    this.#finished ??= finishInTime(clock, beforeLeave, beforeLeaveTimeoutMs, signal).catch(error =>
      warnOfUnfinished('beforeLeave', error),
    )
    return this.#finished
  }
}
