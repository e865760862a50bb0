import type { Runtime } from '../../lib/base/runtime/runtime.js'
import { patientRuntime } from './patient-runtime.js'
import { plainClock } from './plain-runtime.js'

const startedAt = Date.now()

/**
 * A `patientRuntime` whose clock runs several times faster. A member with it waits for less time, and needs no
 * other options. All members of a group need the same factor.
 */
export function fasterRuntime(factor: number): Runtime {
  const runtime = patientRuntime()
  const { clock } = runtime
  const faster = plainClock({
    wall: () => startedAt + (clock.wall() - startedAt) * factor,
    monotonic: () => clock.monotonic() * factor,
    setTimer: (delayMs, run) => clock.setTimer(delayMs / factor, run),
    soon: run => clock.soon(run),
  })
  return { ...runtime, clock: faster }
}
