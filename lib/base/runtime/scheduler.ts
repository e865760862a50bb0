import type { Clock, Timer } from './runtime.js'
import { untilTick } from './tick.js'

/** The period of a job for which nothing waits. */
export const SLEEP_MS = 500
/** How far a tick can be off its time in a healthy process. Subtract it from a period that is counted in ticks. */
export const JITTER_MS = 20
/** How long all jobs tick fast after {@link Scheduler.wake}. */
const AWAKE_MS = 5_000
/** Jobs that are due within this time share a wake-up. */
const TOGETHER_MS = 2
/** The limit of the time for {@link Scheduler.mayExtend}, and the share of it that is left after a tick. */
const EXTRA = { maxMs: 250, decay: 0.8 }

/** Periodic work. The periods are read anew for each tick. */
export interface Job {
  /** The period while it is busy. */
  readonly tickMs: number
  /** The period otherwise. Default: {@link SLEEP_MS}. */
  readonly sleepMs?: number
  /** Whether something waits for the next tick. */
  isBusy(): boolean
  /** `lateMs`: how much too late this tick is. It can return a time for which the job must rest. */
  run(lateMs: number): unknown
}

/** A job that runs until it is cancelled. */
export interface Ticker extends Timer {
  /** Call it when the job may have become busy, so that its next tick comes within `tickMs`. */
  hurry(): void
}

interface Entry {
  readonly job: Job
  dueMs: number
  isFast: boolean
}

/** Weak, because the clock of a killed member outlives it in the simulator. Its timer and its channel keep a scheduler alive. */
const schedulers = new WeakMap<Clock, WeakRef<Scheduler>>()
let lastOffsetMs = 0

/** How long until the member of this process wakes up anyway. For timers of code that has no access to its clock. */
export function untilWakeUp(wallMs: number): number {
  return untilTick(wallMs + lastOffsetMs, SLEEP_MS)
}

/**
 * Runs the periodic work of one member from one timer, because to wake a process costs more CPU than the work itself. Ticks fall on
 * multiples of their periods, so that jobs with different periods share wake-ups too.
 */
export class Scheduler {
  readonly #clock: Clock
  readonly #entries = new Set<Entry>()
  #timer: Timer | undefined
  /** When the timer runs. -Infinity while it does. */
  #dueMs = Infinity
  #awakeUntilMs = -Infinity
  #phaseMs = 0
  #lastLateMs = 0
  /** The time that is left for {@link mayExtend}, and what it has granted since the last tick. */
  #extraMs = 0
  #grantedMs = 0

  private constructor(clock: Clock) {
    this.#clock = clock
  }

  /** The scheduler of the member that has this clock. */
  static of(clock: Clock): Scheduler {
    let scheduler = schedulers.get(clock)?.deref()
    if (scheduler === undefined) schedulers.set(clock, new WeakRef((scheduler = new Scheduler(clock))))
    return scheduler
  }

  /** The first tick comes within `tickMs`. Jobs that are due together run in the order in which they were added. */
  add(job: Job): Ticker {
    const entry = { job, dueMs: Infinity, isFast: false }
    this.#entries.add(entry)
    this.#hurry(entry)
    return {
      hurry: () => {
        if (!entry.isFast && this.#entries.has(entry) && job.isBusy()) this.#hurry(entry)
      },
      cancel: () => {
        this.#entries.delete(entry)
        if (this.#entries.size > 0 || this.#dueMs === -Infinity) return
        this.#timer?.cancel()
        this.#dueMs = Infinity
      },
    }
  }

  /**
   * Whether work that gets one slice in each turn of the event loop may run for `ms` longer. With fixed slices it would fall behind
   * when the turns are long. All such work shares the time by which other work delays the timer, so it cannot keep the turns long itself.
   */
  mayExtend(ms: number): boolean {
    if (ms > this.#extraMs) return false
    this.#extraMs -= ms
    this.#grantedMs += ms
    return true
  }

  /** Makes at least this much time available to {@link mayExtend}. */
  allowExtra(ms: number): void {
    this.#extraMs = Math.min(EXTRA.maxMs, Math.max(this.#extraMs, ms))
  }

  /** From now on, ticks fall on multiples of their periods by the wall clock plus this offset. */
  align(offsetMs: number): void {
    lastOffsetMs = offsetMs
    this.#phaseMs = this.#clock.wall() + offsetMs - this.#clock.monotonic()
  }

  /** Lets all jobs tick fast for a while. Call it for a rare event that concerns many of them, such as a change of the members. */
  wake(forMs: number = AWAKE_MS): void {
    this.#awakeUntilMs = Math.max(this.#awakeUntilMs, this.#clock.monotonic() + forMs)
    for (const entry of this.#entries) if (!entry.isFast) this.#hurry(entry)
  }

  #hurry(entry: Entry): void {
    entry.isFast = true
    entry.dueMs = Math.min(entry.dueMs, this.#nextTick(entry, this.#clock.monotonic()))
    this.#arm(entry.dueMs)
  }

  #nextTick({ job, isFast }: Entry, afterMs: number): number {
    const periodMs = isFast ? job.tickMs : (job.sleepMs ?? SLEEP_MS)
    return afterMs + untilTick(afterMs + this.#phaseMs, periodMs)
  }

  #arm(dueMs: number): void {
    if (dueMs >= this.#dueMs) return
    this.#timer?.cancel()
    this.#dueMs = dueMs
    this.#timer = this.#clock.setTimer(Math.max(0, Math.ceil(dueMs - this.#clock.monotonic())), this.#run)
  }

  readonly #run = (): void => {
    const nowMs = this.#clock.monotonic()
    const untilMs = Math.max(nowMs, this.#dueMs) + TOGETHER_MS
    const lateMs = nowMs - this.#dueMs - TOGETHER_MS - this.#grantedMs
    this.#grantedMs = 0
    this.#extraMs *= EXTRA.decay
    // One late timer shows a pause, and two in a row show load.
    this.allowExtra(Math.min(lateMs, this.#lastLateMs))
    this.#lastLateMs = lateMs
    this.#dueMs = -Infinity
    try {
      for (const entry of [...this.#entries])
        if (entry.dueMs <= untilMs && this.#entries.has(entry)) this.#tick(entry, nowMs)
    } finally {
      let dueMs = Infinity
      for (const entry of this.#entries) dueMs = Math.min(dueMs, entry.dueMs)
      this.#dueMs = Infinity
      this.#arm(dueMs)
    }
  }

  #tick(entry: Entry, startMs: number): void {
    let restMs: unknown
    try {
      restMs = entry.job.run(Math.max(0, startMs - entry.dueMs))
    } finally {
      const nowMs = Math.max(this.#clock.monotonic(), entry.dueMs)
      entry.isFast = nowMs < this.#awakeUntilMs || entry.job.isBusy()
      entry.dueMs = this.#nextTick(entry, nowMs + (entry.isFast && typeof restMs === 'number' ? restMs : 0))
    }
  }
}
