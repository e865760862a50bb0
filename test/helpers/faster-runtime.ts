import { createNodeRuntime } from '../../lib/base/runtime/node-runtime.js'
import type { Clock, Runtime } from '../../lib/base/runtime/runtime.js'

const startedAt = Date.now()

/**
 * The host's runtime with a clock that runs several times faster. A member with it waits for less time, and needs no
 * other options. All members of a group need the same factor.
 */
export function fasterRuntime(factor: number): Runtime {
  const runtime = createNodeRuntime()
  const { clock } = runtime
  const faster: Clock = {
    wall: () => startedAt + (clock.wall() - startedAt) * factor,
    monotonic: () => clock.monotonic() * factor,
    setTimer: (delayMs, run) => clock.setTimer(delayMs / factor, run),
    soon: run => clock.soon(run),
  }
  return { ...runtime, clock: faster }
}
