import type { Clock, Timer } from '../../base/runtime/runtime.js'
import { LastTick } from '../../base/runtime/tick.js'
import type { ReplicaOptions } from '../model/options.js'

/** A replica with nothing due gets one of this many ticks, for work that can wait. */
export const IDLE_TICKS = 10

/** Returns whether it needs the next tick too. */
type Tick = () => boolean

/** One timer for the many replicas of a member's partitions. It skips those that are idle, and keeps the time for them. */
export class SharedTicks {
  /** The time of the last tick. */
  atMs: number
  readonly last: LastTick
  readonly #idleMs: number
  readonly #stallMs: number
  readonly #all = new Map<object, Tick>()
  readonly #awake = new Set<Tick>()
  #allAtMs = 0

  constructor(clock: Clock, { tickMs, stallFenceMs }: Pick<ReplicaOptions, 'tickMs' | 'stallFenceMs'>) {
    this.atMs = clock.monotonic()
    this.last = new LastTick(clock)
    this.#idleMs = IDLE_TICKS * tickMs
    this.#stallMs = stallFenceMs
  }

  add(owner: object, tick: Tick): Timer {
    this.#all.set(owner, tick)
    this.#awake.add(tick)
    return {
      cancel: () => {
        this.#all.delete(owner)
        this.#awake.delete(tick)
      },
    }
  }

  /** Gives `owner` the next tick. */
  wake(owner: object): void {
    const tick = this.#all.get(owner)
    if (tick !== undefined) this.#awake.add(tick)
  }

  /** Call every `tickMs`. */
  run(nowMs: number): void {
    // Each replica must notice a stall before the time of the last tick moves on.
    const isForAll = nowMs >= this.#allAtMs || this.last.agoMs(nowMs) > this.#stallMs
    if (isForAll) this.#allAtMs = nowMs + this.#idleMs
    if (isForAll) for (const tick of this.#all.values()) this.#awake.add(tick)
    for (const tick of this.#awake) if (!tick()) this.#awake.delete(tick)
    this.atMs = nowMs
    this.last.now(nowMs)
  }
}
