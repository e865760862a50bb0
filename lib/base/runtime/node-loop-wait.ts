import { monitorEventLoopDelay } from 'node:perf_hooks'
import type { WaitMeter } from './runtime.js'

/** Each look wakes the process up. */
const RESOLUTION_MS = 100
const NS_PER_MS = 1e6

/** Measures how long input waits until the event loop takes it. */
export function measureLoopWaits(): WaitMeter {
  const turns = monitorEventLoopDelay({ resolution: RESOLUTION_MS })
  turns.enable()
  return {
    read() {
      const { mean, stddev } = turns
      turns.reset()
      // Input is more likely to arrive in a long turn than in a short one, and then waits for half of it.
      const waitMs = mean > 0 ? (mean + stddev ** 2 / mean) / 2 / NS_PER_MS : 0
      return Math.max(0, waitMs - RESOLUTION_MS / 2)
    },
    stop: () => void turns.disable(),
  }
}
