import { sendEarly } from '../../../channel/transport/batched-run.js'
import { decodeText } from '../../../channel/wire/text.js'
import { hasNewUser, kindOf, mayChangeCookie, noteChange } from '../../../sessions/session/ids/cookie-rule.js'
import { digestOf } from '../../../sessions/session/ids/history-table.js'
import { PRINCIPAL } from '../../../sessions/session/principal.js'
import type { Session } from '../../../sessions/session/session.js'
import { CLEANUP } from '../../../sessions/session/session-invalidation.js'
import { type SeenCookies, TOKENS_MAX } from '../../cookies/seen-cookie.js'
import type { SentCookies } from '../../cookies/session-cookie.js'
import { type PrivateCookies, pairOf } from '../../cookies/shared-caches.js'
import type { Admitted, GateRequest } from '../admit/admission.js'
import { ALL_SEEN } from '../admit/read-your-writes.js'
import { IN_FLIGHT_MS } from '../admit/seen-retirement.js'
import { principalIn } from '../commit/derived-logins.js'
import type { RequestWrites } from '../commit/request-writes.js'
import { type CookieWish, listOf, NONE, type SessionGate } from '../session-gate.js'
import { cookieList } from './response-plan.js'

/** What a request knows of its client's cookie. */
export interface KnownClient {
  /** The id that the client has sent. Set when the request changes the cookie. */
  id: string | undefined
  /** Earlier changes of the cookie do not matter to this request. */
  sinceMs: number
}

/** `dropsCookies`: the cookies of the response never reach the client. */
type Client<R> = GateRequest<R> & { readonly dropsCookies?: boolean }

/** Our cookies in one response. A late response must not overwrite the newer id that another one has given to the client. */
export class ResponseCookies<R> {
  /** Whether the application itself asked for a new session or a new id. */
  isRenewed = false
  /** Whether `regenerate` or `changeId` was to keep attributes of a session that was not there any more. */
  hasKeptNothing = false
  /** If a request has several exchanges, they share that of the first one. */
  client: KnownClient
  /** The cookies that no shared cache may keep. Undefined: there are none. */
  private: PrivateCookies | undefined
  readonly #gate: SessionGate<R>
  readonly #request: Client<R>
  readonly #writes: RequestWrites
  #sent: SentCookies | undefined
  /** The principal of the client's session when it was loaded. Few requests need it decoded. */
  #foundPrincipal: Uint8Array | undefined
  #isWithheld = false
  #givenUpId: string | undefined
  #retiredAtMs: number | undefined
  /** Tokens of the writes to sessions that `regenerate` or `reload` has replaced. */
  #earlierTokens: readonly string[] = NONE
  /** The cookies for the session and its sign-on. */
  #ofSession: readonly string[] = NONE
  #all: readonly string[] = NONE

  constructor(gate: SessionGate<R>, request: Client<R>, writes: RequestWrites) {
    this.#gate = gate
    this.#request = request
    this.#writes = writes
    this.client = { id: undefined, sinceMs: gate.sessions.history.table.now() }
  }

  /** What the client has sent. */
  get sent(): SentCookies {
    this.#sent ??= this.#gate.read(this.#request.header('cookie'))
    return this.#sent
  }

  /** Call it with the result of looking for the client's session. */
  found(session: Session | undefined): void {
    this.#foundPrincipal = session?.reserved(PRINCIPAL)
  }

  /** Whether the client's session had a principal when it was loaded. */
  get hadUser(): boolean {
    return this.#foundPrincipal !== undefined
  }

