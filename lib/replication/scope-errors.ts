import { Warnings } from '../base/warnings.js'
import { interceptorOf } from '../channel/interceptor.js'

/** Where an error came from: this library, or a listener of the application. */
export type ScopeErrorSource = 'internal' | 'listener'

/** Catches, counts and reports the errors around a replica, so that none of them ends the process or stops a merge. */
export class ScopeErrors {
  /** Errors of the library itself. */
  internal = 0
  /** Errors that listeners of the application threw. */
  listener = 0
  readonly #warnings = new Warnings()
  readonly #onError: ((error: unknown, source: ScopeErrorSource) => void) | undefined

  /** @param onError - receives every error; without it, the first ten become process warnings */
  constructor(onError?: (error: unknown, source: ScopeErrorSource) => void) {
    this.#onError = onError
  }

  /** Runs code of the library. If it throws, returns `otherwise`: bytes from the network must not end the process. */
  guard<T>(otherwise: T, run: () => T): T {
    try {
      return run()
    } catch (error) {
      this.bugFound(error)
      return otherwise
    }
  }

  bugFound(error: unknown): void {
    if (interceptorOf(error) !== undefined) return this.listenerThrew(error)
    this.internal++
    this.#report(error, 'internal')
  }

  listenerThrew(error: unknown): void {
    this.listener++
    this.#report(error, 'listener')
  }

  #report(error: unknown, source: ScopeErrorSource): void {
    if (this.#onError !== undefined) this.#onError(error, source)
    else {
      const warning = error instanceof Error ? error : new Error(String(error))
      const code = source === 'internal' ? 'TRIBELINE_INTERNAL_ERROR' : 'TRIBELINE_LISTENER_ERROR'
      const name = interceptorOf(error)
      const text = name === undefined ? warning.message : `The interceptor "${name}" has thrown: ${warning.message}`
      this.#warnings.emit(code, text, `error ${this.internal + this.listener}`, {
        detail: warning.stack ?? '',
      })
    }
  }
}
