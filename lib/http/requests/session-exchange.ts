import { SendError } from '../../channel/send-error.js'
import type { CommitOptions } from '../../sessions/session/delta-manager-options.js'
import type { Session } from '../../sessions/session/session.js'
import type { ViewOptions } from '../../sessions/session/session-manager.js'
import { isNoRoom } from '../../sessions/session/session-room.js'
import { nameOf, type PrivateCookies } from '../cookies/shared-caches.js'
import { type Admission, type Admitted, type GateRequest, PROCEED } from './admit/admission.js'
import { pausedTooOften, untilFresh } from './after-wait.js'
import { principalIn } from './commit/derived-logins.js'
import { hasChanges, RequestWrites } from './commit/request-writes.js'
import { countStale, countUnavailable } from './request-outcomes.js'
import { type OwnResponse, refusalOf, replaces, UNAVAILABLE, UNCONFIRMED } from './respond/refusal.js'
import { ResponseCookies } from './respond/response-cookies.js'
import { type CookieWish, NONE, type SessionGate } from './session-gate.js'
import type { RequestSession } from './use/request-session.js'
import { endUse, type RunningUse, startUse, touchInTime } from './use/running-accesses.js'
import { SignOnVisit } from './use/sign-on.js'

/**
 * When a commit is made. With the `head`, it cannot wait after a pause of the process, and leaves the changes to a later one.
 * While the `body` is open, the application can still write to the session. At the `end`, it has handed over its whole response.
 */
export type Occasion = 'head' | 'body' | 'end'

/**
 * How far the cookies of the response are; `http/README.md` has a diagram.
 *
 * - `open`: nobody has asked for them yet.
 * - `taken`: the commit for the headers has begun.
 * - `final`: they are made, so no cookie can name a further write.
 */
type Stage = 'open' | 'taken' | 'final'

/** A request and its response in one framework. It calls the exchange when the response is written. */
export interface Carrier<R> extends GateRequest<R> {
  readonly areHeadersSent: boolean
  /** Whether the response is complete or its client has hung up. */
  readonly isOver: boolean
  /** Whether the request opens a socket. Its response may never end. */
  readonly isUpgrade?: boolean
  /** Whether the cookies of the response never reach the client. */
  readonly dropsCookies?: boolean
  /** Whether several calls may respond. Each needs the cookies, because nobody knows whose response the client gets. */
  readonly hasManyResponses?: boolean
  /** The application has set or deleted an attribute. */
  changed?(): void
  /** The application has to see another session object, or none. */
  facadeReplaced?(facade: RequestSession | undefined): void
}

/** The rules of another session library, where they differ from ours. */
export interface SessionPolicy {
  /** Whether the handler has said that the request must not extend its session. */
  readonly isPassive: boolean
  /** Takes the place of {@link SessionExchange.countAccess} when the client's session is found. */
  found(session: Session): void
  /** Returns how the response writes the changes, or undefined to leave them out. */
  beforeCommit(session: Session, send: CommitOptions): CommitOptions | undefined
  wishFor(session: Session): CookieWish
}

/** The store from which the application migrates. It is written before the cluster. */
export interface FormerStore {
  readonly hasFailed: boolean
  /** Writes what the commit at the end of the response will write. Never rejects. */
  writeLast(): Promise<unknown>
  /** Has the response wait until this write of the cluster has reached the store. */
  follow(receipt: Promise<unknown> | undefined): void
  undo(error: unknown): void
}

/**
 * The way of one request and its session, in any framework. This file has its steps in their order:
 *
 * 1. {@link admit} waits until this member has what the client has seen.
 * 2. {@link current} finds the session when the application asks for it. The handler runs, and may call the `SessionMethods`.
 * 3. {@link commit} decides whether to write, and writes.
 * 4. {@link takeCookies} decides on the cookies. The carrier sends them when the writes are acknowledged.
 */
export class SessionExchange<R> implements RunningUse {
  runningAt = -1
  /** The session, once it is loaded. `regenerate` and `reload` replace it. */
  loaded: Session | undefined
  readonly gate: SessionGate<R>
  readonly carrier: Carrier<R>
  readonly writes: RequestWrites
  readonly cookies: ResponseCookies<R>
  // Each of these three is undefined while its feature is off.
  readonly signOn: SignOnVisit | undefined
  policy: SessionPolicy | undefined
  formerStore: FormerStore | undefined
  stage: Stage = 'open'
  admitted: Admitted = PROCEED
  /** Whether later changes of the session are not written any more. */
  isClosed = false
  /** Whether the application has called `save` or `login`. */
  mustStore = false
  /** Whether the option `passive` selects the request. */
  isNamedPassive = false
  /** How the request sees its session. Null until it is needed. */
  #view: ViewOptions | undefined | null = null
  /** Set if a commit has failed. */
  #refusal: OwnResponse | undefined
  #refusedBy: unknown
  /** Adapters ask for the refusal several times. */
  #isRefusalCounted = false
  /** The error for which a new and empty session was not stored. */
  #droppedBy: unknown
  #hasRunLong = false
  /** Whether the response waits for its cookies. It looks as if its headers were sent, but they are not. */
  #awaitsCookies = false

