import type { Clock } from '../../base/runtime/runtime.js'

const LASTS_MS = 5_000

/** The last failure of a request to the database. It counts as a problem for some seconds, so that `status` and the metrics see it. */
export class RecentProblem {
  readonly #clock: Clock
  #message: string | undefined
  #untilMs = 0

  constructor(clock: Clock) {
    this.#clock = clock
  }

  get message(): string | undefined {
    return this.#clock.monotonic() < this.#untilMs ? this.#message : undefined
  }

  note(message: string): void {
    this.#message = message
    this.#untilMs = this.#clock.monotonic() + LASTS_MS
  }

  clear(): void {
    this.#message = undefined
  }
}
