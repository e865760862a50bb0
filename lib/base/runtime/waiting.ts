import type { Clock } from './runtime.js'
import { TimeLimit } from './time-limit.js'

const POLL_MS = 20

/** Resolves after `ms` milliseconds. */
export function sleep(clock: Clock, ms: number): Promise<void> {
  return new Promise(resolve => void clock.setTimer(ms, resolve))
}

/** Resolves when `isDone` returns true, or after a {@link TimeLimit} of `timeoutMs`. */
export async function pollUntil(clock: Clock, isDone: () => boolean, timeoutMs: number): Promise<void> {
  const limit = new TimeLimit(clock, timeoutMs)
  while (!isDone() && limit.leftMs > 0) await sleep(clock, POLL_MS)
  limit.cancel()
}
