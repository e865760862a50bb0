import type { IncomingMessage } from 'node:http'
import type { Request } from 'express'
import { InvalidOptionError } from '../../base/errors.js'
import type { Session } from '../../sessions/session/session.js'
import type { CreateSessionOptions } from '../../sessions/session/session-manager.js'
import { lifetimeSeconds } from '../../sessions/session/session-numbers.js'
import { invalidCookie, isCrossSite, isSecureName } from '../cookies/cookie-options.js'
import { idSigner } from '../cookies/id-signer.js'
import type { SeenEnd } from '../cookies/seen-cookie.js'
import type { SentCookies } from '../cookies/session-cookie.js'
import { type Admission, type GateRequest, SKIP } from '../requests/admit/admission.js'
import type { Started } from '../requests/admit/after-start.js'
import { isEncrypted } from '../requests/carriers/node-request.js'
import { debug } from '../requests/debug.js'
import type { ResponsePlan } from '../requests/respond/response-plan.js'
import { type CookieWish, NO_OWN, NONE, type OwnCookies, SessionGate } from '../requests/session-gate.js'
import type { ClusterSessionOptions } from '../requests/session-options.js'
import type { SignOnOptions } from '../requests/use/sign-on-options.js'
import { attributeText, Cookie, isExpired, restoredCookie } from '../stores/express-cookie.js'
import type { Migration } from '../stores/migrate/migration.js'
import type { StoreOptions } from '../stores/store-options.js'
import {
  type CookieData,
  onSharedClock,
  type StoredCookie,
  sameButExpiry,
  setIdleTimeout,
  storeCookie,
  storedCookieOf,
} from '../stores/stored-cookie.js'
import { StoredSessions } from '../stores/stored-sessions.js'
import { admitMigrating } from './migrating.js'
import {
  type CookieOptions,
  checkCookieNames,
  checkExpressOptions,
  type ExpressSessionOptions,
  keysOf,
} from './options.js'

type Client = GateRequest<IncomingMessage>
type Connection = Pick<Client, 'isSecure'> & Partial<Pick<Client, 'request'>>

/** The gate with the options and cookies of express-session. Each session keeps its cookie, as in a `TribelineStore`. */
export class ExpressGate extends SessionGate<IncomingMessage> {
  readonly prefix: string
  readonly stored: StoredSessions
  readonly migration: Migration | undefined
  /** Private, because they have secrets, and a logged request leads here. */
  readonly #given: ExpressSessionOptions
  readonly #chosen = new WeakMap<IncomingMessage, CookieOptions>()
  /** The lifetime of a session whose cookie has the `maxAge` of the options. */
  readonly #usualSeconds: number | undefined
  /** The attributes of the `seenCookie` for plain connections and for TLS, unless they depend on more of the request. */
  readonly #seenEnds: readonly SeenEnd[] = []

  /** @throws {InvalidOptionError} if an option is unknown or has a wrong value */
  constructor(given: Started<ExpressSessionOptions>) {
    checkExpressOptions(given)
    const maxAge = typeof given.cookie === 'object' ? given.cookie?.maxAge : undefined
    // The old store also needs a lifetime for the sessions whose cookie ends with the browser.
    const options = given.migrate && maxAge ? { ...given, ttl: given.ttl ?? maxAge / 1_000 } : given
    const { cookie, genid, key, migrate, prefix = '', proxy, resave, rolling, store, ttl, unset, ...rest } = options
    const { maxInactiveInterval, ...shared } = rest
    const { cluster, application, detect, maxLifetime, merge, principalOf, saveUninitialized = true } = options
    const keys = keysOf(options)
    const signers = keys.map(one => idSigner(one, prefix))
    const translated = {
      ...shared,
      name: options.name || key || 'connect.sid',
      // The other cookies need a string as their secret. No session id begins with NUL.
      secret: keys.map(one => (typeof one === 'string' ? one : idSigner(one).sign('\u0000tribeline'))),
      saveUninitialized: Boolean(saveUninitialized),
      ...(options.signOn && cookie && typeof cookie === 'object' && { cookie: forSignOn(cookie, options.signOn) }),
    }
    super(translated as unknown as Started<ClusterSessionOptions>, 'gate', signers)
    this.#given = options
    this.prefix = prefix
    const ofStore = {
      cluster,
      prefix,
      ttl,
      maxInactiveInterval,
      application,
      shared: options.shared,
      detect,
      maxLifetime,
      merge,
      principalOf,
    }
    this.stored = new StoredSessions(ofStore as StoreOptions, undefined, migrate)
    this.migration = this.stored.migration
    if (typeof cookie === 'function') return
    try {
      const usual = this.#newCookie(cookie, { isSecure: true })
      attributeText(usual)
      if (usual.originalMaxAge) this.#usualSeconds = lifetimeSeconds(usual.originalMaxAge)
      if (cookie?.sameSite !== 'auto')
        this.#seenEnds = [false, true].map(isSecure => this.#seenEnd(cookie, { isSecure }))
    } catch (error) {
      throw invalidCookie(error)
    }
    this.migration?.checkTimeouts(maxAge)
  }

