import { InvalidOptionError } from '../../base/errors.js'
import { escapeSql } from '../../base/firewall-patterns.js'
import { encodeText } from '../../channel/wire/text.js'
import { scopeOf } from '../../sessions/session/attribute-scope.js'
import { type CommitOptions, overridesOf } from '../../sessions/session/delta-manager-options.js'
import { digestOf, FORMER_ID } from '../../sessions/session/ids/history-table.js'
import { checkCopies } from '../../sessions/session/receipts.js'
import type { Session } from '../../sessions/session/session.js'
import { lifetimeOf } from '../../sessions/session/session-lifetime.js'
import type { CreateSessionOptions, ViewOptions } from '../../sessions/session/session-manager.js'
import { lifetimeSeconds } from '../../sessions/session/session-numbers.js'
import type { Users } from '../../sessions/users/users.js'
import { BetterRoute } from '../cookies/better-route.js'
import { cookieIn, cookiesIn } from '../cookies/cookie-header.js'
import { cookieMaxAge, hasOwnMaxAge } from '../cookies/cookie-lifetime.js'
import { bindToCookie, opensUnder } from '../cookies/cookie-name.js'
import { checkPrefix, type SessionCookieOptions } from '../cookies/cookie-options.js'
import type { IdSigner } from '../cookies/id-signer.js'
import { IgnoredRoutes } from '../cookies/ignored-routes.js'
import { RouteBinding } from '../cookies/route-binding.js'
import { DECISIVE_MS, SeenCookie, type SeenEnd } from '../cookies/seen-cookie.js'
import {
  type ClientConnection,
  NO_COOKIES,
  type SentCookies,
  SessionCookie,
  secretsOf,
  setCookie,
  withLifetime,
} from '../cookies/session-cookie.js'
import { keepFromUnsigned, opensUnsigned, TomcatCookie } from '../cookies/tomcat-cookie.js'
import { type Admission, type Admitted, type GateRequest, isPageRequest, redirectTo, SKIP } from './admit/admission.js'
import type { Started } from './admit/after-start.js'
import { type AfterStart, gateAfterStart } from './admit/after-start.js'
import { ALL_SEEN, ReadYourWrites, type SeenChange } from './admit/read-your-writes.js'
import { RequestWaits } from './admit/request-waits.js'
import { DerivedLogins } from './commit/derived-logins.js'
import { debug } from './debug.js'
import { HttpSessions } from './http-sessions.js'
import { isNamed, matches, pathOf } from './request-test.js'
import { warnNotStored } from './respond/refusal.js'
import {
  type ClientKind,
  cookieList,
  namesItsWrites,
  planResponse,
  type ResponseFacts,
  type ResponsePlan,
  type Wait,
} from './respond/response-plan.js'
import { SessionHttpStats } from './session-http-stats.js'
import { checkSessionOptions, type SessionOptions } from './session-options.js'
import { refuseTomcat, withTomcatCookie } from './tomcat-routing.js'
import { SignOnGate } from './use/sign-on.js'

const LIFETIME = /; (Max-Age|Expires)=[^;]*/g
/** A client that sends whole `Set-Cookie` values back has no jar, although it may seem to have our helper cookies. */
const ATTRIBUTE = /; ?path=/i

/** What an integration asks for: to leave the session cookie alone, to send it if the client lacks it, to renew it, or to delete it. */
export type CookieWish = 'none' | 'keep' | 'renew' | { readonly deletion: string }

/** The `Set-Cookie` values for a session and its route. */
export interface OwnCookies {
  readonly session: string | undefined
  readonly route: string | undefined
}

/** Neither of them. */
export const NO_OWN: OwnCookies = { session: undefined, route: undefined }

/** The names of the session cookies and sign-on cookies of all gates. */
export const SECRET_NAMES: Set<string> = new Set()

