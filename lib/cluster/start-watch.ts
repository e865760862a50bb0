import type { Clock, Timer } from '../base/runtime/runtime.js'

const REPORT_AFTER_MS = 5_000
const WARNINGS_MAX = 10

/** Says in process warnings what a slow start waits for, once for each reason. */
export class StartWatch {
  readonly #reason: () => string
  readonly #reported = new Set<string>()
  #timer: Timer

  constructor(clock: Clock, name: string, reason: () => string) {
    this.#reason = reason
    const check = (): void => {
      const awaited = reason()
      if (!this.#reported.has(awaited)) {
        process.emitWarning(`The member ${name} has not started: it waits for ${awaited}`, {
          code: 'TRIBELINE_WAITING',
        })
      }
      if (this.#reported.add(awaited).size < WARNINGS_MAX) this.#timer = clock.setTimer(REPORT_AFTER_MS, check)
    }
    this.#timer = clock.setTimer(REPORT_AFTER_MS, check)
  }

  /** Undefined in the first seconds, and after the start. */
  get waitsFor(): string | undefined {
    return this.#reported.size === 0 ? undefined : this.#reason()
  }

  stop(): void {
    this.#timer.cancel()
    this.#reported.clear()
  }
}
