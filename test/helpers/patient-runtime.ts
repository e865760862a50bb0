import { createNodeRuntime } from '../../lib/base/runtime/node-runtime.js'
import type { Clock, Runtime } from '../../lib/base/runtime/runtime.js'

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

export function patientRuntime(): PatientRuntime {
  const runtime = createNodeRuntime()
  const real = runtime.clock
  const wallOffsetMs = real.wall() - real.monotonic()
  let behindMs = 0
  let pausedAtMs: number | undefined
  let limitMs = real.monotonic() + TURN_MAX_MS
  const monotonic = (): number => pausedAtMs ?? Math.min(limitMs, real.monotonic() - behindMs)
  const goOn = (): void => {
    const realMs = real.monotonic()
    const nowMs = monotonic()
    behindMs = realMs - nowMs
    limitMs = nowMs + TURN_MAX_MS
  }
  setInterval(goOn, TURN_MAX_MS / 2).unref()
  const clock: Clock = {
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
  }
  return {
    ...runtime,
    clock,
    pause() {
      pausedAtMs = monotonic()
    },
    block(ms) {
      behindMs -= ms
      limitMs += ms
    },
    resume() {
      goOn()
      pausedAtMs = undefined
    },
  }
}
