import type { Clock } from '../../base/runtime/runtime.js'
import { JITTER_MS, type Ticker } from '../../base/runtime/scheduler.js'
import { LastTick } from '../../base/runtime/tick.js'
import type { ReplicaOptions } from '../model/options.js'

/** A replica with nothing due gets a tick after this many times `tickMs`, for work that can wait. */
export const IDLE_TICKS = 20

/** See the members of these names in `Replica`. */
interface ReplicaJob {
  run(): void
  needsTicks(): boolean
  isBusy(): boolean
}

/** One job for the many replicas of a member's partitions. It skips those that are idle, and keeps the time for them. */
export class SharedTicks {
  /** The time of the last tick. */
  atMs: number
  /** The time of the last tick before which a replica may have changed. */
  wokenAtMs: number = -Infinity
  /** Whether a replica waits for the next tick. */
  isBusy = false
  readonly last: LastTick
  readonly #idleMs: number
  readonly #stallMs: number
  readonly #hurry: () => void
  readonly #all = new Map<object, ReplicaJob>()
  readonly #awake = new Set<ReplicaJob>()
  #allAtMs = 0

  /** `hurry` is called when `isBusy` has become true. */
  constructor(clock: Clock, options: Pick<ReplicaOptions, 'tickMs' | 'stallFenceMs'>, hurry: () => void = () => {}) {
    this.atMs = clock.monotonic()
    this.last = new LastTick(clock)
    this.#idleMs = IDLE_TICKS * options.tickMs
    this.#stallMs = options.stallFenceMs
    this.#hurry = hurry
  }

  add(owner: object, job: ReplicaJob): Ticker {
    const hurry = (): void => {
      if (this.isBusy || !job.isBusy()) return
      this.isBusy = true
      this.#hurry()
    }
    this.#all.set(owner, job)
    this.#awake.add(job)
    hurry()
    return {
      hurry,
      cancel: () => {
        this.#all.delete(owner)
        this.#awake.delete(job)
      },
    }
  }

  /** Gives `owner` the next tick. */
  wake(owner: object): void {
    const job = this.#all.get(owner)
    if (job !== undefined) this.#awake.add(job)
  }

  /** Call in each tick. */
  run(nowMs: number): void {
    if (this.#awake.size > 0) this.wokenAtMs = nowMs
    // Each replica must notice a stall before the time of the last tick moves on.
    const isForAll = nowMs >= this.#allAtMs || this.last.agoMs(nowMs) > this.#stallMs
    if (isForAll) this.#allAtMs = nowMs + this.#idleMs - JITTER_MS
    if (isForAll) for (const job of this.#all.values()) this.#awake.add(job)
    this.isBusy = false
    for (const job of this.#awake) {
      job.run()
      if (job.needsTicks()) this.isBusy ||= job.isBusy()
      else this.#awake.delete(job)
    }
    this.atMs = nowMs
    this.last.now(nowMs)
  }
}
