import { parseCookie, type SerializeOptions, stringifySetCookie } from 'cookie'
import { InvalidOptionError } from '../../base/errors.js'
import { checkNames, custom, flag, type OptionRule, oneOf, pick, text } from '../../base/options.js'
import { NodeClock } from '../../base/runtime/node-clock.js'
import { withTrimmed } from '../../channel/security/secrets.js'
import { copied } from '../../channel/wire/text.js'
import { lifetimeSeconds } from '../../sessions/session/session-numbers.js'
import { cookiesIn, isRepeated, plainCookie, valueAt } from './cookie-header.js'
import {
  invalidCookie,
  isCrossSite,
  isSecureName,
  type LibraryCookieOptions,
  type SessionCookieOptions,
} from './cookie-options.js'
import { type CookieRouting, type CookieValue, readCookieValue, writeCookieValue } from './cookie-value.js'
import { type IdSigner, idSigner } from './id-signer.js'

/** How many verified cookies are remembered, to save their HMAC. Then all are forgotten, because an LRU order costs more than it saves. */
const VERIFIED_MAX = 10_000
/** Longer cookie values are not remembered. */
const VERIFIED_LENGTH_MAX = 1_024
/** Longer cookie values are ignored. */
const VALUE_LENGTH_MAX = 4096
/** The form of a member's name. Another route is ignored. */
export const ROUTE: RegExp = /^[\w-]{1,64}$/
/** Dates in cookies follow the host's clock, as the `Date` header does. */
const HOST_CLOCK = new NodeClock()
/** Most cookies of one second have the same date, and it is slow to format. */
let lastExpiry = { atSecond: -1, text: '' }

const RULES: { readonly [Name in keyof Required<SessionCookieOptions>]: OptionRule<unknown> } = {
  path: text(undefined, /^\/[ -:<-~]*$/, "a path: '/' and what follows, without ;"),
  httpOnly: flag(true),
  sameSite: oneOf('lax', 'lax', 'strict', 'none'),
  secure: custom<unknown>(undefined, "true, false or 'auto'", value => typeof value === 'boolean' || value === 'auto'),
  maxAge: custom<unknown>(
    undefined,
    'a positive number of milliseconds',
    value => typeof value === 'number' && value > 0,
  ),
  domain: text(undefined, /^\.?[a-z\d-]+(\.[a-z\d-]+)*$/i, 'a host name, without a port'),
  partitioned: flag(false),
}

const LIBRARY_RULES: typeof RULES = {
  ...RULES,
  sameSite: custom<unknown>(undefined, "'lax', 'strict', 'none', 'auto', true or false", isLibrarySite),
}

/** What cookies depend on in a client's connection. */
export interface ClientConnection {
  /** Whether the client uses TLS. Read only if there is a cookie to send. */
  readonly isSecure: boolean
}

/** What a request's cookies say. */
export interface SentCookies {
  /** The session's id, if one of the secrets signed it. */
  readonly id: string | undefined
  /** Name of the member that served the client before. Not signed, so it is only a hint. */
  readonly route: string | undefined
  /** Whether the session cookie has the current format and is signed with the first secret. */
  readonly isCurrent: boolean
  /** The id with its signature, if the cookie is current. A renewal need not sign it again. */
  readonly signed?: string | undefined
}

/** A request without a session cookie. */
export const NO_COOKIES: SentCookies = { id: undefined, route: undefined, isCurrent: true }

/** Reads and writes the session cookie, in the format of express-session or with a route; see {@link CookieValue}. */
export class SessionCookie {
  readonly name: string
  /** Its attributes, as passed to the constructor. */
  readonly options: SessionCookieOptions
  readonly routing: CookieRouting
  readonly #signers: readonly IdSigner[]
  readonly #prefix: string
  /** By the value of the session cookie, without decoding. The route cookie is no part of an entry, because it changes often. */
  readonly #verified = new Map<string, SentCookies>()

  /**
   * The first secret signs, all of them verify. `signers` is for this library only. `isOfLibrary`: another session library sets the
   * cookie, so the options are {@link LibraryCookieOptions}.
   *
   * @throws {InvalidOptionError} if a secret is missing or empty, or a cookie cannot have this name or these attributes
   */
  constructor(
    name: string,
    secret: string | readonly string[],
    options: SessionCookieOptions = {},
    routing: CookieRouting = 'cookie',
    signers: readonly IdSigner[] = secretsOf(secret).map(one => idSigner(one)),
    isOfLibrary = false,
  ) {
    this.#signers = signers
    checkNames(options, Object.keys(RULES), 'cookie.')
    pick(isOfLibrary ? LIBRARY_RULES : RULES, options, 'cookie.')
    if (isCrossSite(options) && options.secure === false) {
      throw new InvalidOptionError('cookie.secure', "true or 'auto' for what browsers take over TLS only", false)
    }
    this.name = name
    this.#prefix = `${name}=`
    this.options = options
    this.routing = routing
    this.issue('check', true)
  }

