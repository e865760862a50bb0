import { performance } from 'node:perf_hooks'

/** Milliseconds by a clock that only goes forward, even if somebody sets the host's time. To measure how long something took. */
export function steadyMs(): number {
  return performance.now()
}
