import type { Clock, Random, Timer } from '../../base/runtime/runtime.js'

const TICK_MS = 100

/** A list of tasks to run soon or later. Each task is a string and is listed once. Uses no timer while it is empty. */
export class TaskList {
  readonly #clock: Clock
  readonly #random: Random
  readonly #run: (task: string) => void
  readonly #now = new Set<string>()
  readonly #later = new Map<string, number>()
  #timer: Timer | undefined
  #stopped = false

  constructor(clock: Clock, random: Random, run: (task: string) => void) {
    this.#clock = clock
    this.#random = random
    this.#run = run
  }

  /** Runs the task at the end of this turn of the event loop, or at the next `flush`. */
  soon(task: string): void {
    if (this.#stopped) return
    if (this.#now.size === 0) this.#clock.soon(() => this.flush())
    this.#now.add(task)
  }

  /** Runs the task after a random delay in this range, in milliseconds. If it is already planned, its time stays. */
  later(task: string, leastMs: number, limitMs: number): void {
    if (this.#stopped || this.#later.has(task)) return
    const delayMs = leastMs + ((limitMs - leastMs) * this.#random.uint32()) / 2 ** 32
    this.#later.set(task, this.#clock.monotonic() + delayMs)
    this.#timer ??= this.#clock.setTimer(TICK_MS, () => this.#tick())
  }

  /** Removes a task that `later` added. */
  drop(task: string): void {
    if (this.#later.size > 0) this.#later.delete(task)
  }

  /** Runs the tasks that `soon` added, and those that they add. */
  flush(): void {
    for (const task of this.#now) {
      this.#now.delete(task)
      this.#run(task)
    }
  }

  /** Removes all tasks and accepts no more. */
  stop(): void {
    this.#stopped = true
    this.#now.clear()
    this.#later.clear()
    this.#timer?.cancel()
  }

  #tick(): void {
    this.#timer = undefined
    const now = this.#clock.monotonic()
    for (const [task, dueMs] of this.#later) {
      if (dueMs > now) continue
      this.#later.delete(task)
      this.#run(task)
    }
    if (this.#later.size > 0 && !this.#stopped) this.#timer ??= this.#clock.setTimer(TICK_MS, () => this.#tick())
  }
}