/** The sessions of one application, as its options say. Holds everything that is the same for all requests. */
export class SessionGate<R> {
  readonly sessions: HttpSessions
  readonly cookie: SessionCookie
  /** Undefined if the option `seenCookie` is false. */
  readonly readYourWrites: ReadYourWrites | undefined
  readonly stats: SessionHttpStats
  readonly users: Users
  readonly logins: DerivedLogins
  readonly signOn: SignOnGate | undefined
  /** In the mode `standalone`, no member announces its writes. So all requests bypass the cache of a database, and no write waits. */
  readonly isStandalone: boolean
  /** Options for the writes of a request. */
  readonly send: CommitOptions
  readonly #options: SessionOptions<R>
  readonly waits: RequestWaits
  readonly #path: string
  readonly route: RouteBinding
  /** Undefined if clients can stay at this member. */
  readonly #betterRoute: BetterRoute | undefined
  readonly #ignoredRoutes: IgnoredRoutes | undefined
  readonly #start: CreateSessionOptions
  #lifetime: number | undefined
  /** How our helper cookies begin. */
  readonly #helperPrefixes: readonly string[]
  /** How a request sees its session, if it is not read-only. */
  readonly #usualView: ViewOptions | undefined
  readonly #readOnlyView: ViewOptions
  /** Of several session cookies, the one whose session exists counts, or else one whose id was replaced. */
  readonly #chooseId = (ids: readonly string[]): string | undefined =>
    ids.find(id => this.open(id) !== undefined) ?? ids.find(id => this.sessions.manager.isFormerId(id))
  /** The attributes of the `seenCookie` without its lifetime: for plain connections, for TLS. */
  readonly #seenEnds: [SeenEnd | undefined, SeenEnd | undefined] = [undefined, undefined]

