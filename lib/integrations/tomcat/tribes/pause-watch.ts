import type { Clock, Timer } from '../../../base/runtime/runtime.js'

const TICK_MS = 250

/** Notices that this process has not run for a while. */
export class PauseWatch {
  readonly #clock: Clock
  readonly #listeners: { readonly aboveMs: number; resumed(pauseMs: number, nowMs: number): void }[] = []
  #ranAtMs: number
  #timer: Timer | undefined

  constructor(clock: Clock) {
    this.#clock = clock
    this.#ranAtMs = clock.monotonic()
  }

  /** Calls `resumed` after each pause that is longer than `aboveMs`. */
  on(aboveMs: number, resumed: (pauseMs: number, nowMs: number) => void): void {
    this.#listeners.push({ aboveMs, resumed })
    this.close()
    this.#tick()
  }

  /** Returns the time. Call it before a decision that depends on a pause, because input can come before the timer. */
  check(): number {
    const nowMs = this.#clock.monotonic()
    const pauseMs = nowMs - this.#ranAtMs
    this.#ranAtMs = nowMs
    for (const { aboveMs, resumed } of this.#listeners) if (pauseMs > aboveMs) resumed(pauseMs, nowMs)
    return nowMs
  }

  close(): void {
    this.#timer?.cancel()
  }

  #tick(): void {
    this.check()
    const tickMs = Math.min(TICK_MS, ...this.#listeners.map(({ aboveMs }) => aboveMs / 2))
    this.#timer = this.#clock.setTimer(tickMs, () => this.#tick())
  }
}
