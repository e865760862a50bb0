import { SessionUnavailableError, TribelineError } from '../../base/errors.js'

/** Gives an error the properties for which web frameworks respond with 503 and `Retry-After`. */
export function temporary<E extends Error>(error: E): E {
  const { status, statusCode, expose, headers } = new SessionUnavailableError()
  return Object.assign(error, { status, statusCode, expose, headers })
}

/** Whether a request that failed with this error can succeed later, or on another member. */
export function isTemporary(error: unknown): boolean {
  return error instanceof TribelineError && (error as { status?: unknown }).status === 503
}

/** Rejects with a SessionUnavailableError. The process goes on if the caller ignores the promise. */
export function unavailable(message?: string): Promise<never> {
  return ignorable(Promise.reject(new SessionUnavailableError(message)))
}

/** Returns the same promise. If it rejects and nobody awaits it, the process goes on. */
export function ignorable<T>(promise: Promise<T>): Promise<T> {
  promise.catch(() => {})
  return promise
}
