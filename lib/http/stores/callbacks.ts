import type { IncomingMessage } from 'node:http'
import type { RequestQueue } from '../../base/load/request-queue.js'
import { warnOfLateWrite } from '../../base/warnings.js'
import { callWhenFresh } from '../../replication/repair/fresh-waits.js'
import { traceLoad } from '../../sessions/session/diagnostics.js'
import { isAtOnce } from '../../sessions/session/receipts.js'
import { startFailed } from '../requests/admit/after-start.js'
import { callAfter, pausedTooOften } from '../requests/after-wait.js'
import type { Needed, StoredSessions } from './stored-sessions.js'

/** A callback of a store's method. Optional. */
export type Callback<T extends unknown[]> = (error?: unknown, ...values: T) => void

/** Runs `work` when the session is here and up to date, and calls back with its result or its error. */
export function respond<T>(
  stored: StoredSessions<never>,
  needed: Needed | undefined,
  callback: Callback<[T?]> | undefined,
  work: () => T | Promise<T>,
): void {
  callWhenHere(stored, needed, callback, () => {
    let result: T | Promise<T>
    try {
      result = work()
    } catch (error) {
      if (callback === undefined) throw error
      return callback(error)
    }
    if (result instanceof Promise) {
      // Call back outside the promise, so that an error of the callback is not an unhandled rejection.
      result.then(
        value => process.nextTick(() => succeed(callback, value)),
        error => process.nextTick(() => callback?.(error)),
      )
    } else succeed(callback, result)
  })
}

/** As {@link respond}, for the call by which a session library loads the session of a request. */
export function respondToGet<T>(
  stored: StoredSessions<never>,
  sid: string,
  callback: Callback<[T?]> | undefined,
  find: () => T | Promise<T>,
): void {
  if (callback === undefined) return respond(stored, { sid }, callback, find)
  const endTrace = traceLoad('store')
  const loaded: Callback<[T?]> = (error, ...found) => {
    if (error) stored.countFailure('read_failed', error)
    endTrace?.(error)
    callback(error, ...found)
  }
  respond(stored, { sid }, loaded, find)
}

/** Undefined before the cluster has started. */
export function queueOfStore({ start }: StoredSessions<never>): RequestQueue | undefined {
  return start.now?.sessions.manager.memberLoad?.queue
}

/** Passes the `get` of a request through the request queue, and also its result if the session had to be loaded. */
export function getInTurn<T extends unknown[]>(
  queue: RequestQueue | undefined,
  callback: Callback<T> | undefined,
  get: (done: Callback<T> | undefined) => void,
  request: IncomingMessage | undefined = queue?.request,
): void {
  if (callback === undefined || queue === undefined) return get(callback)
  callInTurn(queue.enter('session', request), () => {
    let hasReturned = false
    const resume = queue.keepPaused()
    get((...result) => {
      resume?.()
      callInTurn(hasReturned ? queue.enter('resumed', request) : undefined, () => callback(...result))
    })
    hasReturned = true
  })
}

function callInTurn(turn: Promise<void> | undefined, run: () => void): void {
  if (turn === undefined) run()
  else callAfter(turn, run)
}

function succeed<T>(callback: Callback<[T?]> | undefined, result: T): void {
  if (result === undefined) callback?.(null)
  else callback?.(null, result)
}

/** Runs `work` when the session is here and up to date, and calls back when its write is acknowledged, or with an error. */
export function settle(
  stored: StoredSessions<never>,
  needed: Needed | undefined,
  callback: Callback<[]> | undefined,
  work: () => Promise<unknown> | undefined,
): void {
  respond(stored, needed && { isWrite: true, ...needed }, callback && (error => callback(error)), () => {
    const receipt = work()
    if (receipt === undefined || isAtOnce(receipt)) return undefined
    return queueOfStore(stored)?.hold('resumed', receipt) ?? receipt
  })
}

function callWhenHere(
  stored: StoredSessions<never>,
  needed: Needed | undefined,
  callback: ((error: unknown) => void) | undefined,
  run: () => void,
): void {
  const fail = (error: unknown): void => callback?.(error)
  if (stored.start.now === undefined) {
    return callAfter(stored.start.wait(), started =>
      started ? callWhenHere(stored, needed, callback, run) : fail(startFailed()),
    )
  }
  const { sessions } = stored
  if (needed?.isWrite === true && sessions.manager.isStopped) warnOfLateWrite('a session')
  callWhenFresh(
    () => sessions.manager.whenFresh() === undefined,
    () => sessions.manager.waitForFresh(),
    isFresh => {
      if (!isFresh) fail(pausedTooOften())
      else if (needed === undefined) run()
      else stored.whenLoaded(needed, run, fail)
    },
  )
}
