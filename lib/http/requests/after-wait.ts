import { SessionUnavailableError } from '../../base/errors.js'
import type { RequestQueue } from '../../base/load/request-queue.js'
import { nextTurn } from '../../base/runtime/node-clock.js'
import { runWhenFresh } from '../../replication/repair/fresh-waits.js'
import type { HttpSessions } from './http-sessions.js'

// Taken at load, because the fake timers of an application's tests would keep a waiting request from continuing.
const { nextTick } = process

/** Calls `run` after a promise that never rejects, and outside of it: so an error in `run` is an uncaught exception. */
export function callAfter<T>(promise: Promise<T>, run: (value: T) => void): void {
  void promise.then(value => nextTick(run, value))
}

/** Calls `run` after the input of this turn of the event loop. A request that has just left the queue keeps its place instead. */
export function callAfterInput(queue: RequestQueue | undefined, run: () => void): void {
  if (queue?.isServing === true) nextTick(run)
  else nextTurn(run)
}

/** The error of a request that gave up waiting for this member to catch up. */
export function pausedTooOften(): SessionUnavailableError {
  return new SessionUnavailableError('This process was paused again and again, so its sessions are not up to date')
}

/** Resolves to true when this member has caught up, or to false if that takes too long. Never rejects. */
export function untilFresh(sessions: HttpSessions): Promise<boolean> {
  return runWhenFresh(
    () => sessions.manager.whenFresh() === undefined,
    () => sessions.manager.waitForFresh(),
    isFresh => isFresh,
  )
}
