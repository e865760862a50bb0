import type { Clock } from './runtime.js'

/** The clocks that tell how long ago something was. */
export type TickClocks = Pick<Clock, 'monotonic'> & Partial<Pick<Clock, 'wall'>>

/**
 * When a repeated timer ran last, to notice that the process stood still. It takes two clocks, because the monotonic one
 * leaves out the time in which the machine was suspended. If somebody sets the wall clock forward, that looks the same,
 * so the reaction to a standstill must do no harm then.
 */
export class LastTick {
  readonly #clocks: TickClocks
  #monotonicMs = 0
  #wallMs = 0

  constructor(clocks: TickClocks) {
    this.#clocks = clocks
    this.now(clocks.monotonic())
  }

  now(nowMs: number): void {
    this.#monotonicMs = nowMs
    this.#wallMs = this.#clocks.wall?.() ?? nowMs
  }

  agoMs(nowMs: number): number {
    return Math.max(nowMs - this.#monotonicMs, (this.#clocks.wall?.() ?? nowMs) - this.#wallMs)
  }
}