  /** Reads a `Cookie` header. `choose` picks an id if there are several good session cookies. Default: the first. */
  read(
    header: string | undefined,
    routeCookie: string | undefined,
    choose?: (ids: readonly string[]) => string | undefined,
  ): SentCookies {
    if (header === undefined) return NO_COOKIES
    if (choose !== undefined && isRepeated(header, this.#prefix)) return this.#readAll(header, routeCookie, choose)
    const plain = plainCookie(header, this.name)
    const sent = plain === undefined ? this.#parse(header) : (this.#verified.get(plain) ?? this.#remember(plain))
    if (routeCookie === undefined || !header.includes(routeCookie)) return sent
    const route = asRoute(plainCookie(header, routeCookie)) ?? asRoute(parseCookie(header)[routeCookie] ?? sent.route)
    return { id: sent.id, route, isCurrent: sent.isCurrent, signed: sent.signed }
  }

  /** The ids in all session cookies of a `Cookie` header that one of the secrets signed. Nearly always one. */
  ids(header: string, routeCookie: string | undefined): readonly string[] {
    let all: readonly string[] = []
    const { id } = this.read(header, routeCookie, ids => {
      all = ids
      return undefined
    })
    return all.length > 0 || id === undefined ? all : [id]
  }

  /**
   * The `Set-Cookie` value that gives `id` to the client.
   *
   * - `secure`: whether the client uses TLS. `route`: name of this member, for the formats that contain it.
   * - `leftMs`: how long the session can live at most. The cookie does not live longer.
   * - `maxAgeMs`: how long the browser keeps the cookie; null: until it closes. Default: the option `maxAge`.
   */
  issue(
    id: string,
    secure: boolean,
    route = '',
    leftMs: number = Infinity,
    maxAgeMs: number | null = this.options.maxAge ?? null,
    sent?: SentCookies,
  ): string {
    // Whole seconds, rounded down: rounded up, the cookie would outlive the session.
    const lastsMs = maxAgeMs === null ? null : Math.min(maxAgeMs, Math.floor(leftMs / 1000) * 1000)
    return setCookie(this.name, this.value(id, route, sent), secure, this.options, lastsMs)
  }

  /** The value that names a session, without encoding. `sent`: the cookies of the client that gets it. */
  value(id: string, route: string, sent: SentCookies = NO_COOKIES): string {
    const signed = (sent.id === id && sent.signed) || (this.#signers[0] as IdSigner).sign(id)
    return writeCookieValue(signed, this.routing, route)
  }

  /** The `Set-Cookie` value that deletes the session cookie. */
  clear(secure: boolean): string {
    return setCookie(this.name, '', secure, this.options, 0)
  }

  /** The `Set-Cookie` value of another cookie with the same attributes. `maxAgeMs`: as for {@link issue}. */
  companion(name: string, value: string, secure: boolean, maxAgeMs?: number | null): string {
    return setCookie(name, value, secure, this.options, maxAgeMs)
  }

  /** After a change of the cookie's path or domain, browsers send the old cookie too. */
  #readAll(
    header: string,
    routeCookie: string | undefined,
    choose: (ids: readonly string[]) => string | undefined,
  ): SentCookies {
    // Read each of them as if it were the first.
    const all = cookiesIn(header, this.#prefix).map(value =>
      this.read(`${this.#prefix}${value}; ${header}`, routeCookie),
    )
    const ours = all.filter(({ id }) => id !== undefined)
    const chosen = choose(ours.map(({ id }) => id as string))
    return ours.find(({ id }) => id === chosen) ?? ours[0] ?? this.read(header, routeCookie)
  }

  /** Reads only the session cookie. */
  #parse(header: string): SentCookies {
    // Some clients put the value in double quotes, which the package `cookie` leaves there.
    const sent = parseCookie(header)[this.name]?.replace(/^"(.*)"$/, '$1')
    const value = sent === undefined || sent.length > VALUE_LENGTH_MAX ? undefined : readCookieValue(sent)
    const { id, isCurrent } = this.#verify(value)
    return { id, route: asRoute(value?.route), isCurrent, signed: isCurrent ? value?.signed : undefined }
  }

  /** The id is undefined if none of the secrets signed it. */
  #verify(value: CookieValue | undefined): Pick<SentCookies, 'id' | 'isCurrent'> {
    if (value === undefined) return NO_COOKIES
    const isCurrent = value.routing === this.routing
    for (const [place, signer] of this.#signers.entries()) {
      const id = signer.verify(value.signed)
      if (id !== undefined) return { id, isCurrent: isCurrent && place === 0 }
    }
    return { id: undefined, isCurrent }
  }

