import { Buffer } from 'node:buffer'
import type { Session } from '../../sessions/session/session.js'
import { uncappedIdleOf } from '../../sessions/session/session-lifetime.js'
import { lifetimeSeconds, MAX_INTERVAL_SECONDS, readNumber } from '../../sessions/session/session-numbers.js'

/**
 * Reserved attribute: `1` if the cookie stays when the browser closes, `0` if not. Default: the option `cookie`. The seconds that were set
 * follow the `1`, except in sessions of 0.5.0 and before.
 */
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

/** Where the idle timeout comes from if a session's cookie has no lifetime of its own. */
export interface IdleDefaults {
  readonly options: { readonly maxAge?: number }
  readonly sessions: { readonly defaultIdleSeconds: number }
}

/**
 * Lets a session and its cookie end after so many milliseconds without access, from one second to a hundred years. Null: the cookie
 * ends when the browser closes, and an idle timeout that came from it gives way to the default. Stored with the next write.
 */
export function setCookieMaxAge(session: Session, maxAgeMs: number | null, { options, sessions }: IdleDefaults): void {
  if (maxAgeMs !== null) session.maxInactiveInterval = lifetimeSeconds(maxAgeMs)
  else if (hasIdleTimeoutOfCookie(session, options)) session.maxInactiveInterval = sessions.defaultIdleSeconds
  session.setReserved(IS_LASTING, maxAgeMs === null ? NO : Buffer.from(`1${lifetimeSeconds(maxAgeMs)}`))
}

function hasIdleTimeoutOfCookie(session: Session, { maxAge }: IdleDefaults['options']): boolean {
  const own = session.reserved(IS_LASTING)
  const seconds = uncappedIdleOf(session)
  if (own === undefined) return maxAge !== undefined && lifetimeSeconds(maxAge) === seconds
  return own[0] === YES[0] && (readNumber(own.subarray(1)) ?? seconds) === seconds
}
