import type { Session } from '../../../sessions/session/session.js'
import { cookieMaxAge, type IdleDefaults, setCookieMaxAge } from '../../cookies/cookie-lifetime.js'
import type { SessionCookieOptions } from '../../cookies/cookie-options.js'
import type { ClientConnection } from '../../cookies/session-cookie.js'
import { presentOf } from './present-view.js'

/**
 * `req.session.cookie`, as in express-session. You can set `maxAge` and `expires` for this one session, for example for
 * "remember me". The other properties show the application's option `cookie`; assigning to them throws a TypeError.
 */
export interface OwnCookie {
  /**
   * Milliseconds without access after which the session and its cookie end. Null: the cookie ends when the browser closes,
   * and the session after the cluster's idle timeout, or its own `maxInactiveInterval` if you have set that.
   * Stored with the next write of the session.
   */
  maxAge: number | null
  /** The moment at which `maxAge` runs out, as a date. */
  expires: Date | null
  /** Same as `maxAge`, because every access to the session starts the time again. */
  readonly originalMaxAge: number | null
  readonly path: string
  readonly httpOnly: boolean
  readonly sameSite: 'lax' | 'strict' | 'none'
  /** Whether the cookie is sent over TLS only. With the option `secure: 'auto'`: whether this request came over TLS. */
  readonly secure: boolean
  readonly domain: string | undefined
  readonly partitioned: boolean
}

interface OwnCookieDeps extends IdleDefaults {
  readonly session: Session
  readonly options: SessionCookieOptions
  readonly client: ClientConnection
  /** The current time in milliseconds since the epoch, by this host's clock. */
  readonly now: () => number
}

/** Makes the `cookie` property of one session. */
export function ownCookie({ session, options, client, sessions, now }: OwnCookieDeps): OwnCookie {
  const { path = '/', httpOnly = true, sameSite = 'lax', secure = 'auto', domain, partitioned = false } = options
  const lifetime = {
    get maxAge(): number | null {
      return cookieMaxAge(presentOf(session), options)
    },
    // Applications written for express-session also set `false`.
    set maxAge(maxAgeMs: number | null | undefined | false) {
      setCookieMaxAge(presentOf(session), maxAgeMs === undefined || maxAgeMs === false ? null : maxAgeMs, {
        options,
        sessions,
      })
    },
    get expires(): Date | null {
      return lifetime.maxAge === null ? null : new Date(now() + lifetime.maxAge)
    },
    set expires(date: Date | null | undefined | false) {
      lifetime.maxAge = date instanceof Date ? date.getTime() - now() : date
    },
  }
  const fixed: { readonly [Name in Exclude<keyof OwnCookie, keyof typeof lifetime>]: () => OwnCookie[Name] } = {
    originalMaxAge: () => lifetime.maxAge,
    path: () => path,
    httpOnly: () => httpOnly,
    sameSite: () => sameSite,
    secure: () => (secure === 'auto' ? client.isSecure : secure),
    domain: () => domain,
    partitioned: () => partitioned,
  }
  for (const [name, get] of Object.entries(fixed)) {
    const set = (value: unknown): void => {
      if (value !== get()) throw new TypeError(`cookie.${name} is the same for all sessions: set the option cookie`)
    }
    Object.defineProperty(lifetime, name, { get, set, enumerable: true })
  }
  return Object.preventExtensions(lifetime) as OwnCookie
}
