import { InvalidOptionError } from '../../base/errors.js'

/** Attributes of the session cookie, named as in express-session. */
export interface SessionCookieOptions {
  /** Only requests to this path and below have a session. Default `/`. */
  readonly path?: string
  /** Whether scripts in the page cannot read the cookie. Default true. */
  readonly httpOnly?: boolean
  /** Browsers accept `none` only over TLS. Default `lax`. */
  readonly sameSite?: 'lax' | 'strict' | 'none'
  /**
   * Whether browsers send the cookie over TLS only. Default `auto`: yes, if the request came over TLS or has
   * `X-Forwarded-Proto: https`, or if the cookie's name begins with `__Secure-` or `__Host-`.
   */
  readonly secure?: boolean | 'auto'
  /**
   * Milliseconds without access after which both the cookie and the session end, up to a hundred years. Default: the
   * cookie ends when the browser closes, and the session after `maxInactiveInterval`.
   */
  readonly maxAge?: number
  /** The domain whose hosts all get the cookie. Default: none, so only the host that set the cookie gets it. */
  readonly domain?: string
  /** Whether browsers keep one cookie for each top-level site (CHIPS). Over TLS only. Default false. */
  readonly partitioned?: boolean
}

/** Attributes of the cookie of another session library. */
export interface LibraryCookieOptions extends Omit<SessionCookieOptions, 'sameSite'> {
  /** As in express-session: `true` is `strict`, `false` sets nothing, and `auto` is `none` over TLS, or else `lax`. Default `lax`. */
  readonly sameSite?: boolean | 'auto' | 'lax' | 'strict' | 'none' | 'Lax' | 'Strict' | 'None'
}

/** Whether browsers accept a cookie with this name only over TLS (RFC 6265bis, 4.1.3). */
export function isSecureName(name: string): boolean {
  return /^__(secure|host)-/i.test(name)
}

/** Whether a cookie with these attributes is meant for other sites too. Browsers accept it only over TLS. */
export function isCrossSite({ sameSite, partitioned }: { sameSite?: unknown; partitioned?: unknown }): boolean {
  return String(sameSite).toLowerCase() === 'none' || partitioned === true
}

/** Throws an InvalidOptionError unless browsers accept a cookie with this name and these attributes. */
export function checkPrefix(option: string, name: string, attributes: SessionCookieOptions): void {
  if (!isSecureName(name)) return
  const { path = '/', domain, secure } = attributes
  const refuse = (prefix: string, because: string): never => {
    throw new InvalidOptionError(option, `a name without ${prefix}, because ${because}`, name)
  }
  if (secure === false) refuse('__Secure- and __Host-', 'the cookie is not secure')
  if (!/^__host-/i.test(name)) return
  if (path !== '/') refuse('__Host-', "the path of the cookie is not '/'")
  if (domain !== undefined) refuse('__Host-', 'the cookie has a domain')
}

/** The error for the option `cookie`, if a cookie with these attributes cannot be serialized. */
export function invalidCookie(cause: unknown): InvalidOptionError {
  return new InvalidOptionError('cookie', `valid (${(cause as Error).message})`, {})
}