  get options(): ExpressSessionOptions {
    return this.#given
  }

  override admit(client: Client): Admission | Promise<Admission> {
    this.chooseCookie(client)
    const path = this.#cookieOptions(client)?.path
    if (path && path !== '/' && !client.url.startsWith(path)) {
      if (debug.enabled) debug('no session: cookie.path excludes the request')
      return SKIP
    }
    const { migration } = this
    return migration === undefined ? super.admit(client) : admitMigrating(this, migration, client, super.admit(client))
  }

  override create(...args: Parameters<SessionGate<IncomingMessage>['create']>): Session {
    const session = super.create(...args)
    this.migration?.claim(session)
    return session
  }

  /** Calls the option `cookie` if it is a function. Its errors are thrown here, and not while the headers are written. */
  chooseCookie(client: Client): void {
    const { cookie } = this.options
    if (typeof cookie !== 'function') return
    const options = cookie(client.request as Request)
    checkCookieNames(options)
    attributeText(this.#newCookie(options, client))
    this.#chosen.set(client.request, options)
  }

  protected override startOf(req: IncomingMessage): CreateSessionOptions {
    const { genid } = this.options
    const start = super.startOf(req)
    if (genid === undefined && this.prefix === '') return start
    const id = genid === undefined ? this.sessions.manager.create({ deferred: true }).id : genid(req as Request)
    if (typeof id !== 'string' || id === '')
      throw new InvalidOptionError('genid', 'a function that returns a string', id)
    return { ...start, id: this.prefix + id }
  }

  /** The stored cookie of a session, or else a new one. */
  cookieOf(session: Session, client: Client, idleMs = 0): Cookie {
    const stored = storedCookieOf(session)
    if (stored !== undefined) return restoredCookie(this.sessions.manager, this.#dataFor(stored, client), idleMs)
    return this.#newCookie(this.#cookieOptions(client), client)
  }

  /**
   * With `secure: 'auto'`, a session that began over HTTP gets `Secure` over HTTPS. It never loses it: a browser sends such a
   * cookie only over HTTPS, so a request that seems insecure has only lost the proxy's header.
   */
  #gainsSecure(stored: StoredCookie | undefined, client: Client): boolean {
    return stored !== undefined && !stored.data.secure && !stored.isNeverSecure && this.#isAutoSecure(client)
  }

  #dataFor(stored: StoredCookie, client: Client): CookieData {
    return this.#gainsSecure(stored, client) ? { ...stored.data, secure: true } : stored.data
  }

