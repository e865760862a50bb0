import { InvalidOptionError } from '../../base/errors.js'

/** Reserved attribute: the cookie of another session library. It changes with every request. */
export const COOKIE = '\u0000cookie'

/** A cookie as a session library keeps it. */
export type CookieData = Readonly<Record<string, unknown>>

/** A cookie as our stores keep it. */
export interface StoredCookie {
  readonly data: CookieData
  /** How long the session lives after its last access. Null: as long as the manager says. */
  readonly lifetimeMs: number | null
  /** When the cookie expires, by the clock that all members share. Only if an access to the session moves the expiry. */
  readonly endsAtMs?: number
  /** Set if the application has assigned `secure: false` over HTTPS, in place of the option `auto`. */
  readonly isNeverSecure?: true
}

/**
 * The cookie to store, made from that of a session library. One with an infinite `maxAge` has no date. `isChecked`: the
 * library itself reports an invalid date; the session is then stored without an expiry.
 *
 * @throws {InvalidOptionError} if the expiry is an invalid date, unless `isChecked`
 */
export function cookieFrom(cookie: unknown, wallMs: number, isChecked = false): StoredCookie {
  const given = cookie as { toJSON?: () => unknown } | undefined
  const data = { ...((typeof given?.toJSON === 'function' ? given.toJSON() : given) as Record<string, unknown>) }
  const maxAge = data.originalMaxAge ?? data.maxAge
  // express-session takes a number as `maxAge`, but turns it into a date only when the response ends.
  if (typeof data.expires === 'number' && data.expires === data.originalMaxAge) data.expires += wallMs
  const isWritten = typeof data.expires === 'string' || typeof data.expires === 'number'
  const expires = isWritten ? new Date(data.expires as string | number) : data.expires
  if (!(expires instanceof Date)) return { data, lifetimeMs: typeof maxAge === 'number' ? maxAge : null }
  if (!Number.isNaN(expires.getTime())) {
    return { data: { ...data, expires }, lifetimeMs: expires.getTime() - wallMs }
  }
  if (maxAge === Infinity) return { data: { ...data, expires: null }, lifetimeMs: Infinity }
  if (!isChecked) throw new InvalidOptionError('cookie.expires', 'a valid date', data.expires)
  return { data: { ...data, expires: null, originalMaxAge: null }, lifetimeMs: null }
}
