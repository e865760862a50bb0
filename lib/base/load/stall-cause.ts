import type { Clock } from '../runtime/runtime.js'
import { LastTick } from '../runtime/tick.js'

/** The options of replication that define a stall. */
export interface StallOptions {
  readonly tickMs: number
  readonly stallFenceMs: number
  readonly stallFenceTimeoutMs: number
}

/** Tells a long turn of the event loop from a pause. Both delay the timers, but only in a long turn do requests keep ending. */
export class StallCause {
  readonly #clock: Clock
  readonly #options: StallOptions
  readonly #isFresh: () => boolean
  readonly #lastTick: LastTick
  readonly #lastProgress: LastTick
  #stall: { readonly cause: 'load' | 'pause'; readonly atMs: number } | undefined

  constructor(clock: Clock, options: StallOptions, isFresh: () => boolean) {
    this.#clock = clock
    this.#options = options
    this.#isFresh = isFresh
    this.#lastTick = new LastTick(clock)
    this.#lastProgress = new LastTick(clock)
  }

  /** Whether only load has made the copy old. A member that then cannot catch up in time is as useless as a paused one. */
  isLoad(): boolean {
    const nowMs = this.progress()
    return this.#stall?.cause === 'load' && nowMs - this.#stall.atMs < this.#options.stallFenceTimeoutMs
  }

  /** Call it when the application has finished a request. Returns the time. */
  progress(): number {
    const atMs = this.#clock.monotonic()
    if (this.#lastProgress.hasStalled(atMs, this.#options)) this.#stall = { cause: 'pause', atMs }
    else if (this.#lastTick.hasStalled(atMs, this.#options)) this.#stall ??= { cause: 'load', atMs }
    this.#lastProgress.now(atMs)
    if (this.#stall !== undefined && this.#isFresh()) this.#stall = undefined
    return atMs
  }

  /** Returns the cause of the stall from which the member has not recovered yet. */
  tick(): 'load' | 'pause' | undefined {
    this.#lastTick.now(this.progress())
    return this.#stall?.cause
  }
}
