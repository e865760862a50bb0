import { processWide } from '../../base/library-copies.js'
import type { Clock } from '../../base/runtime/runtime.js'

/** The jobs with `mayRunEarly` that wait for the running code to return. */
const early = processWide<BatchedRun[]>('earlyRuns', () => [])

/**
 * Sends now what quiet connections would send as soon as the running code has returned. Call it after the last write of a request,
 * so that the round trip overlaps the rest of its work. Busy connections still batch their messages.
 */
export function sendEarly(): void {
  for (const job of early.splice(0)) job.runIfDue()
}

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
  readonly #mayRunEarly: boolean
  readonly #now = (): void => this.runIfDue()
  readonly #end = (): void => this.#endOfTurn()
  #askers = 0
  #waits = false
  #isBusy = false
  /** Whether it runs as soon as the running code has returned. */
  #isDue = false

  /** `mayRunEarly`: whether {@link sendEarly} runs it. */
  constructor(clock: Clock, run: () => void, mayRunEarly = false) {
    this.#mayRunEarly = mayRunEarly
    this.#clock = clock
    this.#run = run
  }

  ask(): void {
    if (this.#askers++ > 0) return
    if (this.#waits || this.#isBusy) return this.#clock.soon(this.#end)
    this.#isDue = true
    this.#clock.next(this.#now)
    if (this.#mayRunEarly) early.push(this)
  }

  /** The turn in which it ran last is over, or what came meanwhile is worth another run. */
  renew(): void {
    this.#waits = false
  }

  runIfDue(): void {
    if (!this.#isDue) return
    this.#isDue = false
    // The other jobs in the list are about to run too.
    if (early.length > 0) early.length = 0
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
