import type { Clock } from '../../../base/runtime/runtime.js'

/** Work in steps. If a step yields a promise, the next one waits for it and gets its result. */
export type Job = Generator<Promise<unknown> | undefined, void, unknown>

/** Runs one job at a time, one step in each turn of the event loop. The process stays alive meanwhile. */
export class JobRunner {
  isRunning = false
  /** Once set, a job ends at its next step. Its `finally` blocks still run. */
  isClosed = false
  readonly #clock: Clock
  readonly #failed: (error: unknown) => void

  /** `failed` gets the error that has ended a job. */
  constructor(clock: Clock, failed: (error: unknown) => void) {
    this.#clock = clock
    this.#failed = failed
  }

  /** Runs the first step at once. */
  start(job: Job): void {
    const clock = this.#clock
    const hold = clock.hold?.()
    const step = (result?: unknown): void => {
      const next = this.#next(job, result)
      if (next.done === true) {
        this.isRunning = false
        hold?.cancel()
      } else if (next.value === undefined) clock.soon(step)
      else void next.value.then(settled => clock.soon(() => step(settled)))
    }
    this.isRunning = true
    step()
  }

  #next(job: Job, result: unknown): ReturnType<Job['next']> {
    try {
      return this.isClosed ? job.return() : job.next(result)
    } catch (error) {
      this.#failed(error)
      return { done: true, value: undefined }
    }
  }
}
