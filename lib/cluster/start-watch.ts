import type { Clock, Timer } from '../base/runtime/runtime.js'
import { Warnings } from '../base/warnings.js'

const REPORT_AFTER_MS = 5_000

/** Says in process warnings what a slow start waits for, once for each reason. */
export class StartWatch {
  readonly #reason: () => string
  #isSlow = false
  #timer: Timer

  constructor(clock: Clock, name: string, reason: () => string) {
    this.#reason = reason
    const warnings = new Warnings()
    const check = (): void => {
      const awaited = reason()
      this.#isSlow = true
      warnings.emit('TRIBELINE_WAITING', `The member ${name} has not started: it waits for ${awaited}`, awaited)
      this.#timer = clock.setTimer(REPORT_AFTER_MS, check)
    }
    this.#timer = clock.setTimer(REPORT_AFTER_MS, check)
  }

  /** Undefined in the first seconds, and after the start. */
  get waitsFor(): string | undefined {
    return this.#isSlow ? this.#reason() : undefined
  }

  stop(): void {
    this.#timer.cancel()
    this.#isSlow = false
  }
}
