import type { Clock } from './runtime.js'

const POLL_MS = 20

/** Resolves after `ms` milliseconds. */
export function sleep(clock: Clock, ms: number): Promise<void> {
  return new Promise(resolve => void clock.setTimer(ms, resolve))
}

/** Resolves when `isDone` returns true, or after `timeoutMs`. */
export async function pollUntil(clock: Clock, isDone: () => boolean, timeoutMs: number): Promise<void> {
  const endMs = clock.monotonic() + timeoutMs
  while (!isDone() && clock.monotonic() < endMs) await sleep(clock, POLL_MS)
}
