import { createNodeRuntime } from '../../lib/base/runtime/node-runtime.js'
import type { Runtime } from '../../lib/base/runtime/runtime.js'
import { plainClock } from './plain-runtime.js'

const TURN_MAX_MS = 50

/**
 * The host's runtime, with a clock that waits for a slow machine: a turn of the event loop counts as 50 ms at most. All members of a
 * group need the same one.
 */
export interface PatientRuntime extends Runtime {
  /** Until `resume`, no time limit runs out, however slow the machine is. Sockets go on working. */
  pause(): void
  resume(): void
  /** Moves the clock on at once, as if the event loop had been blocked for so long. */
  block(ms: number): void
}

let skippedMs = 0
let limitMs = performance.now() + TURN_MAX_MS

/** The time of this thread, without what its turns took above `TURN_MAX_MS`. */
export function threadMs(): number {
  return Math.min(limitMs, performance.now() - skippedMs)
}

setInterval(() => {
  const realMs = performance.now()
  const nowMs = Math.min(limitMs, realMs - skippedMs)
  skippedMs = realMs - nowMs
  limitMs = nowMs + TURN_MAX_MS
}, TURN_MAX_MS / 2).unref()

export function patientRuntime(): PatientRuntime {
  const runtime = createNodeRuntime()
  const real = runtime.clock
  let behindMs = 0
  let pausedAtMs: number | undefined
  const monotonic = (): number => pausedAtMs ?? threadMs() - behindMs
  const wallOffsetMs = real.wall() - monotonic()
  const clock = plainClock({
    monotonic,
    wall: () => Math.round(wallOffsetMs + monotonic()),
    soon: run => real.soon(run),
    next: run => process.nextTick(run),
    setTimer(delayMs, run) {
      const dueMs = monotonic() + delayMs
      const check = (): void => {
        const leftMs = dueMs - monotonic()
        if (leftMs > 0) timer = real.setTimer(leftMs, check)
        else run()
      }
      let timer = real.setTimer(delayMs, check)
      return { cancel: () => timer.cancel() }
    },
  })
  return {
    ...runtime,
    clock,
    pause() {
      pausedAtMs = monotonic()
    },
    block(ms) {
      behindMs -= ms
    },
    resume() {
      if (pausedAtMs !== undefined) behindMs = threadMs() - pausedAtMs
      pausedAtMs = undefined
    },
  }
}
