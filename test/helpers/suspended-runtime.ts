import { createNodeRuntime } from '../../lib/base/runtime/node-runtime.js'
import type { Runtime } from '../../lib/base/runtime/runtime.js'
import { plainClock } from './plain-runtime.js'

/** A running process reads the clock far more often than this. A longer gap means that it was stopped. */
const STOPPED_MS = 1_000

/** The host's runtime, but time spent stopped is missing from the monotonic clock, as if the machine had been suspended. */
export function suspendedRuntime(): Runtime {
  const runtime = createNodeRuntime()
  const { clock } = runtime
  let lookedAtMs = clock.monotonic()
  let leftOutMs = 0
  const monotonic = (): number => {
    const nowMs = clock.monotonic()
    if (nowMs - lookedAtMs > STOPPED_MS) leftOutMs += nowMs - lookedAtMs
    lookedAtMs = nowMs
    return nowMs - leftOutMs
  }
  const own = plainClock({
    wall: () => clock.wall(),
    monotonic,
    setTimer: (delayMs, run) => clock.setTimer(delayMs, run),
    soon: run => clock.soon(run),
  })
  return { ...runtime, clock: own }
}