  /** Also remembers a wrong signature. Each request has one if a session library has another secret than `routeCookie`. */
  #remember(plain: string): SentCookies {
    const pair = copied(this.#prefix + plain)
    const sent = this.#parse(pair)
    if (plain.length > VERIFIED_LENGTH_MAX) return sent
    if (this.#verified.size === VERIFIED_MAX) this.#verified.clear()
    this.#verified.set(pair.slice(this.#prefix.length), sent)
    return sent
  }
}

function asRoute(text: string | undefined): string | undefined {
  return text !== undefined && ROUTE.test(text) ? text : undefined
}

function isLibrarySite(value: unknown): boolean {
  return typeof value === 'string' ? value === 'auto' || /^(lax|strict|none)$/i.test(value) : typeof value === 'boolean'
}

/** The secrets as a list, or else those of the cluster. Throws an InvalidOptionError if one is missing or empty. */
export function secretsOf(
  secret: string | readonly string[] | undefined,
  ofCluster: readonly string[] = [],
): readonly string[] {
  if (secret === undefined && ofCluster.length > 0) return ofCluster
  const secrets: readonly unknown[] = Array.isArray(secret) ? secret : [secret]
  if (secrets.length === 0 || secrets.some(one => typeof one !== 'string' || one === '')) {
    // The message must not contain the secret.
    const got: unknown = typeof secret === 'number' ? 'number' : secret
    throw new InvalidOptionError('secret', 'a string, or a list of them, unless createCluster has a secret', got)
  }
  return withTrimmed(secrets as readonly string[])
}

/** Makes a `Set-Cookie` value. `maxAgeMs`: 0 deletes the cookie; null: the browser keeps it until it closes. */
export function setCookie(
  name: string,
  value: string,
  connectionSecure: boolean,
  options: LibraryCookieOptions,
  maxAgeMs: number | null = options.maxAge ?? null,
): string {
  const { path = '/', httpOnly = true, sameSite = 'lax', secure = 'auto', domain, partitioned = false } = options
  const automaticSite = connectionSecure ? 'none' : 'lax'
  try {
    const fields = {
      name,
      value,
      path,
      httpOnly,
      // The package also takes capital letters.
      sameSite: (sameSite === 'auto' ? automaticSite : sameSite) as NonNullable<SerializeOptions['sameSite']>,
      partitioned,
      // Browsers refuse a cookie with such a name if it is not secure.
      secure: secure === 'auto' ? connectionSecure || isSecureName(name) : secure,
      ...(domain === undefined ? {} : { domain }),
    }
    return withLifetime(stringifySetCookie(fields, { encode: encodeURIComponent }), maxAgeMs)
  } catch (error) {
    throw invalidCookie(error)
  }
}

/**
 * Adds the lifetime to a `Set-Cookie` value that has none. `maxAgeMs`: as for {@link setCookie}.
 *
 * `Max-Age` does not depend on the client's clock, and comes first because Java takes the first of the two. Without `Expires`, Java
 * would return the value in quotes (RFC 2965), and Next.js, which drops `Max-Age=0`, would not delete the cookie.
 */
export function withLifetime(cookie: string, maxAgeMs: number | null): string {
  if (maxAgeMs === null) return cookie
  const seconds = maxAgeMs === 0 ? 0 : lifetimeSeconds(maxAgeMs)
  const atSecond = seconds === 0 ? 0 : Math.floor(HOST_CLOCK.wall() / 1_000) + seconds
  if (atSecond !== lastExpiry.atSecond) lastExpiry = { atSecond, text: new Date(atSecond * 1_000).toUTCString() }
  const pair = valueAt(cookie, 0)
  return `${pair}; Max-Age=${seconds}${cookie.slice(pair.length)}; Expires=${lastExpiry.text}`
}
