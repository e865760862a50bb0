import { inspect } from 'node:util'
import { warn } from '../../../base/warnings.js'

/** A callback as express-session calls it, with the error if there was one. */
export type SessionCallback = (error?: unknown) => void

type Callback<T extends unknown[]> = (error?: unknown, ...values: T) => void

/**
 * Starts a method of the session API, and treats an exception in the application's callback as connect-redis does: the callback is
 * called again, with that error. If it throws although it got an error, that is an unhandled rejection, unless the caller of the method
 * can still catch it. Many callbacks ignore their argument, so each exception also causes a warning.
 */
export function withCallback<T extends unknown[]>(
  callback: Callback<T> | undefined,
  start: (done: Callback<T> | undefined) => void,
): void {
  if (typeof callback !== 'function') return start(undefined)
  let hasReturned = false
  const done = (...args: unknown[]): void => {
    try {
      Reflect.apply(callback, undefined, args)
    } catch (error) {
      warn('TRIBELINE_CALLBACK_FAILED', `The callback of a session method has thrown: ${inspect(error)}`)
      if (error && !args[0]) return done(error)
      if (!hasReturned) throw error
      void Promise.reject(error)
    }
  }
  start(done)
  hasReturned = true
}

/** Runs `work`, and calls back later and outside of promises. Without a callback, an exception of `work` is thrown. */
export function callBack(callback: SessionCallback | undefined, work: () => unknown): void {
  withCallback(callback, done => {
    const later = (...error: unknown[]): void => done && process.nextTick(done, ...error)
    try {
      Promise.resolve(work()).then(() => later(), later)
    } catch (error) {
      if (done === undefined) throw error
      later(error)
    }
  })
}