  /**
   * `loader`: who loads the session. A store does it, if only another session library can read the cookie.
   * `signers`: sign the session cookie in place of the option `secret`.
   *
   * @throws {InvalidOptionError} if an option is unknown or has a wrong value
   */
  constructor(given: Started<SessionOptions<R>>, loader: 'gate' | 'store' = 'gate', signers?: readonly IdSigner[]) {
    checkSessionOptions(given)
    const { cluster, routing } = given
    if (typeof cluster?.sessions?.find !== 'function') throw new InvalidOptionError('cluster', 'a cluster', cluster)
    if (loader === 'store' || signers !== undefined) refuseTomcat(cluster.sessions, routing)
    const options = withTomcatCookie(given)
    const isShared = cluster.sessions.foreignCookie !== undefined
    const { name = 'tribeline.sid', seenCookie = 'tribeline_seen', saveUninitialized, cookie } = options
    const secrets = secretsOf(options.secret, cluster.cookieSecrets)
    if (loader === 'store') cluster.sessions.cookieNames.add(name)
    this.#options = options
    this.sessions = new HttpSessions(cluster.sessions)
    this.route = new RouteBinding(cluster.name, name, options, isShared)
    const Cookie = routing === 'tomcat' ? TomcatCookie : SessionCookie
    this.cookie = new Cookie(name, secrets, cookie, this.route.routing, signers, loader === 'store')
    const { routeOf } = cluster
    // Without a `seenCookie`, the next member could not wait for the client's last write.
    const rebalancer = seenCookie === false || isShared ? undefined : cluster.rebalancer
    this.#betterRoute =
      routeOf === undefined && rebalancer === undefined
        ? undefined
        : new BetterRoute(cluster.name, { routeOf, rebalancer })
    // Without a `seenCookie` or with a rebalancer, the application relies on sticky sessions.
    const mayBeIgnored = this.route.cookie !== undefined && seenCookie !== false && rebalancer === undefined
    this.#ignoredRoutes = mayBeIgnored ? new IgnoredRoutes(cluster) : undefined
    cluster.serve()
    if (this.route.cookie !== undefined) this.cookie.companion(this.route.cookie, cluster.name, true)
    this.stats = options.stats ?? new SessionHttpStats()
    if (seenCookie !== false) this.cookie.companion(seenCookie, 'check', true)
    this.readYourWrites =
      seenCookie === false
        ? undefined
        : new ReadYourWrites({
            cluster,
            sessions: this.sessions,
            cookie: new SeenCookie(seenCookie, secrets, name),
            catchUpMs: options.catchUpMs,
            stats: this.stats,
          })
    this.users = cluster.users
    this.signOn = (options.signOn ?? false) === false ? undefined : new SignOnGate(options)
    checkNames([
      ['name', name, cookie],
      ['routeCookie', this.route.cookie, cookie],
      ...(this.readYourWrites?.cookie.names ?? []).map(one => ['seenCookie', one, cookie] as const),
      ...(this.readYourWrites?.cookie.decisiveNames ?? []).map(one => ['seenCookie', one, cookie] as const),
      ['signOn.name', this.signOn?.cookie.name, this.signOn?.cookie.options],
    ])
    for (const one of [name, this.signOn?.cookie.name]) if (one !== undefined) SECRET_NAMES.add(one)
    this.#helperPrefixes = [...listOf(this.route.cookie && `${this.route.cookie}=`), ...listOf(seenCookie || undefined)]
    this.isStandalone = this.sessions.history.isStandalone
    const { maxLifetime, ...send } = overridesOf(options)
    checkCopies(send.copies, cluster.sessions.copiesMax)
    this.send = saveUninitialized === true ? { ...send, storeEmpty: true } : send
    this.#path = cookie?.path ?? '/'
    this.#start = {
      ...(cookie?.maxAge === undefined ? {} : { maxInactiveInterval: lifetimeSeconds(cookie.maxAge) }),
      ...(maxLifetime === undefined ? {} : { maxLifetime }),
      ...(routing === 'tomcat' && { hexId: true }),
    }
    const scope = scopeOf(options)
    this.#usualView = scope === undefined ? undefined : { scope }
    this.#readOnlyView = { ...this.#usualView, readOnly: true }
    this.logins = new DerivedLogins(cluster, options.principalOf, this.#usualView)
    const { sessions, readYourWrites, stats, route } = this
    const open = (id: string): Session | undefined => this.open(id, this.#usualView)
    const isRejected = (): boolean => cluster.startupProblem?.reason === 'rejected'
    const deps = { sessions, readYourWrites, stats, loader, open, isRejected, mayMissWrites: this.#mayMissWrites }
    this.waits = new RequestWaits({
      ...deps,
      cookie: this.cookie,
      routeCookie: route.cookie,
      catchUpMs: options.catchUpMs,
    })
  }

  /** Decides what happens to a request; see {@link RequestWaits}. Returns no promise if there is nothing to wait for. Never rejects. */
  admit(request: GateRequest<R>): Admission | Promise<Admission> {
    if (!this.covers(request)) {
      if (debug.enabled) debug('no session: the option filter or cookie.path excludes the request')
      return SKIP
    }
    const header = request.header('cookie')
    const away =
      this.#betterRoute?.redirects === true && isPageRequest(request) ? this.#awayCookies(header, request) : undefined
    if (away !== undefined) return redirectTo(request.url, away)
    return this.waits.admit(request)
  }

  /** Whether both gates find a session by the same cookie, and show the same attributes of it. */
  hasSameSessions<Other>(other: SessionGate<Other>): boolean {
    const [own, its] = [this.#options, other.#options]
    const isSameScope = own.application === its.application && String(own.shared) === String(its.shared)
    return this.sessions.manager === other.sessions.manager && this.cookie.name === other.cookie.name && isSameScope
  }

  /** Whether a request may have a session. */
  covers(request: GateRequest<R>): boolean {
    const { filter } = this.#options
    if (filter === undefined && this.#path === '/') return true
    const path = pathOf(request.url)
    if (!isWithin(path, this.#path)) return false
    if (filter === undefined) return true
    return !(typeof filter === 'function' ? filter(request.request) : matches(filter, path))
  }

  /** How a request sees its session. Undefined: as usual. `url`: its path, with or without the query. */
  view(url: string, req: R): ViewOptions | undefined {
    const { readOnly = false } = this.#options
    return isNamed(readOnly, url, req) ? this.#readOnlyView : this.#usualView
  }

  /** Whether the option `passive` selects a request. */
  isPassive(client: GateRequest<R>): boolean {
    const { passive } = this.#options
    return passive !== undefined && isNamed(passive, client.url, client.request)
  }

  read(header: string | undefined): SentCookies {
    const sent = this.cookie.read(header, this.route.cookie, this.#chooseId)
    if (sent.id !== undefined && this.#isClosed(sent.id)) return NO_COOKIES
    const { member } = this.route
    // After the application changed the route cookie's path or domain, browsers send the old one too.
    const isBound = sent.route === undefined || sent.route === member || this.route.isElsewhere(header)
    return isBound ? sent : { ...sent, route: member }
  }

  /** The client's session. Reports it to `onMoved` if the client comes from another member. */
  find(sent: SentCookies, req: R, view: ViewOptions | undefined): Session | undefined {
    const session = sent.id === undefined ? undefined : this.open(sent.id, view)
    if (session === undefined) return undefined
    this.reportMove(sent, req)
    return session
  }

  /** Call if a request's session was not found. `sent`: to log why, if our own middleware has looked for it. */
  notFound(header: string | undefined, sent?: SentCookies): void {
    if (debug.enabled && sent !== undefined) debug('no session: %s', this.#whyNotFound(sent, header))
    this.readYourWrites?.notFound(this.readYourWrites.cookie.read(header))
  }

  /** Why {@link find} has no session for a request with this `Cookie` header. */
  #whyNotFound({ id }: SentCookies, header = ''): string {
    const { name } = this.cookie
    if (id !== undefined && this.sessions.manager.find(id)) return `it began under another cookie than ${name}`
    if (id !== undefined)
      return this.sessions.manager.isFormerId(id) ? 'its id has just been replaced' : 'it has ended or is unknown'
    if (cookiesIn(header, `${name}=`).length === 0) return `the request has no cookie ${name}`
    return `the cookie ${name} is malformed, or signed with another secret`
  }

  /** The session with this id, if this gate's cookie may open it. */
  open(id: string, view?: ViewOptions): Session | undefined {
    const session = this.#isClosed(id) ? undefined : this.sessions.manager.find(id, view)
    return session !== undefined && opensUnder(session, this.cookie.name) ? session : undefined
  }

  #isClosed(id: string): boolean {
    const session = this.#options.routing === 'tomcat' ? this.sessions.manager.find(id) : undefined
    return session !== undefined && !opensUnsigned(session, this.sessions.manager)
  }

  /** Counts a client that comes from another member, and calls `onMoved`. */
  reportMove(sent: SentCookies, req: R): void {
    const from = this.route.from(sent)
    if (from === undefined || sent.id === undefined) return
    this.stats.moves++
    try {
      this.#options.onMoved?.({ id: sent.id, from, to: this.route.member }, req)
    } catch (error) {
      this.report(error, req)
    }
  }

  /**
   * The `Set-Cookie` value that names this member, for the session cookies of other libraries. `id`: that of the session, if
   * only the library can read it.
   */
  routeCookies(sent: SentCookies, isSecure: boolean, id: string | undefined = sent.id): readonly string[] {
    const { cookie } = this.route
    if (cookie === undefined) return NONE
    const member = this.memberFor(id, sent)
    return sent.route === member ? NONE : [this.cookie.companion(cookie, member, isSecure)]
  }

  /** The `maxLifetime` of new sessions, in seconds. A manager shows its default only in a new session. */
  get lifetime(): number | undefined {
    this.#lifetime ??= lifetimeOf(this.sessions.manager.create({ ...this.#start, deferred: true })) ?? 0
    return this.#lifetime || undefined
  }

  protected startOf(_req: R): CreateSessionOptions {
    return this.#start
  }

  /** Starts a session, which is not stored yet. `formerId`: the client's id that it replaces. */
  create(
    view: ViewOptions | undefined,
    req: R,
    attributes: Iterable<readonly [string, unknown]> = [],
    formerId?: string,
  ): Session {
    const session = this.sessions.manager.create({ ...this.startOf(req), ...view, attributes, deferred: true })
    if (formerId !== undefined) session.setReserved(FORMER_ID, encodeText(digestOf(formerId)))
    // Tomcat neither keeps nor checks the name.
    if (!session.isReadOnly && this.sessions.manager.foreignCookie === undefined)
      bindToCookie(session, this.cookie.name, 'gate')
    return this.#options.routing === 'tomcat' ? session : keepFromUnsigned(session)
  }

  /** What our own middleware asks for. */
  wishFor(session: Session, sent: SentCookies, client: GateRequest<R>): CookieWish {
    const { cookie } = this
    if (session.isInvalidated) return sent.id === undefined ? 'none' : { deletion: cookie.clear(client.isSecure) }
    // If the cookie has a maximum age, every write of the session starts it anew.
    const isStartedAnew =
      session.writtenBytes > 0 && (cookieMaxAge(session, cookie.options) !== null || hasOwnMaxAge(session))
    return this.#options.rolling === true || isStartedAnew ? 'renew' : 'keep'
  }

  /** Gathers the facts for {@link planResponse}, and makes the cookies for the session and the route that its plan asks for. */
  plan(
    session: Session | undefined,
    wish: CookieWish,
    sent: SentCookies,
    client: GateRequest<R>,
    writes: ResponseFacts['writes'],
  ): { readonly plan: ResponsePlan; readonly own: OwnCookies } {
    const stored = (wish === 'keep' || wish === 'renew') && session?.key !== undefined ? session : undefined
    const member = stored === undefined ? this.route.member : this.memberFor(stored.id, sent)
    const plan = planResponse({
      client: this.kindOf(client),
      session: typeof wish === 'object' ? 'ended' : this.#stateOf(stored),
      hasNewId: stored?.id !== sent.id,
      renews: wish === 'renew',
      isCookieOld: this.route.sendsId(sent, member),
      isRouteOld: this.route.cookie === undefined ? undefined : sent.route !== member,
      writes,
    })
    if (typeof wish === 'object') return { plan, own: { session: wish.deletion, route: undefined } }
    const isDue = stored !== undefined && (plan.sendsSession || plan.sendsRoute)
    return { plan, own: isDue ? this.issue(stored, plan, member, client, sent) : NO_OWN }
  }

  #stateOf(session: Session | undefined): ResponseFacts['session'] {
    if (session === undefined) return 'none'
    if (session.isValid) return session.isRenamed ? 'outdated' : 'valid'
    return this.sessions.isUnknown(session.id) ? 'evicted' : 'outdated'
  }

  /** Writes the cookies that a plan asks for. `member`: the route. */
  protected issue(
    session: Session,
    plan: ResponsePlan,
    member: string,
    { isSecure }: GateRequest<R>,
    sent: SentCookies,
  ): OwnCookies {
    const { cookie } = this
    const maxAgeMs = cookieMaxAge(session, cookie.options)
    // Tomcat finds a session only by its id and route together.
    const route = this.sessions.manager.foreignCookie?.fullId(session.id)?.slice(session.id.length + 1) ?? member
    return {
      session: plan.sendsSession ? cookie.issue(session.id, isSecure, route, undefined, maxAgeMs, sent) : undefined,
      route: plan.sendsRoute ? cookie.companion(this.route.cookie as string, member, isSecure, maxAgeMs) : undefined,
    }
  }

  /** What a request shows of its client. */
  kindOf(client: GateRequest<unknown>): ClientKind {
    // Browsers accept this type in a navigation. Java's HTTP client accepts `text/html` too.
    const isBrowser =
      client.header('sec-fetch-site') !== undefined ||
      client.header('accept')?.includes('application/xhtml+xml') === true
    const header = client.header('cookie') ?? ''
    const hasName = this.#helperPrefixes.some(prefix => cookieIn(header, prefix) !== undefined)
    return { isBrowser, hasHelper: hasName && (isBrowser || !ATTRIBUTE.test(header)) }
  }

  /** Whether it is certain that the session cookie and the route of a client can stay as they are. Has no side effects. */
  keepsCookies(sent: SentCookies): boolean {
    const { route } = this
    if (this.#betterRoute !== undefined || route.sendsId(sent, route.member)) return false
    if (route.cookie === undefined || sent.route === route.member) return true
    return sent.route !== undefined && this.#ignoredRoutes?.isIgnored(sent.route) === true
  }

  /** The member that the client's route should name. */
  protected memberFor(id: string | undefined, { id: formerId, route }: SentCookies): string {
    const { member } = this.route
    if (id !== undefined && route !== undefined && this.#ignoredRoutes?.keeps(id, route)) return route
    return id === undefined || this.#betterRoute === undefined ? member : this.#betterRoute.of(id, route, formerId)
  }

  /** If the client should get a page from another member: the `Set-Cookie` values that lead it there. */
  #awayCookies(header: string | undefined, client: GateRequest<R>): readonly string[] | undefined {
    const sent = this.read(header)
    if (sent.id === undefined || this.#betterRoute?.sendsAway(sent.id, sent.route) !== true) return undefined
    const session = this.open(sent.id, this.#readOnlyView)
    const { plan, own } = this.plan(
      session,
      session ? this.wishFor(session, sent, client) : 'none',
      sent,
      client,
      'none',
    )
    const helpers = session === undefined ? this.routeCookies(sent, client.isSecure) : listOf(own.route)
    const cookies = cookieList(plan, { session: own.session, others: NONE, helpers })
    return cookies.length === 0 ? undefined : cookies
  }

  /** The `Set-Cookie` values that name the request's writes. `isDecisive`: they began, renamed or ended a session. */
  seenCookies(
    { unseen, seen }: Admitted,
    written: readonly string[],
    isDecisive: boolean,
    client: GateRequest<R>,
    sentId?: string,
  ): readonly string[] {
    const { readYourWrites } = this
    if (readYourWrites === undefined || (written.length === 0 && unseen === ALL_SEEN)) return NONE
    const sent = seen ?? readYourWrites.cookie.read(client.header('cookie'))
    const changes = readYourWrites.after(sent, unseen, written, sentId)
    const cookies: string[] = []
    for (const one of changes) cookies.push(this.seenCookie(one, client))
    const last = isDecisive ? written.at(-1) : undefined
    const decided = last === undefined ? undefined : readYourWrites.decided(sent, last)
    if (decided !== undefined)
      cookies.push(withLifetime(this.seenCookie(decided, client).replace(LIFETIME, ''), DECISIVE_MS))
    return cookies
  }

  /** Does the wait of a plan. `tokens` name the writes, and `session` made the last one. Undefined: nothing to wait for. Never rejects. */
  awaitOwners(wait: Wait, tokens: readonly string[], session: Session | undefined): Promise<void> | undefined {
    if (wait === 'nothing') return undefined
    // Without a `seenCookie`, the application relies on sticky sessions.
    if (this.isStandalone || this.readYourWrites === undefined) return undefined
    // A logout has waited already.
    const hasData = session?.isInvalidated === false && (session.hasWrittenData || tokens.length > 1)
    return this.sessions.history.awaitOwners(session?.id, tokens, {
      kind: wait !== 'briefly' && hasData ? 'unnamed' : 'minor',
      caches: wait === 'caches' ? 'outlast' : 'tell',
      send: this.send,
    })
  }

  readonly #mayMissWrites = (client: GateRequest<unknown>): boolean =>
    this.readYourWrites !== undefined && (this.isStandalone || !namesItsWrites(this.kindOf(client)))

  /** The `Set-Cookie` value for a change of a last-write cookie. */
  seenCookie({ name, value }: SeenChange, client: ClientConnection): string {
    const { attributes, maxAgeMs } = this.seenEndOf(client)
    return withLifetime(`${name}=${escapeSql(value)}${attributes}`, value === '' ? 0 : maxAgeMs)
  }

  protected seenEndOf({ isSecure }: ClientConnection): SeenEnd {
    const { name, options } = this.cookie
    // The value needs no encoding, and the attributes are always the same.
    return (this.#seenEnds[isSecure ? 1 : 0] ??= {
      attributes: setCookie(name, '', isSecure, options, null).slice(name.length + 1),
      maxAgeMs: options.maxAge ?? null,
    })
  }

  report(error: unknown, req: R): void {
    const { onError } = this.#options
    if (onError === undefined) warnNotStored(error)
    else onError(error, req)
  }
}

/** The gate for these options, as soon as their cluster has started. Throws an InvalidOptionError. */
export function gateOf<R>(options: SessionOptions<R>, loader?: 'store'): AfterStart<SessionGate<R>> {
  return gateAfterStart<SessionOptions<R>, SessionGate<R>>(
    options,
    checkSessionOptions,
    all => new SessionGate(all, loader),
  )
}

/** No cookies. */
export const NONE: readonly string[] = []

/** A list with the cookie, if there is one. */
export function listOf(cookie: string | undefined): readonly string[] {
  return cookie === undefined ? NONE : [cookie]
}

type NamedCookie = readonly [option: string, name: string | undefined, attributes: SessionCookieOptions | undefined]

/** Refuses two cookies with one name, and names that browsers refuse together with the cookie's attributes. */
function checkNames(cookies: readonly NamedCookie[]): void {
  const known = new Set<string>()
  for (const [option, name, attributes = {}] of cookies) {
    if (name === undefined) continue
    if (known.has(name)) throw new InvalidOptionError(option, 'the name of no other cookie of ours', name)
    known.add(name)
    checkPrefix(option, name, attributes)
  }
}

/** Whether a browser sends a cookie with this path (RFC 6265, 5.1.4): `/shop` matches `/shop/cart`, not `/shopping`. */
function isWithin(path: string, cookiePath: string): boolean {
  if (!path.startsWith(cookiePath)) return false
  return path.length === cookiePath.length || cookiePath.endsWith('/') || path[cookiePath.length] === '/'
}
