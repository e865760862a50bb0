import { setTimeout as delay } from 'node:timers/promises'

/** The result of a promise, or undefined if it takes longer than `limitMs`. */
export async function within<T>(limitMs: number, promise: Promise<T>): Promise<T | undefined> {
  const done = new AbortController()
  const late = delay(limitMs, undefined, { signal: done.signal, ref: false }).catch(() => undefined)
  const result = await Promise.race([promise, late])
  done.abort()
  return result
}

/** The result of a promise. Rejects if it takes longer than `limitMs`. `what` says what the demo is waiting for. */
export async function waitFor<T>(what: string, limitMs: number, promise: Promise<T>): Promise<T> {
  const done = await within(
    limitMs,
    promise.then(value => ({ value })),
  )
  if (done === undefined) throw new Error(`Timeout: the demo has waited ${limitMs / 1_000} s for ${what}`)
  return done.value
}