  constructor(gate: SessionGate<R>, carrier: Carrier<R>) {
    this.gate = gate
    this.carrier = carrier
    this.signOn = gate.signOn && new SignOnVisit(gate.signOn, carrier.header('cookie'))
    this.writes = new RequestWrites(gate, this)
    this.cookies = new ResponseCookies(gate, carrier, this.writes)
  }

  // 1. Admit

  /** Begins the request; see {@link SessionGate.admit}. Also waits for the client's sign-on. */
  admit(): Admission | Promise<Admission> {
    const { gate, carrier, signOn } = this
    const admission = gate.admit(carrier)
    if (!(admission instanceof Promise) && admission.kind !== 'proceed') return admission
    this.isNamedPassive = gate.isPassive(carrier)
    startUse(this)
    const arrived = signOn?.whenArrived(carrier)
    if (arrived !== undefined || signOn?.mayAsk === true) return this.#admitSignedOn(admission, signOn!, arrived)
    return admission instanceof Promise ? admission.then(decided => this.#note(decided)) : this.#note(admission)
  }

  #note(admission: Admission): Admission {
    if (admission.kind === 'proceed') this.admitted = admission
    else endUse(this)
    return admission
  }

  async #admitSignedOn(
    decided: Admission | Promise<Admission>,
    signOn: SignOnVisit,
    arrived: Promise<boolean> | undefined,
  ): Promise<Admission> {
    const admission = this.#note(await decided)
    if (admission.kind !== 'proceed') return admission
    if ((await arrived) === false) return this.#note(this.gate.waits.lacksWrite(this.carrier))
    await this.#approve(signOn)
    // The application may have taken long, and the process may have been paused meanwhile.
    return (await untilFresh(this.gate.sessions)) ? admission : this.#note(this.gate.waits.unavailable())
  }

  /** Asks the application whether the principal may go on, if the option `signOn` says so. */
  async #approve(signOn: SignOnVisit): Promise<void> {
    const { id } = this.cookies.sent
    const { gate } = this
    if (signOn.isLate && this.admitted.unseen.lacking.length === 0) gate.stats.stale++
    if (signOn.isLate && !this.admitted.isStale) countStale(gate.sessions)
    try {
      const joins = !this.stale && this.view?.readOnly !== true
      if (joins || signOn.asksAlways) await signOn.approve(() => (id === undefined ? undefined : gate.open(id)))
    } catch (error) {
      gate.report(error, this.carrier.request)
    }
  }

  get stale(): boolean {
    return this.admitted.isStale || this.signOn?.isLate === true
  }

  // 2. Find

  /** The session of the request. If the client has none, it is a new one that is not stored yet. */
  get current(): Session {
    return this.loaded ?? this.#load()
  }

  #load(): Session {
    const session = this.#find() ?? this.gate.create(this.view, this.carrier.request)
    this.loaded = session
    // After the headers the client could not get the new id. If a write is missing here, the user may be logged in
    // already.
    if (this.stage === 'open' && !this.carrier.areHeadersSent && !this.stale) this.signOn?.join(session)
    return session
  }

  #find(): Session | undefined {
    const { gate, view } = this
    const { loaded } = this.admitted
    let session = gate.find(this.cookies.sent, this.carrier.request, view)
    session?.usedBy(this)
    if (session !== undefined && this.policy !== undefined) this.policy.found(session)
    else if (session !== undefined) this.countAccess(session)
    else if (loaded !== undefined && gate.sessions.isUnknown(loaded.id)) session = loaded
    else gate.notFound(this.carrier.header('cookie'), this.cookies.sent)
    this.cookies.found(session)
    if (view?.readOnly === true) session?.freeze()
    if (session !== undefined) this.signOn?.hideUnapproved(session)
    return session
  }

  get view(): ViewOptions | undefined {
    // The application's function for `readOnly` is called once for each request.
    if (this.#view === null) this.#view = this.gate.view(this.carrier.url, this.carrier.request)
    return this.#view
  }

  /** Extends the session, unless the request is passive. */
  countAccess(session: Session): void {
    const { isPassive } = this
    this.gate.sessions.manager.setPassive(session.id, isPassive)
    if (!isPassive) session.touch()
  }

  /** Whether the request must not extend its session. */
  get isPassive(): boolean {
    return this.isNamedPassive || this.policy?.isPassive === true
  }

  /** Call it when the handler ends a response whose headers were sent earlier. */
  countEnd(): void {
    if (!this.isPassive) this.loaded?.touch()
  }

  /** Whether the request counts as activity of its user. */
  isActive(): boolean {
    const { carrier } = this
    return !(carrier.isOver || carrier.isUpgrade || this.isPassive || carrier.areHeadersSent)
  }

  keepAlive(): boolean {
    // With a policy, the first call can come before the handler has said that it is a poll.
    if (this.policy !== undefined && !this.#hasRunLong) return (this.#hasRunLong = true)
    if (!this.isActive()) return !this.carrier.isOver && !this.carrier.isUpgrade
    // During an upload the handler may not have asked for the session yet. Until it does, another one may take its place.
    const id = this.loaded === undefined ? this.gate.read(this.carrier.header('cookie')).id : undefined
    const session = id === undefined ? this.loaded : this.gate.open(id)
    if (session !== undefined) touchInTime(session)
    return true
  }

  // 3. Decide and write

  /** Writes the changes, and returns the receipt. An error is not thrown: it goes to `onError`, and leads to a {@link refusal}. */
  commit(occasion: Occasion): Promise<unknown> | undefined {
    const { gate, writes, policy, formerStore } = this
    if (this.isClosed || formerStore?.hasFailed === true) return
    try {
      // If something is missing here, an empty session could take the place of the client's real one.
      const send = this.stale ? { ...gate.send, storeEmpty: false } : gate.send
      const session = this.loaded ?? (send.storeEmpty === true && !this.#haveHeadersLeft ? this.#load() : undefined)
      if (session === undefined || session.isInvalidated) return
      if (this.cookies.isSuperseded(session)) return gate.sessions.manager.discard(session)
      const how = policy === undefined ? send : policy.beforeCommit(session, send)
      if (how === undefined) return
      if (session.key === undefined && this.#haveHeadersLeft) {
        if (session.names().length === 0) return
        throw this.#droppedBy ?? tooLate('was begun')
      }
      if (!writes.isFresh) {
        if (occasion === 'head' || !hasChanges(session)) return
        throw pausedTooOften()
      }
      if (this.#isAsStored(session, how)) return void gate.sessions.manager.countSkippedCommit()
      const receipt = writes.add(gate.logins.commit(session, how))
      formerStore?.follow(receipt)
      return receipt
    } catch (error) {
      // Health checks begin such sessions, and must not fail on every server because the sessions have reached their limit.
      const isNeedless = occasion === 'end' && !this.mustStore && isUnwritten(this.loaded)
      if (isNeedless && isNoRoom(error)) {
        this.#droppedBy = error
        countUnavailable(gate.sessions, 'full')
      } else this.refuse(error)
    }
    return undefined
  }

  /** Whether the request has only read. The principal must also match the user in the attributes. */
  #isAsStored(session: Session, how: CommitOptions): boolean {
    const { sessions, logins } = this.gate
    if (session.key === undefined || !session.pendingDelta.isClean) return false
    return sessions.manager.maySkipCommit(how) && logins.isUpToDate(session)
  }

  get #haveHeadersLeft(): boolean {
    return !this.#awaitsCookies && this.carrier.areHeadersSent
  }

  /** Call it before the last commit. If the session has got a user, the cookies can depend on what other members say to that. */
  beginLogin(): void {
    const session = this.loaded
    // A member with all sessions decides alone. So the write and the notice of the new cookie share one round trip.
    if (session === undefined || this.isClosed || this.gate.sessions.hasAllLocally) return
    if (!this.gate.logins.isLoginDue(session) || !this.writes.isFresh) return
    const receipt = this.commit('body')
    if (this.#refusal !== undefined) this.isClosed = true
    else if (receipt !== undefined) void this.writes.holdFor(receipt.catch(error => this.#loginFailed(error)))
  }

  #loginFailed(error: unknown): void {
    // The login was written if only its acknowledgements are missing.
    if (error instanceof SendError) return
    this.isClosed = true
    this.refuse(error)
  }

  /** Has the client get an error status in place of the application's response. `undoes`: the former store may have the change. */
  refuse(error: unknown, undoes = true): void {
    this.#refusal = refusalOf(error)
    this.#refusedBy = error
    this.gate.report(error, this.carrier.request)
    if (undoes) this.formerStore?.undo(error)
  }

  // 4. Respond

  /**
   * For frameworks with a hook before the response is sent. Writes the changes, and calls back with the `Set-Cookie`
   * values when the writes are acknowledged. Ask {@link refusal} afterwards.
   */
  conclude(occasion: Occasion, done: (cookies: readonly string[]) => void): void {
    this.beginLogin()
    if (this.writes.isFresh) this.#concludeNow(occasion, done)
    else this.#concludeLater(occasion, done)
  }

  #concludeNow(occasion: Occasion, done: (cookies: readonly string[]) => void): void {
    const cookies = this.takeCookies(occasion)
    if (this.writes.isAwaitingReceipts) this.#concludeAfterReceipts(done, cookies)
    else done(cookies)
  }

  // These two are methods of their own. Otherwise V8 would allocate their closures in every request.

  #concludeAfterReceipts(done: (cookies: readonly string[]) => void, cookies: readonly string[]): void {
    this.writes.afterReceipts(() => done(this.cookies.withoutOutdated(cookies, this.loaded)))
  }

  #concludeLater(occasion: Occasion, done: (cookies: readonly string[]) => void): void {
    this.#awaitsCookies = !this.carrier.areHeadersSent
    this.writes.whenFresh(() => this.#concludeNow(occasion, done))
  }

  /** Call it just before the headers are sent: commits, and returns the `Set-Cookie` values to add. Works once for a response. */
  takeCookies(occasion: Occasion): readonly string[] {
    const { gate, cookies, carrier } = this
    if (this.stage === 'open') this.stage = 'taken'
    else if (carrier.hasManyResponses !== true) return NONE
    this.commit(occasion)
    this.#awaitsCookies = false
    // The route cookie names this member from now on, also if the application did not ask for the session.
    if (this.loaded === undefined && gate.route.isElsewhere(carrier.header('cookie'))) this.loaded = this.#find()
    const session = this.loaded
    if (session?.key !== undefined && !this.writes.hasWritten) gate.stats.reads++
    cookies.sendWrites(session)
    const isLate = session === undefined || cookies.isSuperseded(session) || cookies.wouldLogOut(session)
    const wish = isLate ? 'none' : (this.policy?.wishFor(session) ?? gate.wishFor(session, cookies.sent, carrier))
    const signOn = (isLate ? undefined : this.signOn?.cookies(session, carrier)) ?? NONE
    this.stage = 'final'
    return cookies.take(session, wish, signOn, this.admitted)
  }

  /** For a write that comes too late for the cookies, while the response is running: makes the wait that follows its receipt. */
  get afterLateWrite(): (() => Promise<void> | undefined) | undefined {
    return this.stage === 'final' && !this.carrier.isOver ? () => this.cookies.awaitCaches(this.loaded) : undefined
  }

  /** The cookies of the response that no shared cache may keep. Undefined: it has none. */
  get privateCookies(): PrivateCookies | undefined {
    if (!this.#isRefusalCounted || !(this.loaded?.isInvalidated || this.hasUnstoredLogout)) return this.cookies.private
    // The client needs its cookie to repeat the logout, even if the application has cleared it.
    return { has: cookie => nameOf(cookie) === this.gate.cookie.name, isRenewal: false, isOutdated: () => true }
  }

  /** Whether the request logs out, and a restart could undo that. */
  get hasUnstoredLogout(): boolean {
    const { gate, cookies, loaded: session } = this
    const id = session && cookies.sent.id
    const unstored = gate.sessions.manager.unstored
    if (!session || id === undefined || !unstored.has(id)) return false
    return unstored.isLogout(id, {
      session,
      hadUser: cookies.hadUser,
      hasUser: !session.isInvalidated && (gate.logins.userOf(session) ?? principalIn(session)) !== undefined,
      hasAskedToEnd: session.isInvalidated || cookies.isRenewed,
    })
  }

  /** What must replace the application's response with this status, because a change was dropped. Later changes are dropped too. */
  refusal(status: number): OwnResponse | undefined {
    const { isLost, isUnconfirmed } = this.writes
    const refusal = isLost ? UNAVAILABLE : (this.#refusal ?? (isUnconfirmed ? UNCONFIRMED : undefined))
    if (refusal === undefined) return undefined
    if (refusal.status === 503 && !this.#isRefusalCounted) {
      this.#isRefusalCounted = true
      countUnavailable(this.gate.sessions, 'write_failed', this.writes.lostBy ?? this.#refusedBy)
    }
    this.isClosed = true
    return replaces(refusal, status) ? refusal : undefined
  }
}

/** Whether only `saveUninitialized` or `regenerate` would store a session. */
function isUnwritten(session: Session | undefined): boolean {
  return session?.names().length === 0 && principalIn(session) === undefined
}

/** The error for a change that needs a cookie when the headers have left. */
export function tooLate(what: string): Error {
  return new Error(`A session ${what} after the headers were sent; its client cannot get the cookie`)
}
