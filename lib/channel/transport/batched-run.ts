import type { Clock } from '../../base/runtime/runtime.js'

/**
 * Runs a job once for all that ask for it: as soon as the running code has returned, but the next time only at the end of
 * the turn of the event loop. So a single message leaves at once, and many requests in one turn share one write.
 *
 * It does not watch for the end of each turn, which would cost as much as a small message. A caller that knows the turn
 * is over calls {@link renew}.
 */
export class BatchedRun {
  readonly #clock: Clock
  readonly #run: () => void
  readonly #now = (): void => this.#atOnce()
  readonly #end = (): void => this.#endOfTurn()
  #asked = false
  #waits = false

  constructor(clock: Clock, run: () => void) {
    this.#clock = clock
    this.#run = run
  }

  ask(): void {
    if (this.#asked) return
    this.#asked = true
    if (this.#waits || this.#clock.next === undefined) this.#clock.soon(this.#end)
    else this.#clock.next(this.#now)
  }

  /** The turn in which it ran last is over, or what came meanwhile is worth another run. */
  renew(): void {
    this.#waits = false
  }

  #atOnce(): void {
    this.#waits = true
    this.#asked = false
    this.#run()
  }

  #endOfTurn(): void {
    this.#waits = false
    this.#asked = false
    this.#run()
  }
}
