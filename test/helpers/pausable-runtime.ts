import { createNodeRuntime } from '../../lib/runtime/node-runtime.js'
import type { Clock, Runtime } from '../../lib/runtime/runtime.js'

/** The host's runtime, with a clock that a test can stop. All members of a group need the same one. */
export interface PausableRuntime extends Runtime {
  /** Until `resume`, no time limit runs out, however slow the machine is. Sockets go on working. */
  pause(): void
  resume(): void
}

export function pausableRuntime(): PausableRuntime {
  const runtime = createNodeRuntime()
  const real = runtime.clock
  const wallOffsetMs = real.wall() - real.monotonic()
  let behindMs = 0
  let pausedAtMs: number | undefined
  const monotonic = (): number => pausedAtMs ?? real.monotonic() - behindMs
  const clock: Clock = {
    monotonic,
    wall: () => Math.round(wallOffsetMs + monotonic()),
    soon: run => real.soon(run),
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
    resume() {
      behindMs = real.monotonic() - monotonic()
      pausedAtMs = undefined
    },
  }
}
