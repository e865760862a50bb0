import { encodeValue } from '../../channel/wire/value-codec.js'
import { COOKIE, type CookieData, type StoredCookie } from '../../sessions/session/library-cookie.js'
import type { Session } from '../../sessions/session/session.js'
import { OWN_CODEC } from '../../sessions/session/session-codec.js'
import { sameBytes } from '../../sessions/session/session-delta.js'
import { uncappedIdleOf } from '../../sessions/session/session-lifetime.js'
import { lifetimeSeconds } from '../../sessions/session/session-numbers.js'

export { COOKIE, type CookieData, cookieFrom, type StoredCookie } from '../../sessions/session/library-cookie.js'

/** Two values of `originalMaxAge` that differ by less are the same. */
const DRIFT_MAX_MS = 10
/** Two clocks that differ by less are treated as the same: members know their shared time only this exactly. */
const CLOCKS_APART_MS = 1_000
const DATE_MAX_MS = 8.64e15

/** The cookie that was decoded or stored last. If cookies have no expiry, all sessions of an application have the same bytes. */
let lastCookie: { readonly bytes: Uint8Array; readonly cookie: StoredCookie } | undefined
/** By the identity of the stored bytes, so an entry ends with its value. */
const decoded = new WeakMap<Uint8Array, StoredCookie>()

/** The stored cookie of a session. Do not change it. */
export function storedCookieOf(view: Session): StoredCookie | undefined {
  const bytes = view.reserved(COOKIE)
  if (bytes === undefined) return undefined
  const known = decoded.get(bytes)
  if (known !== undefined) return known
  if (lastCookie !== undefined && sameBytes(lastCookie.bytes, bytes)) return lastCookie.cookie
  try {
    const { data, lifetimeMs, endsAtMs, isNeverSecure } = OWN_CODEC.decode(bytes) as StoredCookie
    const cookie = {
      data: { ...data },
      lifetimeMs: typeof lifetimeMs === 'number' ? lifetimeMs : null,
      ...(typeof endsAtMs === 'number' ? { endsAtMs } : {}),
      ...(isNeverSecure === true ? { isNeverSecure } : {}),
    }
    lastCookie = { bytes, cookie }
    decoded.set(bytes, cookie)
    return cookie
  } catch {
    // Another release's cookie: the session is still good, and the next save writes ours.
    return undefined
  }
}

/** Adds a cookie to the next write of a session. The response that follows needs it again, so do not change it afterwards. */
export function storeCookie(view: Session, cookie: StoredCookie): void {
  lastCookie = { bytes: encodeValue(cookie), cookie }
  view.setReserved(COOKIE, lastCookie.bytes)
}

/** Adds the expiry by the clock that all members share. `aheadMs`: how much this host's clock is ahead of it. */
export function onSharedClock(cookie: StoredCookie, aheadMs: number): StoredCookie {
  const { expires, originalMaxAge } = cookie.data
  // An expiry without an age was set by the application as a date, which every host compares with its own clock.
  if (!(expires instanceof Date) || typeof originalMaxAge !== 'number') return cookie
  return { ...cookie, endsAtMs: expires.getTime() - aheadMs }
}

/** Changes the expiry to this host's clock, whichever host wrote the cookie. */
export function onOwnClock(cookie: StoredCookie, aheadMs: number): StoredCookie {
  const { data, endsAtMs } = cookie
  if (endsAtMs === undefined || Math.abs(endsAtMs + aheadMs - expiryOf(data)) <= CLOCKS_APART_MS) return cookie
  return { ...cookie, data: { ...data, expires: new Date(endsAtMs + aheadMs) } }
}

/** When a cookie expires. 0: never. NaN without a cookie, because it is not close to any other value. */
export function expiryOf(cookie: CookieData | undefined): number {
  if (cookie === undefined) return Number.NaN
  return cookie.expires instanceof Date ? cookie.expires.getTime() : 0
}