  get #foundUser(): string | undefined {
    return this.#foundPrincipal && decodeText(this.#foundPrincipal)
  }

  /**
   * Lets the writes leave before the cookies are made. If the client's cookie changes, they wait for the notice of that in {@link take},
   * because the other members would otherwise wake up twice.
   */
  sendWrites(session: Session | undefined): void {
    if (session !== undefined && this.#writes.isAwaitingReceipts && !this.#changesCookie(session)) sendEarly()
  }

  /** Returns all `Set-Cookie` values, and has the response wait if it cannot rely on them for read-your-writes. */
  take(
    session: Session | undefined,
    wish: CookieWish,
    signOn: readonly string[],
    admitted: Admitted,
  ): readonly string[] {
    const gate = this.#gate
    const client = this.#request
    const { seen, unseen } = admitted
    const tokens = this.#tokensOf(session)
    const changesCookie = session !== undefined && this.#changesCookie(session)
    const retired =
      session === undefined || changesCookie || seen === undefined ? undefined : this.#retire(session, seen)
    const hasHelpers = tokens.length > 0 || unseen !== ALL_SEEN || retired !== undefined
    const hasOwn = changesCookie || this.isRenewed || wish === 'renew' || signOn.length > 0
    if (!hasHelpers && !hasOwn && gate.keepsCookies(this.sent)) return NONE
    const writes = tokens.length === 0 ? 'none' : client.dropsCookies === true ? 'unnamed' : 'named'
    const { plan, own } = gate.plan(session, wish, this.sent, client, writes)
    const helpers = retired === undefined ? listOf(own.route) : [...listOf(own.route), retired]
    const due = { session: own.session, others: signOn, helpers }
    const ofSession = cookieList(plan, due)
    if (changesCookie && ofSession.length > 0) this.#announce(session)
    // A logout must be on its way when it is confirmed, even if the cookie stays.
    if (session?.isInvalidated === true || this.isRenewed) gate.sessions.history.notices.send()
    if (changesCookie && this.hadUser && gate.logins.userOf(session) === undefined)
      this.#writes.awaitToo(gate.sessions.manager.logouts.wait(this.sent.id!))
    if (changesCookie) sendEarly()
    const isDecisive = tokens.length > 0 && changesCookie
    const ofWrites = gate.seenCookies(admitted, tokens, isDecisive, client, session && this.sent.id)
    this.#all = ofWrites.length === 0 ? ofSession : cookieList(plan, { ...due, helpers: [...helpers, ...ofWrites] })
    // If a response loses its session cookie later, it also loses the helpers that need it.
    this.#ofSession = ofSession.length === 0 || plan.takesHelpers ? ofSession : this.#all
    if (session !== undefined && this.#ofSession.length > 0) this.private = this.#asPrivate(session)
    if (plan.wait === 'caches') this.#writes.awaitNext(this.awaitCaches.bind(this, session))
    else this.#writes.awaitToo(gate.awaitOwners(plan.wait, tokens, session))
    return this.#all
  }

  /** Call it after the acknowledgement of a write that no cookie names. */
  awaitCaches(session: Session | undefined): Promise<void> | undefined {
    return this.#gate.awaitOwners('caches', this.#tokensOf(session), session)
  }

  /** The tokens that name the writes of the request, the oldest first. */
  #tokensOf(session: Session | undefined): readonly string[] {
    const token = session?.writeToken
    return token === undefined ? this.#earlierTokens : [...this.#earlierTokens, token]
  }

  /** Call it if the request goes on with another view, so that the cookies still name the last write of this one. */
  keepTokenOf(session: Session): void {
    this.#earlierTokens = this.#tokensOf(session).slice(-TOKENS_MAX)
  }

  /** Call it if the request wanted a new id, and another one was first. Its changes would reach whoever has that id. */
  giveUp({ id }: Session): void {
    this.#givenUpId = id
  }

  /** Call it before the request gets a new id or a new session in place of this one. */
  renew(old: Session): void {
    // The client has sent this request before it got its new id.
    if (!this.isRenewed && old.key === undefined && this.#hasSentFormerId())
      this.client.sinceMs = Number.NEGATIVE_INFINITY
    this.isRenewed = true
  }

  /** Call it before the request ends a session. The newer ids of that session stop working too. */
  end(view: Session): void {
    const { history } = this.#gate.sessions
    const isOfClient = (this.client.id ?? view.id) === view.id
    if (isOfClient && view.key !== undefined && view.isValid && !history.isOver(view))
      this.client.sinceMs = history.table.now()
  }

  /** Whether the request must not store its session. A new one would overwrite a newer id of the client. */
  isSuperseded(session: Session): boolean {
    if (session.key !== undefined) return session.id === this.#givenUpId
    if (this.wouldLogOut(session)) return true
    if (!this.isRenewed) return this.#hasSentFormerId()
    if (this.#gate.sessions.history.hasEnded(session)) return !this.#gate.logins.hasNextUser(session)
    return this.hasKeptNothing && session.isValid && session.names().length === 0 && this.#hasSentFormerId()
  }

  /** The cookies that a response must lose after a wait: they name a write that was lost, or the client has a new id now. */
  outdated(session: Session | undefined): readonly string[] {
    if (this.#writes.isLost) return this.#all
    if (this.#ofSession.length === 0 || session === undefined || session.isInvalidated) return NONE
    return this.#isReplaced(session) ? this.#ofSession : NONE
  }

  withoutOutdated(cookies: readonly string[], session: Session | undefined): readonly string[] {
    const outdated = this.outdated(session)
    return outdated.length === 0 ? cookies : cookies.filter(one => !outdated.includes(one))
  }

  /** Whether a session without a user would replace or delete the cookie of a login that came during this request. */
  wouldLogOut(session: Session, deletionsSinceMs: number = this.client.sinceMs): boolean {
    const { history } = this.#gate.sessions
    if (!this.#changesCookie(session)) return false
    const isMeant = session.isInvalidated || (this.isRenewed && !this.hasKeptNothing)
    const { hadUser } = this
    const response = { id: this.#clientId, loginsSinceMs: this.client.sinceMs, deletionsSinceMs, hadUser, isMeant }
    if (mayChangeCookie(history.table, response) || this.#gate.logins.userOf(session) !== undefined) return false
    if (!this.#isWithheld) history.withheldCookies++
    this.#isWithheld = true
    return true
  }

  /** Whether another response has given the client the cookie of a new user. `view`: the loaded session, which has another id now. */
  hasMissedLogin(view: Session): boolean {
    const { history } = this.#gate.sessions
    const { id } = this.sent
    if (id === undefined) return false
    const user = history.principalOf(view)
    // The notice of that login may be late or lost.
    if (user !== undefined && user !== this.#foundUser && user !== principalIn(view))
      noteChange(history.table, digestOf(id), { kind: 'user', atMs: history.table.now() })
    return hasNewUser(history.table, id, this.client.sinceMs, this.hadUser)
  }

  /** Names the client in the changes of its cookie, also if this request has replaced or deleted that. */
  get #clientId(): string | undefined {
    return this.client.id ?? this.sent.id
  }

  #changesCookie(session: Session): boolean {
    return session.isInvalidated || session.id !== this.sent.id
  }

  /** The `Set-Cookie` value that deletes a last-write cookie which the client does not need any more. */
  #retire(session: Session, seen: SeenCookies): string | undefined {
    const { readYourWrites, route, sessions } = this.#gate
    if (this.#writes.hasWritten) return undefined
    const change = readYourWrites?.retire(session, seen, route.from(this.sent) !== undefined)
    if (change === undefined) return undefined
    this.#retiredAtMs = sessions.manager.wallMs()
    return this.#gate.seenCookie(change, this.#request)
  }

  #announce(session: Session): void {
    const { logins, send, sessions } = this.#gate
    const [kind, next] = [kindOf(this.#foundUser, logins.userOf(session)), session.isInvalidated ? '' : session.id]
    this.client.id ??= this.sent.id
    if (this.client.id) this.#writes.awaitToo(sessions.history.changeCookie(this.client.id, kind, next, send.ack))
    this.client.sinceMs = sessions.history.table.now()
  }

  #isReplaced(session: Session): boolean {
    const { sessions, send } = this.#gate
    if (sessions.isOutdated(session)) return true
    if (!session.isNew || this.isRenewed || !this.#hasSentFormerId()) return false
    // This request began a new session, because it did not find the one to which a login has just given a new id.
    sessions.manager.discard(session)
    this.#writes.run(() => session.end(CLEANUP, send))
    return true
  }

  /** Whether another request has replaced the id with which this one came. */
  #hasSentFormerId(): boolean {
    const { id } = this.sent
    return id !== undefined && this.#gate.sessions.manager.isFormerId(id)
  }

  #asPrivate(session: Session): PrivateCookies {
    const pairs = this.#ofSession.map(pairOf)
    const { sessions } = this.#gate
    const isRenewal = !this.#writes.hasWritten && !session.isInvalidated && session.id === this.sent.id
    return {
      has: cookie => pairs.includes(pairOf(cookie)),
      isRenewal,
      isOutdated: () => {
        if (isRenewal && (!session.isValid || session.isRenamed)) return true
        // In Next.js, the application can work on for long after the cookies were taken.
        if (isRenewal && sessions.manager.wallMs() - (this.#retiredAtMs ?? Infinity) > IN_FLIGHT_MS / 5) return true
        if (this.wouldLogOut(session, Number.POSITIVE_INFINITY)) return true
        return !session.isInvalidated && sessions.isOutdated(session)
      },
    }
  }
}
