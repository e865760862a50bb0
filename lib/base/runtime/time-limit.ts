import type { Clock, Timer } from './runtime.js'

/**
 * A time limit for a response runs in this many steps, so that a pause of this process uses up only one of them. During a pause
 * the request may not even have been sent, and no response is read.
 */
export const TIMEOUT_STEPS = 4

/** As `clock.setTimer`, for the time limit of a response; see {@link TIMEOUT_STEPS}. */
export function setRunningTimer(clock: Clock, timeoutMs: number, run: () => void): Timer {
  let stepsLeft = TIMEOUT_STEPS
  const step = (): void => {
    if (--stepsLeft === 0) run()
    else timer = clock.setTimer(timeoutMs / TIMEOUT_STEPS, step)
  }
  let timer = clock.setTimer(timeoutMs / TIMEOUT_STEPS, step)
  return { cancel: () => timer.cancel() }
}