  #isAutoSecure(client: Client): boolean {
    return client.isSecure && this.#cookieOptions(client)?.secure === 'auto'
  }

  /** Whether a session was stored with only the rest of its cookie's lifetime, as those of connect-redis are. */
  isCutShort(session: Session): boolean {
    if (this.#usualSeconds !== undefined && session.maxInactiveInterval === this.#usualSeconds) return false
    const stored = storedCookieOf(session)
    return typeof stored?.lifetimeMs === 'number' && Number(stored.data.originalMaxAge) - stored.lifetimeMs >= 1_000
  }

  /** Adds the cookie to the session's next write if it has changed, and returns whether it has. Throws if it is invalid. */
  keepCookie(session: Session, cookie: Cookie, client: Client): boolean {
    const stored = storedCookieOf(session)
    const isSameKind = typeof stored?.data.originalMaxAge === typeof cookie.originalMaxAge
    const isSame = stored !== undefined && isSameKind && sameButExpiry(this.#dataFor(stored, client), cookie.data)
    if (isSame && !this.isCutShort(session)) return false
    attributeText(cookie)
    const { sessions } = this
    const { data, originalMaxAge } = restoredCookie(sessions.manager, cookie.data, 0)
    const lifetimeMs = originalMaxAge || null
    const aheadMs = sessions.manager.wallMs() - sessions.manager.clusterMs()
    const isNeverSecure = data.secure === false && (stored?.isNeverSecure ?? this.#isAutoSecure(client))
    setIdleTimeout(session, lifetimeMs, this.options, sessions)
    storeCookie(session, onSharedClock({ data, lifetimeMs, ...(isNeverSecure && { isNeverSecure }) }, aheadMs))
    return true
  }

  /** `change`: what the request has written. */
  override wishFor(session: Session, _sent: SentCookies, client: Client, change?: 'cookie' | 'data'): CookieWish {
    if (session.isInvalidated) return 'none'
    const isOutdated =
      change === 'data' && (this.#hasExpiry(session) || this.#gainsSecure(storedCookieOf(session), client))
    return this.options.rolling || change === 'cookie' || isOutdated ? 'renew' : 'keep'
  }

  protected override issue(
    session: Session,
    plan: ResponsePlan,
    member: string,
    client: Client,
    sent: SentCookies,
  ): OwnCookies {
    const cookie = this.cookieOf(session, client)
    // The default is not stored with the session, because it follows each request and the present options.
    cookie.secure ??= client.isSecure && Boolean(this.#cookieOptions(client)?.secure ?? true)
    if (cookie.secure && !client.isSecure) {
      debug('cookie not sent: cookie.secure is set, but the request is not HTTPS. A proxy must send X-Forwarded-Proto')
      return NO_OWN
    }
    const { endsInMs = Infinity } = session
    if (Number(cookie.originalMaxAge) > endsInMs) cookie.maxAge = endsInMs
    const end = attributeText(cookie)
    const value = (): string => this.cookie.value(session.id, member, sent)
    return {
      session: plan.sendsSession ? `${this.cookie.name}=${encodeURIComponent(value())}${end}` : undefined,
      route: plan.sendsRoute ? `${this.route.cookie}=${member}${end}` : undefined,
    }
  }

  /** A route cookie has the attributes of its session's cookie, so a client without a session gets none. */
  override routeCookies(): readonly string[] {
    return NONE
  }

  protected override seenEndOf(client: Client): SeenEnd {
    return this.#seenEnds[client.isSecure ? 1 : 0] ?? this.#seenEnd(this.#cookieOptions(client), client)
  }

  /** Browsers must send the `seenCookie` wherever they send the session cookie. */
  #seenEnd(options: CookieOptions | undefined, client: Connection): SeenEnd {
    const cookie = this.#newCookie(options, client)
    const { originalMaxAge } = cookie
    const maxAgeMs = originalMaxAge && !isExpired(cookie) ? originalMaxAge : null
    cookie.expires = null
    cookie.secure ??= client.isSecure
    return { attributes: attributeText(cookie), maxAgeMs }
  }

  #hasExpiry(session: Session): boolean {
    const stored = storedCookieOf(session)
    return stored === undefined ? this.#usualSeconds !== undefined : (stored.data.expires ?? null) !== null
  }

  #cookieOptions({ request }: Client): CookieOptions | undefined {
    const { cookie } = this.options
    return typeof cookie === 'function' ? this.#chosen.get(request) : cookie
  }

  #newCookie(options: CookieOptions | undefined, { isSecure, request }: Connection): Cookie {
    const cookie = new Cookie(this.sessions.manager, options)
    if (cookie.secure === 'auto') cookie.secure = isSecure
    if (cookie.sameSite === 'auto') cookie.sameSite = isSecure && request && this.#isTrusted(request) ? 'none' : 'lax'
    return cookie
  }

  /** `SameSite=None` admits other sites, so it needs express-session's trust in the proxy. */
  #isTrusted(request: IncomingMessage): boolean {
    return this.options.proxy === true || isEncrypted(request) || (request as Request).secure === true
  }
}

/** The attributes that the cookie of a sign-on takes from the session cookie, in the words of `clusterSession`. */
function forSignOn({ secure, partitioned, sameSite }: CookieOptions, signOn: true | SignOnOptions): object {
  const site = sameSite === true ? 'strict' : String(sameSite).toLowerCase()
  const own = signOn === true ? {} : signOn
  const needsTls = isCrossSite({ sameSite, partitioned }) || isCrossSite(own) || isSecureName(own.name ?? '')
  return {
    secure: secure === false && !needsTls ? false : secure || 'auto',
    partitioned,
    sameSite: site === 'strict' || site === 'none' ? site : 'lax',
  }
}
