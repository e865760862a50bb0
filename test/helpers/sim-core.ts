import type { Simulator } from '../../lib/testing/simulator.js'

const KIB = 1_024

/**
 * One processor core for one or several simulated processes. It makes them slow: each KiB that a process reads or
 * writes takes virtual time, and other work waits its turn. Without a core, code takes no time.
 *
 * ```ts
 * const core = new SimCore(cluster.sim, 4)
 * for (const { runtime } of cluster.members) runtime.process.core = core
 * ```
 */
export class SimCore {
  readonly #sim: Simulator
  readonly #msPerKiB: number
  readonly #msPerCall: number
  readonly #waiting: (() => void)[] = []
  #freeAtMs = 0
  #woken = false

  /** Milliseconds for each KiB, and for each time that something is read or written at all. */
  constructor(sim: Simulator, msPerKiB: number, msPerCall = 0) {
    this.#sim = sim
    this.#msPerKiB = msPerKiB
    this.#msPerCall = msPerCall
  }

  /** Runs process code now, or once the core is free. */
  run(task: () => void): void {
    this.#waiting.push(task)
    if (!this.#woken) this.#work()
  }

  /** The process that runs now has read or written so many bytes. */
  handled(bytes: number): void {
    this.#freeAtMs = Math.max(this.#freeAtMs, this.#sim.now) + this.#msPerCall + (bytes * this.#msPerKiB) / KIB
  }

  #work(): void {
    this.#woken = true
    while (this.#waiting.length > 0) {
      // Events happen at whole milliseconds, so shorter work adds up.
      const busyMs = Math.floor(this.#freeAtMs - this.#sim.now)
      if (busyMs > 0) {
        this.#sim.schedule(busyMs, 'core', '', () => this.#work())
        return
      }
      this.#waiting.shift()?.()
    }
    this.#woken = false
  }
}
