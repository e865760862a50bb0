import { InvalidStateError, SessionInvalidError, SessionOvertakenError } from '../../../base/errors.js'
import { SendError } from '../../../channel/send-error.js'
import type { SendReceipt } from '../../../channel/topic.js'
import { callWhenFresh, runWhenFresh } from '../../../replication/repair/fresh-waits.js'
import type { CommitOptions } from '../../../sessions/session/delta-manager-options.js'
import { LINEAGE } from '../../../sessions/session/lineages.js'
import type { Session } from '../../../sessions/session/session.js'
import type { ViewOptions } from '../../../sessions/session/session-manager.js'
import { markSuccessor } from '../../../sessions/session/session-room.js'
import { ignorable, isTemporary } from '../../../sessions/session/temporary.js'
import type { LoginOptions } from '../../../sessions/users/users.js'
import { TOKENS_MAX } from '../cookies/seen-cookie.js'
import type { SentCookies } from '../cookies/session-cookie.js'
import { type PrivateCookies, pairOf } from '../cookies/shared-caches.js'
import { type Admission, type Admitted, type GateRequest, PROCEED } from './admission.js'
import { callAfter, pausedTooOften, untilFresh } from './after-wait.js'
import { type OwnCookie, ownCookie } from './own-cookie.js'
import { type OwnResponse, refusalOf, replaces, UNAVAILABLE } from './refusal.js'
import { type FacadeOwner, facadeOf, type RegenerateOptions, type RequestSession } from './request-session.js'
import { hasChanges, RequestWrites } from './request-writes.js'
import { endUse, type RunningUse, startUse, touchInTime } from './running-accesses.js'
import { NONE, type SessionGate } from './session-gate.js'
import type { HostUsers } from './session-host.js'
import { SignOnVisit } from './sign-on.js'

/** After a pause of the process, a commit with the `head` leaves the changes to the `end` of the response, which can wait. */
type Occasion = 'head' | 'end'

const NOTHING_PENDING: readonly Promise<void>[] = []

/**
 * One request and its session, in any framework: loads the session when the application asks for it, writes the
 * changes, and says which cookies the response needs.
 */
export abstract class SessionExchange<R> implements FacadeOwner, GateRequest<R>, RunningUse {
  runningAt = -1
  protected readonly gate: SessionGate<R>
  readonly #header: string | undefined
  readonly #signOn: SignOnVisit | undefined
  #sent: SentCookies | undefined
  #admitted: Admitted = PROCEED
  /** How the request sees its session. Undefined until it is needed. */
  #viewed: { readonly view: ViewOptions | undefined } | undefined
  #session: Session | undefined
  #facade: RequestSession | undefined
  #writes: RequestWrites | undefined
  /** Tokens of the writes to sessions that `regenerate` or `reload` has replaced. */
  #earlierTokens: readonly string[] = NONE
  /** Whether the application itself asked for a new session or a new id. */
  #isRenewed = false
  #isDestroyed = false
  #hasTakenCookies = false
  /** The cookies for the session and its sign-on that the response got. */
  #sessionCookies: readonly string[] = NONE
  #ownCookies: readonly string[] = NONE
  #privateCookies: PrivateCookies | undefined
  /** Set if a commit has failed. */
  #refusal: OwnResponse | undefined
  /** Logins and logouts that are not decided yet. The response waits, because its cookies depend on them. */
  #pending: readonly Promise<void>[] = NOTHING_PENDING
  /** Whether the request gave up waiting for this member to catch up. Its response does not wait for that again. */
  #hasGivenUp = false
  #isClosed = false

  constructor(gate: SessionGate<R>, header: string | undefined) {
    this.gate = gate
    this.#header = header
    this.#signOn = gate.signOn === undefined ? undefined : new SignOnVisit(gate.signOn, header)
  }

  abstract get request(): R
  abstract get method(): string | undefined
  abstract get url(): string
  abstract header(name: 'accept' | 'cookie' | 'upgrade'): string | undefined
  abstract get isSecure(): boolean
  protected abstract get areHeadersSent(): boolean
  /** Whether the response is complete or its client has hung up. */
  protected abstract get isOver(): boolean

