import { types } from 'node:util'
import { type SerializeOptions, stringifySetCookie } from 'cookie'
import type { DeltaManager } from '../../sessions/session/delta-manager.js'
import type { CookieData } from './stored-cookie.js'

/** How applications say that a cookie ends with the browser. */
type NoExpiry = null | undefined | false

/** The package cookie refuses other years. */
const [FIRST_MS, LAST_MS] = [Date.UTC(1601, 0), Date.UTC(9999, 11, 31)]

/** `req.session.cookie`. */
export class Cookie {
  [attribute: string]: unknown
  path: unknown = '/'
  /** Applications read this name, although express-session does not document it. */
  _expires: Date | NoExpiry = null
  originalMaxAge: number | NoExpiry = null
  httpOnly: unknown = true
  readonly #clock: Pick<DeltaManager, 'wallMs'>

  /** Of `maxAge` and `expires`, the later one in `attributes` counts. */
  constructor(clock: Pick<DeltaManager, 'wallMs'>, attributes: object | undefined) {
    this.#clock = clock
    for (const name in attributes) if (name !== 'data') this[name] = (attributes as CookieData)[name]
  }

  get expires(): Date | NoExpiry {
    return this._expires
  }

  /** As in express-session, a number is a `maxAge`. */
  set expires(date: Date | number | NoExpiry) {
    if (typeof date === 'number') this.maxAge = date
    else {
      this._expires = date
      this.originalMaxAge = this.maxAge
    }
  }

  get maxAge(): number | NoExpiry {
    return this._expires instanceof Date ? this._expires.getTime() - this.#nowMs() : this._expires
  }

  set maxAge(ms: number | Date | NoExpiry) {
    if (typeof ms === 'number') {
      this._expires = new Date(this.#nowMs() + ms)
      this.originalMaxAge = ms
    } else if (!ms || ms instanceof Date) this.expires = ms
    else throw new TypeError('maxAge must be a number or Date')
  }

  get data(): CookieData {
    const { originalMaxAge, partitioned, priority, expires, secure, httpOnly, domain, path, sameSite } = this
    return { originalMaxAge, partitioned, priority, expires, secure, httpOnly, domain, path, sameSite }
  }

  /** A `Set-Cookie` value. Throws a TypeError if a cookie cannot have these attributes. */
  serialize(name: string, value: string): string {
    const { expires: date, ...data } = this.data as SerializeOptions
    if (date && !types.isDate(date)) throw new TypeError('option expires is invalid')
    const expiry = date && { expires: new Date(Math.min(Math.max(date.getTime(), FIRST_MS), LAST_MS)) }
    return stringifySetCookie({ ...data, ...expiry, name, value }, { encode: encodeURIComponent })
  }

  toJSON(): CookieData {
    return this.data
  }

  #nowMs(): number {
    return Math.floor(this.#clock.wallMs())
  }
}

/** The cookie of a session that was last accessed `idleMs` ago. The stored expiry is of no use, because reads do not write it. */
export function restoredCookie(clock: Pick<DeltaManager, 'wallMs'>, data: CookieData, idleMs: number): Cookie {
  const { expires, ...attributes } = data
  const cookie = new Cookie(clock, attributes)
  const age = cookie.originalMaxAge
  if (typeof age === 'number') cookie.maxAge = Number.isFinite(age) ? age - Math.round(idleMs) : null
  else cookie.expires = expires as Date | NoExpiry
  if (Number.isFinite(age)) cookie.originalMaxAge = age
  return cookie
}

/** The attributes as they follow the value in `Set-Cookie`. Throws as {@link Cookie.serialize} does. */
export function attributeText(cookie: Cookie): string {
  return cookie.serialize('a', '').slice('a='.length)
}

/** Whether the application has set an expiry in the past, in order to end the session. */
export function isExpired(cookie: Cookie | undefined): boolean {
  return typeof cookie?.originalMaxAge === 'number' && cookie.originalMaxAge <= 0
}
