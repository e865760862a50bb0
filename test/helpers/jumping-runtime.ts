import { createNodeRuntime } from '../../lib/base/runtime/node-runtime.js'
import type { Runtime } from '../../lib/base/runtime/runtime.js'
import { plainClock } from './plain-runtime.js'

/** The host's runtime, with clocks that jump as after a freeze. If the machine was suspended, the monotonic one does not. */
export interface JumpingRuntime extends Runtime {
  jump(ms: number, wasSuspended?: boolean): void
}

export function jumpingRuntime(): JumpingRuntime {
  const runtime = createNodeRuntime()
  const real = runtime.clock
  let [wallMs, monotonicMs] = [0, 0]
  const clock = plainClock({
    wall: () => real.wall() + wallMs,
    monotonic: () => real.monotonic() + monotonicMs,
    setTimer: (delayMs, run) => real.setTimer(delayMs, run),
    soon: run => real.soon(run),
  })
  return {
    ...runtime,
    clock,
    jump(ms, wasSuspended = false) {
      wallMs += ms
      if (!wasSuspended) monotonicMs += ms
    },
  }
}