  /** Begins the request; see {@link SessionGate.admit}. Also waits for the client's sign-on. */
  admit(): Admission | Promise<Admission> {
    const admission = this.gate.admit(this)
    if (!(admission instanceof Promise) && admission.kind !== 'proceed') return admission
    startUse(this)
    const arrived = this.#signOn?.whenArrived()
    const approves = arrived !== undefined || this.#signOn?.mayAsk === true
    if (approves || admission instanceof Promise) return this.#admitLater(admission, arrived, approves)
    this.#admitted = admission
    return admission
  }

  async #admitLater(
    decided: Admission | Promise<Admission>,
    arrived: Promise<void> | undefined,
    approves: boolean,
  ): Promise<Admission> {
    const admission = await decided
    if (admission.kind !== 'proceed') {
      endUse(this)
      return admission
    }
    this.#admitted = admission
    await arrived
    if (!approves || this.#signOn === undefined) return admission
    await this.#approve(this.#signOn)
    // The application may have taken long, and the process may have been paused meanwhile.
    if (await untilFresh(this.gate.sessions)) return admission
    endUse(this)
    return this.gate.unavailable()
  }

  /** Asks the application whether the principal may go on, if the option `signOn` says so. */
  async #approve(signOn: SignOnVisit): Promise<void> {
    const { id } = this.#sentCookies()
    const { gate } = this
    if (signOn.isLate && this.#admitted.unseen.lacking.length === 0) gate.stats.stale++
    try {
      const joins = !this.stale && this.#view?.readOnly !== true
      if (joins || signOn.asksAlways)
        await signOn.approve(() => (id === undefined ? undefined : gate.sessions.find(id)))
    } catch (error) {
      gate.report(error, this.request)
    }
  }

  keepAlive(): boolean {
    if (this.isOver) return false
    // During an upload the handler may not have asked for the session yet. Until it does, another one may take its place.
    const { id } = this.#sent ?? this.gate.read(this.#header)
    const session = this.#session ?? (id === undefined ? undefined : this.gate.sessions.find(id))
    if (session !== undefined) touchInTime(session)
    return true
  }

  get stale(): boolean {
    return this.#admitted.isStale || this.#signOn?.isLate === true
  }

  /** The session as the application sees it; loads it. Undefined after {@link destroy}, although the type does not say so. */
  get facade(): RequestSession {
    if (this.#isDestroyed) return undefined as never
    if (this.#facade === undefined) this.#facade = facadeOf(this.#load(), this)
    return this.#facade
  }

  /** Called if the application has to see another session object, or none. For frameworks that keep the object. */
  protected facadeReplaced(_facade: RequestSession | undefined): void {}

  /** The session behind {@link facade}; loads it. */
  protected get current(): Session {
    return this.#load()
  }

  /** Called when the client's session was found. */
  protected use(session: Session): void {
    session.touch()
  }

  /** Called before the response writes the changes. Returns how to write them, or undefined to leave them out. */
  protected beforeCommit(_session: Session, send: CommitOptions): CommitOptions | undefined {
    return send
  }

  protected sessionCookies(session: Session, sent: SentCookies): readonly string[] {
    return this.gate.sessionCookies(session, sent, this)
  }

  /** What must replace the application's response with this status, because a change was dropped. Later changes are dropped too. */
  refusal(status: number): OwnResponse | undefined {
    const refusal = this.#writes?.isLost === true ? UNAVAILABLE : this.#refusal
    if (refusal === undefined) return undefined
    this.#isClosed = true
    return replaces(refusal, status) ? refusal : undefined
  }

  get isClosed(): boolean {
    return this.#isClosed
  }

  /** Later changes of the session are not written any more. */
  close(): void {
    this.#isClosed = true
  }

  /** Call it just before the headers are sent: writes the changes, and returns the `Set-Cookie` values to add. Works once. */
  commitAndTakeCookies(occasion: Occasion): readonly string[] {
    return this.#hasTakenCookies ? NONE : this.commitForCookies(occasion)
  }

  /** As {@link commitAndTakeCookies}, also for a further response to the same request. */
  protected commitForCookies(occasion: Occasion): readonly string[] {
    this.#hasTakenCookies = true
    this.commit(occasion)
    const { gate } = this
    // The route cookie names this member from now on, also if the application did not ask for the session.
    if (this.#session === undefined && gate.route.isElsewhere(this.#header)) this.#session = this.#find()
    const session = this.#session
    if (session?.key !== undefined && this.#writes === undefined) gate.stats.reads++
    const cookies = session === undefined || this.#isSuperseded(session) ? NONE : this.#cookiesFor(session)
    this.#sessionCookies = cookies
    if (session !== undefined && cookies.length > 0) this.#privateCookies = this.#asPrivate(session, cookies)
    const token = session?.writeToken
    const tokens = token === undefined ? this.#earlierTokens : [...this.#earlierTokens, token]
    const isDecisive = tokens.length > 0 && (session?.isInvalidated === true || session?.id !== this.#sentCookies().id)
    const seen = gate.seenCookies(this.#admitted.unseen, tokens, isDecisive, this)
    this.#ownCookies = seen.length === 0 ? cookies : [...cookies, ...seen]
    return this.#ownCookies
  }

  #cookiesFor(session: Session): readonly string[] {
    const own = this.sessionCookies(session, this.#sentCookies())
    const signOn = this.#signOn?.cookies(session, this)
    return signOn === undefined ? own : [...own, ...signOn]
  }

  /** The cookies of the response that no shared cache may keep. Undefined: it has none. */
  get privateCookies(): PrivateCookies | undefined {
    return this.#privateCookies
  }

  #asPrivate(session: Session, cookies: readonly string[]): PrivateCookies {
    const pairs = cookies.map(pairOf)
    const { access } = this.gate
    const isRenewal = !this.hasWritten && !session.isInvalidated && session.id === this.#sentCookies().id
    return {
      has: cookie => pairs.includes(pairOf(cookie)),
      isRenewal,
      get isOutdated() {
        if (isRenewal && (!session.isValid || session.isRenamed)) return true
        return !session.isInvalidated && access.isFormerId(session.id)
      },
    }
  }

  /** Those of our cookies that a response must lose after a wait: they name a write that was lost, or the client has a new id now. */
  protected outdatedCookies(): readonly string[] {
    if (this.#writes?.isLost === true) return this.#ownCookies
    const session = this.#session
    if (this.#sessionCookies.length === 0 || session === undefined || session.isInvalidated) return NONE
    return this.#isReplaced(session) ? this.#sessionCookies : NONE
  }

  protected withoutOutdated(cookies: readonly string[]): readonly string[] {
    const outdated = this.outdatedCookies()
    return outdated.length === 0 ? cookies : cookies.filter(one => !outdated.includes(one))
  }

  #isReplaced(session: Session): boolean {
    const { access, send } = this.gate
    if (access.isFormerId(session.id)) return true
    const { id } = this.#sentCookies()
    const isBegun = session.isNew && !this.#isRenewed && id !== undefined
    if (!isBegun || !access.isFormerId(id)) return false
    // This request began a new session, because it did not find the one to which a login has just given a new id.
    access.discard(session)
    this.#write(() => session.invalidate(send))
    return true
  }

  /** Whether this request began an empty session because the client has a new id, which it must not overwrite. */
  #isSuperseded(session: Session): boolean {
    if (session.key !== undefined || this.#isRenewed) return false
    const { id } = this.#sentCookies()
    return id !== undefined && this.gate.access.isFormerId(id)
  }

  /** Writes the changes, and returns the receipt. An error is not thrown: it goes to `onError`, and leads to a {@link refusal}. */
  commit(occasion: Occasion): Promise<unknown> | undefined {
    if (this.#isClosed) return
    const { gate } = this
    try {
      // If something is missing here, an empty session could take the place of the client's real one.
      const send = this.stale ? { ...gate.send, storeEmpty: false } : gate.send
      if (send.storeEmpty === true && !this.areHeadersSent) this.#load()
      const session = this.#session
      if (session === undefined || session.isInvalidated) return
      if (this.#isSuperseded(session)) return gate.access.discard(session)
      const how = this.beforeCommit(session, send)
      if (how === undefined) return
      const isTooLate = session.key === undefined && this.areHeadersSent
      if (isTooLate && session.names().length === 0) return
      if (isTooLate) throw tooLate('was begun')
      if (this.isFresh) return this.#count(gate.logins.commit(session, how))
      if (occasion === 'end' && hasChanges(session)) throw pausedTooOften()
    } catch (error) {
      this.#refuse(error)
    }
    return undefined
  }

  #refuse(error: unknown): void {
    this.#refusal = refusalOf(error)
    this.gate.report(error, this.request)
  }

  /** Call it before the response asks {@link isFresh}. If the session has got a user, the cookies depend on the outcome of that login. */
  protected beginLogin(): void {
    const session = this.#session
    if (session === undefined || this.#isClosed) return
    try {
      if (!this.gate.logins.isLoginDue(session) || !this.isFresh) return
    } catch {
      // The commit reports the error of `principalOf`.
      return
    }
    const receipt = this.commit('end')
    if (this.#refusal !== undefined) this.close()
    else if (receipt !== undefined) void this.#holdFor(receipt.catch(error => this.#loginFailed(error)))
  }

  #loginFailed(error: unknown): void {
    // The login was written if only its acknowledgements are missing.
    if (error instanceof SendError) return
    this.close()
    this.#refuse(error)
  }

  /** Whether the request may write now: this member is up to date, or the session is new and cannot conflict. */
  get isFresh(): boolean {
    if (this.#pending.length > 0) return false
    return this.#session?.key === undefined || this.gate.access.isWritable(this.#session)
  }

  // The rare waits below are methods of their own. Otherwise V8 would allocate their closures in every request.

  /** Calls `run` in a moment in which {@link isFresh} is true, or when the request gives up. Then a commit of changes fails. */
  protected whenFresh(run: () => void): void {
    if (this.#pending.length > 0) return callAfter(Promise.all(this.#pending), () => this.whenFresh(run))
    callWhenFresh(
      () => this.isFresh || this.#hasGivenUp || this.#pending.length > 0,
      () => this.gate.access.waitForWritable(this.#session),
      isInTime => {
        // A login or logout has begun meanwhile.
        if (this.#pending.length > 0) return this.whenFresh(run)
        if (!isInTime) this.#hasGivenUp = true
        run()
      },
    )
  }

  protected get hasWritten(): boolean {
    return this.#writes !== undefined
  }

  get isAwaitingReceipts(): boolean {
    return this.#writes?.isPending === true
  }

  /** Calls `run` when all writes so far are acknowledged as the option `ack` asks. */
  protected afterReceipts(run: () => void): void {
    callAfter(this.#writes?.acknowledged() ?? Promise.resolve(), run)
  }

  /**
   * For frameworks with a hook before the response is sent. Writes the changes, and calls back with the `Set-Cookie`
   * values when the writes are acknowledged. Ask {@link refusal} afterwards.
   */
  conclude(done: (cookies: readonly string[]) => void): void {
    this.beginLogin()
    if (this.isFresh) this.#concludeNow(done)
    else this.#concludeLater(done)
  }

  #concludeNow(done: (cookies: readonly string[]) => void): void {
    const cookies = this.commitAndTakeCookies('end')
    if (this.isAwaitingReceipts) this.#concludeAfterReceipts(done, cookies)
    else done(cookies)
  }

  #concludeAfterReceipts(done: (cookies: readonly string[]) => void, cookies: readonly string[]): void {
    this.afterReceipts(() => done(this.withoutOutdated(cookies)))
  }

  #concludeLater(done: (cookies: readonly string[]) => void): void {
    this.whenFresh(() => this.#concludeNow(done))
  }

  invalidate(): void {
    this.endIfOpen(this.#load())
  }

  regenerate(old: Session, options: RegenerateOptions): RequestSession {
    if (options.keep === true) {
      this.changeId(old)
      return this.facade
    }
    const { gate } = this
    const names = typeof options.keep === 'object' ? options.keep : []
    const lineage = typeof options.keep === 'object' ? gate.access.handOn(old) : undefined
    const isThere = old.isValid || (!old.isInvalidated && gate.access.isUnknown(old.id))
    const kept = isThere ? names.filter(name => old.has(name)).map(name => [name, old.get(name)] as const) : []
    const ended = this.endIfOpen(old)
    this.#isRenewed = true
    const session = gate.create(this.#view, this.request, kept, this.#sentCookies().id)
    if (old.key !== undefined) markSuccessor(session)
    if (isThere && lineage !== undefined && !session.isReadOnly) session.setReserved(LINEAGE, lineage)
    if (kept.length > 0 && ended !== undefined && !old.isInvalidated)
      void this.#holdFor(dropIfGone(ended, session, kept))
    return this.#replace(old, session)
  }

  successor(begins: boolean): RequestSession | undefined {
    const session = this.#load()
    if (!session.isInvalidated) return this.facade
    return begins ? this.regenerate(session, {}) : undefined
  }

  changed(): void {}

  destroy(session: Session): Promise<unknown> | undefined {
    const receipt = this.endIfOpen(session)
    if (session !== this.#session) return receipt
    this.#isDestroyed = true
    this.facadeReplaced(undefined)
    return receipt
  }

  async reload(old: Session): Promise<void> {
    const { sessions } = this.gate
    if (!(await untilFresh(sessions))) throw pausedTooOften()
    if (old.key !== undefined && !old.isInvalidated) await this.gate.access.load(old.id)
    const session = old.isValid && old.key !== undefined ? sessions.find(old.id, this.#view) : undefined
    if (session === undefined) throw new SessionInvalidError(old.id)
    this.#signOn?.hideUnapproved(session)
    this.#replace(old, session)
  }

  cookieOf(session: Session): OwnCookie {
    const { cookie, sessions } = this.gate
    return ownCookie({ session, options: cookie.options, client: this, now: () => sessions.wallMs() })
  }

  #replace(old: Session, session: Session): RequestSession {
    if (old.writeToken !== undefined) this.#earlierTokens = [...this.#earlierTokens, old.writeToken].slice(-TOKENS_MAX)
    this.#isDestroyed = false
    this.#session = session
    this.#facade = undefined
    const { facade } = this
    this.facadeReplaced(facade)
    return facade
  }

  /** See {@link RequestSession.save}. Writes at once, unless the member is still catching up after a pause of the process. */
  save(session: Session): Promise<SendReceipt | undefined> {
    const { gate } = this
    const isLast = this.#hasTakenCookies
    const saved = this.#writeWhenFresh(session, () => {
      if (!this.#isSuperseded(session)) return gate.logins.commit(session, { ...gate.send, storeEmpty: true })
      return gate.access.discard(session)
    })
    // If the response is still to come, its commit fails with the same error and reports it.
    saved.catch(error => {
      if (isLast && !(error instanceof SendError)) gate.report(error, this.request)
    })
    return saved
  }

  login(session: Session, principal: string, options: LoginOptions): Promise<SendReceipt | undefined> {
    if (this.areHeadersSent && (options.keepId !== true || session.key === undefined)) return this.#refuseNewId()
    // A logout of the session before this one must not end a new login.
    if (session.isValid && !session.isReadOnly) session.setReserved(LINEAGE, undefined)
    const signOn = this.#signOn !== undefined
    const succeeded = (): void => {
      this.#signOn?.loggedIn(principal)
      this.#isRenewed = true
    }
    const login = this.#writeWhenFresh(session, () =>
      this.#users().login(session, principal, { ...this.gate.send, signOn, ...options }),
    )
    const failed = (error: unknown): void => {
      // The login was written if only its acknowledgements are missing.
      if (error instanceof SendError) succeeded()
    }
    login.then(succeeded, failed)
    return this.#holdFor(login)
  }

  /** Has the response wait for a promise, which is returned. */
  #holdFor<T>(promise: Promise<T>): Promise<T> {
    const release = (): void => {
      this.#pending = this.#pending.filter(one => one !== released)
    }
    const released = promise.then(release, release)
    this.#pending = [...this.#pending, released]
    return promise
  }

  logout(session: Session): Promise<SendReceipt | undefined> {
    return this.#holdFor(this.#writeWhenFresh(session, () => this.#users().logout(session, this.gate.send)))
  }

  endSession(session: Session): Promise<SendReceipt> | undefined {
    return this.#write(() => this.#invalidate(session))
  }

  #invalidate(session: Session): Promise<SendReceipt> | undefined {
    const { users, send } = this.gate
    // Ask the view and not the record: a session that has just joined a sign-on is not stored with it yet.
    const isLogin = users !== undefined && session.principal !== undefined
    return isLogin ? users.logout(session, send) : session.invalidate(send)
  }

  /** Ends a session unless it has ended. If it must be loaded again for that, the response waits. */
  protected endIfOpen(session: Session): Promise<unknown> | undefined {
    if (session.isValid) return this.endSession(session)
    const { access } = this.gate
    if (session.isInvalidated) return undefined
    if (!access.needsReload(session) && !access.isUnknown(session.id)) return access.endLineage(session)
    return this.#holdFor(
      this.#writeWhenFresh(session, () => (session.isInvalidated ? undefined : this.#invalidate(session))),
    )
  }

  changeId(session: Session): Promise<SendReceipt> | undefined {
    if (this.areHeadersSent && session.key !== undefined) return this.#refuseNewId()
    this.#isRenewed = true
    return this.#write(() => session.changeId(this.gate.send))
  }

  /** The client would lose its session, because it has only the old id. */
  #refuseNewId(): Promise<never> {
    const error = tooLate('cannot get a new id')
    this.#refuse(error)
    return ignorable(Promise.reject(error))
  }

  #writeWhenFresh(session: Session, write: () => Promise<SendReceipt> | undefined): Promise<SendReceipt | undefined> {
    const { access } = this.gate
    // If it can, it writes at once: the response can end right after a `login()` without `await`.
    return runWhenFresh(
      () => access.isWritable(session),
      () => access.waitForWritable(session),
      isWritable => {
        if (isWritable) return this.#write(write)
        this.#hasGivenUp = true
        return this.#count(Promise.reject(pausedTooOften()))
      },
    )
  }

  /** A temporary failure is not thrown into the handler. It is a lost write like any other. */
  #write(write: () => Promise<SendReceipt> | undefined): Promise<SendReceipt> | undefined {
    try {
      return this.#count(write())
    } catch (error) {
      if (!isTemporary(error) || error instanceof SessionOvertakenError) throw error
      return this.#count(Promise.reject(error))
    }
  }

  /** Counts a write, and has the response wait until it is acknowledged. */
  #count(receipt: Promise<SendReceipt> | undefined): Promise<SendReceipt> | undefined {
    if (receipt === undefined) return undefined
    this.#writes ??= new RequestWrites(this.gate.stats)
    this.#writes.add(receipt, this.#session)
    return receipt
  }

  #load(): Session {
    if (this.#session === undefined) {
      this.#session = this.#find() ?? this.gate.create(this.#view, this.request)
      // After the headers the client could not get the new id. If a write is missing here, the user may be logged in
      // already.
      if (!this.#hasTakenCookies && !this.areHeadersSent && !this.stale) this.#signOn?.join(this.#session)
    }
    return this.#session
  }

  #find(): Session | undefined {
    const { gate } = this
    const { loaded } = this.#admitted
    let session = gate.find(this.#sentCookies(), this.request, this.#view)
    if (session !== undefined) this.use(session)
    else if (loaded !== undefined && gate.access.isUnknown(loaded.id)) session = loaded
    if (this.#view?.readOnly === true) session?.freeze()
    if (session !== undefined) this.#signOn?.hideUnapproved(session)
    return session
  }

  #users(): HostUsers {
    const { users } = this.gate
    if (users === undefined) throw new InvalidStateError('a cluster with users', 'one without')
    return users
  }

  get #view(): ViewOptions | undefined {
    // The application's function for `readOnly` is called once for each request.
    this.#viewed ??= { view: this.gate.view(this.url, this.request) }
    return this.#viewed.view
  }

  #sentCookies(): SentCookies {
    this.#sent ??= this.gate.read(this.#header)
    return this.#sent
  }
}

/** Takes the kept attributes from a new session, if the old one was evicted from the cache and turns out to have ended. */
async function dropIfGone(
  ended: Promise<unknown>,
  session: Session,
  kept: readonly (readonly [string, unknown])[],
): Promise<void> {
  if ((await ended.catch(() => 'failed')) !== undefined || session.isInvalidated) return
  for (const [name, value] of kept) if (session.get(name) === value) session.delete(name)
}

function tooLate(what: string): Error {
  return new Error(`A session ${what} after the headers were sent; its client cannot get the cookie`)
}
