import { encodeValue } from '../../channel/wire/value-codec.js'
import type { Session } from '../../sessions/session/session.js'
import type { HttpSessions } from '../requests/http-sessions.js'
import type { StoredCookie } from './stored-cookie.js'
import {
  ageOf,
  COOKIE,
  type CookieData,
  cookieFrom,
  expiryOf,
  hasRunOut,
  type IdleTimeouts,
  isOver,
  onOwnClock,
  onSharedClock,
  sameButExpiry,
  setIdleTimeout,
  shownExpiry,
  storedCookieOf,
} from './stored-cookie.js'

/** A new expiry is sent to the other members only if it moved by more than this share of the lifetime. */
const TOUCH_SHARE = 1 / 20
const TOUCH_MAX_MS = 60_000

/**
 * The expiry of a session library's cookie, which is stored with the session. The library moves it at every request, but it is written
 * only if it has moved far enough.
 */
export class CookieExpiry {
  readonly #sessions: () => HttpSessions
  readonly #timeouts: IdleTimeouts
  readonly #touchAfterMs: number | undefined

  /** `sessions` is a function, because the cluster may still be starting. */
  constructor(sessions: () => HttpSessions, timeouts: IdleTimeouts, touchAfterMs: number | undefined) {
    this.#sessions = sessions
    this.#timeouts = timeouts
    this.#touchAfterMs = touchAfterMs
  }

  /** Whether a session has been idle for longer than its cookie lasts. */
  hasExpired(view: Session): boolean {
    const lifetimeMs = storedCookieOf(view)?.lifetimeMs ?? null
    return lifetimeMs !== null && view.idleMs >= lifetimeMs + this.#slackMs(lifetimeMs)
  }

  /** Whether nothing but its expiry distinguishes a cookie from the stored one. */
  isOnlyRenewed(view: Session, cookie: StoredCookie): boolean {
    return sameButExpiry(this.#knownCookie(view)?.data ?? {}, cookie.data)
  }

  /** Whether the application set the cookie's expiry to the past in order to end the session. */
  isToEnd(view: Session | undefined, cookie: StoredCookie): boolean {
    return isOver(cookie) && !hasRunOut(cookie, view === undefined ? undefined : this.#knownCookie(view))
  }

  /** Stores the cookie if more than its expiry differs, or the expiry differs much. Returns whether it did. */
  store(view: Session, cookie: StoredCookie, always: boolean): boolean {
    const stored = this.#knownCookie(view)
    // The cookie expired while the request was running. The request is an access to the session, so keep the stored cookie.
    if (isOver(cookie)) return false
    const apart = Math.abs(expiryOf(cookie.data) - expiryOf(stored?.data))
    const near = apart <= this.#slackMs(ageOf(cookie))
    if (!always && stored !== undefined && near && sameButExpiry(stored.data, cookie.data)) return false
    setIdleTimeout(view, cookie.lifetimeMs, this.#timeouts, this.#sessions())
    view.setReserved(COOKIE, encodeValue(onSharedClock(cookie, this.#aheadMs())))
    return true
  }

  #knownCookie(view: Session): StoredCookie | undefined {
    const stored = storedCookieOf(view)
    return stored?.endsAtMs === undefined ? stored : onOwnClock(stored, this.#aheadMs())
  }

  /** How many milliseconds this host's clock is ahead of the clock that all members share. */
  #aheadMs(): number {
    return this.#sessions().manager.wallMs() - this.#sessions().manager.clusterMs()
  }

  /** By how many milliseconds the stored expiry may be too early, because smaller moves are not written. */
  #slackMs(lifetimeMs: number): number {
    return this.#touchAfterMs ?? Math.min(TOUCH_MAX_MS, lifetimeMs * TOUCH_SHARE)
  }

  cookieFrom(cookie: unknown, isChecked = false): StoredCookie {
    return cookieFrom(cookie, this.#sessions().manager.wallMs(), isChecked)
  }

  /** The cookie to show to a session library. Undefined if none is stored. */
  cookieOf(view: Session): CookieData | undefined {
    const stored = this.#knownCookie(view)
    if (stored === undefined || !(stored.data.expires instanceof Date)) return stored?.data
    const use = {
      wallMs: this.#sessions().manager.wallMs(),
      idleMs: view.idleMs,
      slackMs: this.#slackMs(ageOf(stored)),
    }
    return { ...stored.data, expires: shownExpiry(stored.data, use) }
  }
}
