import type { Clock } from '../../base/runtime/runtime.js'

/**
 * Runs a job once for all that ask for it: as soon as the running code has returned, but the next time only at the end of
 * the turn of the event loop. So a single message leaves at once, and many requests in one turn share one write.
 *
 * It does not watch for the end of each turn, which would cost as much as a small message. A caller that knows the turn
 * is over calls {@link renew}. While the runs at the end of a turn are shared, none goes ahead of them: a server under load then needs
 * 0.9 instead of 1.15 writes to its two peers for each request.
 */
export class BatchedRun {
  readonly #clock: Clock
  readonly #run: () => void
  readonly #now = (): void => this.#atOnce()
  readonly #end = (): void => this.#endOfTurn()
  #askers = 0
  #waits = false
  #isBusy = false

  constructor(clock: Clock, run: () => void) {
    this.#clock = clock
    this.#run = run
  }

  ask(): void {
    if (this.#askers++ > 0) return
    if (this.#waits || this.#isBusy || this.#clock.next === undefined) this.#clock.soon(this.#end)
    else this.#clock.next(this.#now)
  }

  /** The turn in which it ran last is over, or what came meanwhile is worth another run. */
  renew(): void {
    this.#waits = false
  }

  #atOnce(): void {
    this.#waits = true
    this.#askers = 0
    this.#run()
  }

  #endOfTurn(): void {
    this.#waits = false
    this.#isBusy = this.#askers > 1
    this.#askers = 0
    this.#run()
  }
}
