import type { Clock, Timer } from './runtime.js'

const STEPS = 4
/** A timer that is later than this shows a pause of the process. */
const LATE_MS = 20
const POLL_MS = 20

/**
 * How much of a time limit on another process's response one pause of this process can use up. During a pause the request may not
 * even have been sent, and no response is read. Some of it counts, so that the wait also ends in a process that is always late.
 */
export function stepOf(timeoutMs: number): number {
  return timeoutMs / STEPS
}

/** Waits for the next step of a limit that ends at `dueMs`. `run` gets the time by which a pause has moved that end. */
export function setStepTimer(
  clock: Clock,
  timeoutMs: number,
  nowMs: number,
  dueMs: number,
  run: (pauseMs: number, nowMs: number) => void,
): StepTimer {
  const endMs = Math.min(dueMs, nowMs + stepOf(timeoutMs))
  let isCancelled = false
  const pauseMs = (atMs: number): number => (atMs - endMs > LATE_MS ? atMs - endMs : 0)
  const end = (): void => {
    if (isCancelled) return
    const atMs = clock.monotonic()
    run(pauseMs(atMs), atMs)
  }
  // Node can run due timers before it reads a response that is already here.
  const timer = clock.setTimer(Math.max(0, endMs - nowMs), endMs < dueMs ? end : () => clock.soon(end))
  const cancel = (): void => {
    isCancelled = true
    timer.cancel()
  }
  return { pauseMs, cancel }
}

interface StepTimer extends Timer {
  /** The pause that `run` would get at this time. */
  pauseMs(atMs: number): number
}

/** A limit on the response of another process; see {@link stepOf}. Not for leases, which must count real time. */
export class TimeLimit implements Timer {
  readonly #clock: Clock
  readonly #hold: Timer | undefined
  #dueMs: number
  #step: StepTimer | undefined

  /** @param expired - called when the time is up, unless the limit is cancelled */
  constructor(clock: Clock, timeoutMs: number, expired?: () => void) {
    this.#clock = clock
    this.#hold = clock.hold?.()
    const startMs = clock.monotonic()
    this.#dueMs = startMs + timeoutMs
    const next = (pauseMs: number, nowMs: number): void => {
      this.#dueMs += pauseMs
      this.#step = nowMs < this.#dueMs ? setStepTimer(clock, timeoutMs, nowMs, this.#dueMs, next) : undefined
      if (this.#step !== undefined) return
      this.#hold?.cancel()
      expired?.()
    }
    this.#step = setStepTimer(clock, timeoutMs, startMs, this.#dueMs, next)
  }

  /** 0 if the time is up or the limit is cancelled. Never 0 right after a pause, because the input is not read yet. */
  get leftMs(): number {
    if (this.#step === undefined) return 0
    const nowMs = this.#clock.monotonic()
    const pauseMs = this.#step.pauseMs(nowMs)
    return Math.max(pauseMs > 0 ? 1 : 0, this.#dueMs + pauseMs - nowMs)
  }

  cancel(): void {
    this.#hold?.cancel()
    this.#step?.cancel()
    this.#step = undefined
  }
}

/** Returns the promise, and keeps the process alive until it has settled. See `Clock.hold`. */
export function held<T>(clock: Clock, promise: Promise<T>): Promise<T> {
  const hold = clock.hold?.()
  return hold === undefined ? promise : promise.finally(() => hold.cancel())
}

/** Resolves after `ms` milliseconds. */
export function sleep(clock: Clock, ms: number): Promise<void> {
  return held(clock, new Promise(resolve => void clock.setTimer(ms, resolve)))
}

/** Resolves when `isDone` returns true, or after a {@link TimeLimit} of `timeoutMs`. */
export async function pollUntil(clock: Clock, isDone: () => boolean, timeoutMs: number): Promise<void> {
  const limit = new TimeLimit(clock, timeoutMs)
  while (!isDone() && limit.leftMs > 0) await sleep(clock, POLL_MS)
  limit.cancel()
}

/** Resolves at the end of this turn of the event loop, so that long work lets requests run in between. */
export function endOfTurn(clock: Pick<Clock, 'soon'>): Promise<void> {
  return new Promise(resolve => clock.soon(resolve))
}

/** The result of the work, or undefined if it takes too long. */
export async function inTime<T>(clock: Clock, work: Promise<T>, timeoutMs: number): Promise<T | undefined> {
  let limit: TimeLimit | undefined
  const late = new Promise<undefined>(resolve => (limit = new TimeLimit(clock, timeoutMs, () => resolve(undefined))))
  return await Promise.race([work, late]).finally(() => limit?.cancel())
}
