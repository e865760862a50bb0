import { uptime } from 'node:os'
import { performance } from 'node:perf_hooks'
import * as timers from 'node:timers'
import { withoutContext } from './no-context.js'
import type { Clock, Timer } from './runtime.js'
import { untilWakeUp } from './scheduler.js'

// Taken at load, so that the fake timers of an application's tests neither stop our timers nor run the periodic ones forever.
const { setTimeout, clearTimeout, setInterval, clearInterval, setImmediate } = timers
const { nextTick } = process

/**
 * Milliseconds for which one reading of the wall clock is good. A session write needs it several times. After a
 * suspension, a request takes longer than this to reach its handler.
 */
const WALL_READ_MS = 0.02
const HOLD_MS = 3_600_000
/** Node runs a timer with a longer delay at once. */
const DELAY_MAX_MS = 2 ** 31 - 1

/** The host's clocks and timers. */
export class NodeClock implements Clock {
  /** Elsewhere the monotonic clock goes on while the machine is suspended. */
  readonly uptime?: () => number
  #recent = performance.now()
  /** How far the wall clock was ahead of the monotonic one when it was read last, and when that was. */
  #wallAheadMs = 0
  #wallReadMs = Number.NEGATIVE_INFINITY

  constructor() {
    if (process.platform === 'linux') this.uptime = () => uptime() * 1_000
  }

  wall(): number {
    return Date.now()
  }

  monotonic(): number {
    this.#recent = performance.now()
    return this.#recent
  }

  idleMs(): number {
    return performance.nodeTiming.idleTime
  }

  recent(): number {
    return this.#recent
  }

  recentWall(): number {
    if (this.#recent - this.#wallReadMs > WALL_READ_MS) {
      this.#wallReadMs = this.#recent
      this.#wallAheadMs = Date.now() - this.#recent
    }
    return this.#recent + this.#wallAheadMs
  }

  cpuMs(): number {
    const { user, system } = process.cpuUsage()
    return (user + system) / 1_000
  }

  setTimer(delayMs: number, run: () => void): { cancel(): void } {
    if (delayMs > DELAY_MAX_MS) {
      let step: Timer = this.setTimer(DELAY_MAX_MS, () => (step = this.setTimer(delayMs - DELAY_MAX_MS, run)))
      return { cancel: () => step.cancel() }
    }
    const readClockAndRun = (): void => {
      this.monotonic()
      run()
    }
    const timer = withoutContext(setTimeout, readClockAndRun, delayMs).unref()
    return { cancel: () => clearTimeout(timer) }
  }

  soon(run: () => void): void {
    withoutContext(setImmediate, run)
  }

  /** Runs after all settled promises, so that callers that waited for one acknowledgement continue in one batch. */
  next(run: () => void): void {
    withoutContext(nextTick, run)
  }
}

/** For a process that exits when nothing waits any more. */
export class HoldingClock extends NodeClock {
  hold(): Timer {
    const timer = setInterval(() => {}, HOLD_MS)
    return { cancel: () => clearInterval(timer) }
  }
}

/** Runs `run` every `periodMs` milliseconds until it returns false; never keeps the process alive. */
export function pulse(periodMs: number, run: () => boolean): void {
  const timer = setInterval(() => {
    if (!run()) clearInterval(timer)
  }, periodMs)
  timer.unref()
}

/** Runs `run` once, when the member of this process wakes up anyway; never keeps the process alive. */
export function atWakeUp(run: () => void): void {
  setTimeout(run, untilWakeUp(Date.now())).unref()
}

/** Milliseconds by a clock that only goes forward, even if somebody sets the host's time. To measure how long something took. */
export function steadyMs(): number {
  return performance.now()
}

/** Runs `run` in the next round of the event loop, when what has come from the sockets in this one is read. */
export function nextTurn(run: () => void): void {
  setImmediate(run)
}