/** Whether two cookies are equal apart from their expiry. */
export function sameButExpiry(a: CookieData, b: CookieData): boolean {
  // express-session computes the age from the expiry at every touch, and may lose a millisecond.
  const [ageA, ageB] = [Number(a.originalMaxAge ?? 0), Number(b.originalMaxAge ?? 0)]
  return (ageA === ageB || Math.abs(ageA - ageB) <= DRIFT_MAX_MS) && hasAll(a, b) && hasAll(b, a)
}

/** Whether `b` has all properties of `a`. In a cookie that was loaded, properties that were never set are undefined. */
function hasAll(a: CookieData, b: CookieData): boolean {
  for (const name of Object.keys(a)) {
    if (name !== 'expires' && name !== 'originalMaxAge' && (a[name] ?? null) !== (b[name] ?? null)) return false
  }
  return true
}

/** By how many milliseconds an access extends the cookie's lifetime. */
export function ageOf({ data: { originalMaxAge }, lifetimeMs }: StoredCookie): number {
  return typeof originalMaxAge === 'number' ? Math.max(0, originalMaxAge) : (lifetimeMs ?? 0)
}

/** The options that decide a session's idle timeout beside its cookie, in seconds. */
export interface IdleTimeouts {
  readonly ttl?: number | undefined
  readonly maxInactiveInterval?: number | undefined
}

/** Sets the idle timeout for a cookie with this lifetime. Call it before that cookie is stored. */
export function setIdleTimeout(
  view: Session,
  lifetimeMs: number | null,
  options: IdleTimeouts,
  cluster?: { readonly defaultIdleSeconds: number },
): void {
  const { ttl, maxInactiveInterval } = options
  const seconds = lifetimeMs === null ? (ttl ?? maxInactiveInterval) : lifetimeMs / 1_000
  if (seconds !== undefined)
    view.maxInactiveInterval = lifetimeSeconds(Math.min(seconds, maxInactiveInterval ?? seconds) * 1_000)
  else if (cluster !== undefined && hasIdleTimeoutOfCookie(view)) view.maxInactiveInterval = cluster.defaultIdleSeconds
}

function hasIdleTimeoutOfCookie(view: Session): boolean {
  const lifetimeMs = storedCookieOf(view)?.lifetimeMs ?? null
  return lifetimeMs !== null && lifetimeSeconds(lifetimeMs) === uncappedIdleOf(view)
}

/** Whether the cookie has expired, so that its session should end. */
export function isOver({ lifetimeMs }: StoredCookie): boolean {
  return lifetimeMs !== null && lifetimeMs <= 0
}

/** Whether an expired cookie expired during this request. If not, the application ended the session that way. */
export function hasRunOut(cookie: StoredCookie, stored: StoredCookie | undefined): boolean {
  if (stored === undefined || !(stored.data.expires instanceof Date)) return false
  return expiryOf(cookie.data) >= expiryOf(stored.data) && sameButExpiry(stored.data, cookie.data)
}

/** When and how a cookie is shown to a session library. */
interface CookieUse {
  readonly wallMs: number
  /** Since the last access that this member knows of. */
  readonly idleMs: number
  /** By how many milliseconds the stored expiry may be too early, because smaller moves are not written. */
  readonly slackMs: number
}

/**
 * The expiry to show to a session library. It is never before the session's real end. Close to the end it is the latest
 * possible time, because another member may know of a later access.
 */
export function shownExpiry({ expires, originalMaxAge }: CookieData, { wallMs, idleMs, slackMs }: CookieUse): unknown {
  if (!(expires instanceof Date)) return expires
  const storedMs = expires.getTime()
  // Without an age, the application set the date itself, and an access does not move it.
  if (typeof originalMaxAge !== 'number' || originalMaxAge <= 0) return new Date(storedMs)
  const latestMs = Math.min(storedMs + slackMs, DATE_MAX_MS)
  const leftMs = originalMaxAge - idleMs
  return new Date(leftMs > slackMs ? Math.min(Math.max(wallMs + leftMs, storedMs), latestMs) : latestMs)
}
