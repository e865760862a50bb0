import { Buffer } from 'node:buffer'
import type { Session } from '../../../sessions/session/session.js'
import { lifetimeSeconds, MAX_INTERVAL_SECONDS } from '../../../sessions/session/session-numbers.js'

/** Reserved attribute: `1` if the cookie stays when the browser closes, `0` if not. Default: the option `cookie`. */
const IS_LASTING = '\u0000cookieLasts'
const YES = Buffer.from('1')
const NO = Buffer.from('0')

/** How many milliseconds the browser keeps the session's cookie. Null: until it closes. */
export function cookieMaxAge(session: Session, application: { readonly maxAge?: number }): number | null {
  const own = session.reserved(IS_LASTING)
  const isLasting = own === undefined ? application.maxAge !== undefined : own[0] === YES[0]
  if (!isLasting) return null
  const { maxInactiveInterval, endsInMs = Infinity } = session
  const seconds = maxInactiveInterval > 0 ? maxInactiveInterval : MAX_INTERVAL_SECONDS
  // Whole seconds, as cookies count them. Rounded up, the cookie would outlive the end of the session.
  return Math.min(seconds, Math.floor(endsInMs / 1000)) * 1000
}

/** Whether the cookie's `maxAge` was set for this session alone, so that the browser's cookie may differ from it. */
export function hasOwnMaxAge(session: Session): boolean {
  return session.reserved(IS_LASTING) !== undefined
}

/**
 * Lets a session and its cookie end after so many milliseconds without access, from one second to a hundred years. Null:
 * the cookie ends when the browser closes, and the session's lifetime stays as it is. Stored with the next write.
 */
export function setCookieMaxAge(session: Session, maxAgeMs: number | null): void {
  if (maxAgeMs !== null) session.maxInactiveInterval = lifetimeSeconds(maxAgeMs)
  session.setReserved(IS_LASTING, maxAgeMs === null ? NO : YES)
}
