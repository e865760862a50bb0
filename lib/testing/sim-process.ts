import type { Clock, Timer } from '../base/runtime/runtime.js'
import { SimRandom } from './sim-random.js'
import type { Simulator } from './simulator.js'

/** A machine. It outlives its processes, and its wall clock may be wrong and may jump. */
export interface SimHost {
  /** As given to `SimNetwork.addHost`. */
  readonly name: string
  /** Its IPv4 address in the simulation. */
  readonly address: string
  /** Milliseconds its wall clock is ahead of virtual time; may be changed while it runs. */
  wallOffsetMs: number
  /** Switched off: nothing responds, not even with a refusal. */
  dark: boolean
}

/** Wall time of virtual millisecond 0. */
const EPOCH_MS = 1_700_000_000_000

/**
 * One run of a process. If it is paused (SIGSTOP), its callbacks run when it continues. If it is dead, they never run.
 * While its machine is suspended, its monotonic clock and its timers stop too.
 */
export class SimProcess {
  readonly host: SimHost
  /** The processor core that it shares with other processes. Without one, code takes no time. */
  core: { run(task: () => void): void; handled(bytes: number): void } | undefined
  /** Virtual time as this process sees it; the monotonic one starts somewhere else in every process. */
  readonly clock: Clock
  readonly #sim: Simulator
  readonly #held: { readonly run: () => void; readonly isFirst: boolean }[] = []
  readonly #onDeath = new Set<() => void>()
  readonly #monotonicOriginMs: number
  #state: 'running' | 'paused' | 'dead' = 'running'
  /** When the machine was suspended; undefined: it is awake. */
  #suspendedAtMs: number | undefined
  /** How long it was suspended, all together. */
  #suspendedMs = 0
  #pausedAtMs = 0
  /** How long it was paused, all together. Like a blocked event loop, it was not idle then. */
  #pausedMs = 0

  constructor(sim: Simulator, host: SimHost) {
    this.#sim = sim
    this.host = host
    this.#monotonicOriginMs = sim.random.between(0, 1_000_000)
    let recentMs = this.#monotonicOriginMs + sim.now
    this.clock = {
      wall: () => EPOCH_MS + sim.now + host.wallOffsetMs,
      monotonic: () => {
        recentMs = this.#monotonicOriginMs + this.#awakeMs()
        return recentMs
      },
      recent: () => recentMs,
      recentWall: () => this.clock.wall(),
      cpuMs: () => 0,
      idleMs: () => (this.#state === 'paused' ? this.#pausedAtMs : this.#awakeMs()) - this.#pausedMs,
      setTimer: (delayMs, run) => {
        const readClockAndRun = (): void => {
          this.clock.monotonic()
          run()
        }
        return this.#timer(delayMs, 'timer', readClockAndRun)
      },
      soon: run => void this.#timer(0, 'soon', run),
      next: run => void this.#timer(0, 'next', run),
    }
  }

  /** A dead process stays dead. The next start of a member has a new `SimProcess`. */
  get state(): 'running' | 'paused' | 'dead' {
    return this.#state
  }

  get suspended(): boolean {
    return this.#suspendedAtMs !== undefined
  }

  /** Runs process code now, once its core is free, on resume, or never. */
  enter(run: () => void): void {
    this.#enter(run, false)
  }

  /** Stops it as SIGSTOP does, until `resume`; virtual time continues. Nothing happens unless it is running. */
  pause(): void {
    if (this.#state !== 'running') return
    this.#state = 'paused'
    this.#pausedAtMs = this.#awakeMs()
  }

  /**
   * Runs all that piled up, within the call. The seed decides whether in the order of arrival, or due timers before input: Node
   * does either, depending on where its event loop stood. Nothing happens unless it is paused.
   */
  resume(): void {
    if (this.#state !== 'paused' || this.#suspendedAtMs !== undefined) return
    this.#state = 'running'
    this.#pausedMs += this.#awakeMs() - this.#pausedAtMs
    // A stream of its own, so that a pause does not change the other random numbers of a run.
    const random = new SimRandom(`${this.#sim.seed}/resume/${this.host.name}/${this.#sim.now}`)
    if (random.chance(0.5)) this.#held.sort((a, b) => Number(b.isFirst) - Number(a.isFirst))
    while (this.#state === 'running' && this.#held.length > 0) this.#held.shift()?.run()
  }

  /** Stops the process as its machine is suspended, until `wake`. Nothing happens unless it is running. */
  suspend(): void {
    if (this.#state !== 'running') return
    this.#suspendedAtMs = this.#sim.now
    this.pause()
  }

  /** The machine continues. Nothing happens unless it was suspended. */
  wake(): void {
    if (this.#suspendedAtMs === undefined) return
    this.#suspendedMs += this.#sim.now - this.#suspendedAtMs
    this.#suspendedAtMs = undefined
    this.resume()
  }

  /** The process is gone at once; its sockets close. */
  kill(): void {
    if (this.#state === 'dead') return
    this.#state = 'dead'
    this.#held.length = 0
    for (const run of this.#onDeath) run()
    this.#onDeath.clear()
  }

  /** Has `run` called when the process dies. */
  atDeath(run: () => void): void {
    if (this.#state !== 'dead') this.#onDeath.add(run)
  }

  /** Undoes `atDeath`, so that a process that runs for long does not keep all that it ever had open. */
  cancelAtDeath(run: () => void): void {
    this.#onDeath.delete(run)
  }

  /** Virtual time without that in which the machine was suspended. */
  #awakeMs(): number {
    return (this.#suspendedAtMs ?? this.#sim.now) - this.#suspendedMs
  }

  /** `isFirst`: after a pause, it may run before input that arrived earlier. */
  #enter(run: () => void, isFirst: boolean): void {
    const runOrHold = (): void => {
      if (this.#state === 'running') run()
      else if (this.#state === 'paused') this.#held.push({ run, isFirst })
    }
    if (this.core === undefined) runOrHold()
    else this.core.run(runOrHold)
  }

  #timer(delayMs: number, kind: string, run: () => void): Timer {
    let pending = true
    const dueMs = this.#awakeMs() + Math.max(0, Math.ceil(delayMs))
    const fire = (): void => {
      if (!pending) return
      const leftMs = dueMs - this.#awakeMs()
      if (leftMs > 0) timer = this.#sim.schedule(leftMs, kind, this.host.name, due)
      else {
        pending = false
        run()
      }
    }
    const due = (): void => {
      if (this.#state !== 'dead') this.#enter(fire, kind !== 'soon')
    }
    let timer = this.#sim.schedule(delayMs, kind, this.host.name, due)
    return {
      cancel: () => {
        pending = false
        timer.cancel()
      },
    }
  }
}
