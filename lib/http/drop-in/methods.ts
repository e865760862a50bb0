import type { IncomingMessage } from 'node:http'
import { SessionInvalidError } from '../../base/errors.js'
import type { SendReceipt } from '../../channel/topic.js'
import type { CommitOptions } from '../../sessions/session/delta-manager-options.js'
import type { Session } from '../../sessions/session/session.js'
import { continueLifetime } from '../../sessions/session/session-lifetime.js'
import type { SessionExchange, SessionPolicy } from '../requests/session-exchange.js'
import type { CookieWish } from '../requests/session-gate.js'
import type { OwnCookie } from '../requests/use/own-cookie.js'
import type { RegenerateOptions, RequestLoginOptions, RequestSession } from '../requests/use/request-session.js'
import { SessionMethods } from '../requests/use/session-methods.js'
import { Cookie, isExpired } from '../stores/express-cookie.js'
import type { ExpressGate } from './gate.js'
import { RequestMigration } from './migrating.js'
import { RequestStore, type StoreOwner } from './request-store.js'
import { SessionHandle, type SessionOwner } from './session-object.js'

/** A request whose session looks and behaves like that of express-session. */
export class ExpressMethods extends SessionMethods<IncomingMessage> implements SessionPolicy, SessionOwner, StoreOwner {
  readonly request: IncomingMessage & { session?: unknown }
  declare protected readonly gate: ExpressGate
  readonly #migration: RequestMigration | undefined
  #handle!: SessionHandle
  #store: RequestStore | undefined
  /** For how long the session was idle before this request. */
  #idleMs = 0
  #isRegenerated = false
  #change: 'cookie' | 'data' | undefined
  /** The `Set-Cookie` value that deletes the cookie, if the application has let it expire. */
  #expired: string | undefined

  constructor(exchange: SessionExchange<IncomingMessage>) {
    super(exchange)
    const { migration } = this.gate
    this.request = exchange.carrier.request
    this.#migration = migration && new RequestMigration(migration, exchange, this.gate.options.unset)
    exchange.policy = this
    exchange.formerStore = this.#migration
  }

  /** Sets `req.session`. It is a plain property, because applications delete it. */
  open(): void {
    this.#handle = new SessionHandle(this, this.exchange.current)
    this.request.session = this.#handle.object
  }

  get sessionID(): string {
    return this.idOf(this.#handle.session)
  }

  get sessionStore(): RequestStore {
    this.#store ??= new RequestStore(this.gate.stored, this)
    return this.#store
  }

  idOf(session: Session): string {
    return session.id.slice(this.gate.prefix.length)
  }

  makeCookie(session: Session, attributes?: object): Cookie {
    if (attributes === undefined) return this.gate.cookieOf(session, this.carrier, session.isNew ? 0 : this.#idleMs)
    return attributes instanceof Cookie ? attributes : new Cookie(this.gate.sessions.manager, attributes)
  }

  override cookieOf(): OwnCookie {
    return this.#handle.cookie as never
  }

  running(sid: string): SessionHandle | undefined {
    return sid === this.sessionID && !this.carrier.isOver ? this.#handle : undefined
  }

  handleOf({ id }: Session): SessionHandle | undefined {
    return this.#handle.session.id === id ? this.#handle : undefined
  }

  perform(method: 'save' | 'reload' | 'destroy' | 'regenerate', handle: SessionHandle): unknown {
    const { exchange } = this
    if (method === 'save') return this.inTurn(this.#save(handle))
    if (method === 'regenerate')
      return this.#afterDelete(exchange.current, () => void this.regenerate(exchange.current, {}))
    // After `reload` the application may still hold the earlier object.
    const shown = (): Session => (handle.session.id === exchange.current.id ? exchange.current : handle.session)
    if (method === 'destroy') {
      if (this.#migration !== undefined && shown() === exchange.current) delete this.request.session
      return this.#afterDelete(handle.session, () => this.inTurn(this.destroy(shown())))
    }
    return this.reload(shown()).catch(cause => {
      throw cause instanceof SessionInvalidError ? new Error('failed to load session', { cause }) : cause
    })
  }

  endCurrent(): unknown {
    return this.#afterDelete(this.exchange.current, () => this.endIfOpen(this.exchange.current))
  }

  /** During a migration, a session ends in the former store first. */
  #afterDelete<T>(session: Session, end: () => T): T | Promise<Awaited<T>> {
    return this.#migration === undefined ? end() : this.#migration.afterDelete(session, end)
  }

  override reload(old: Session): Promise<void> {
    return this.#migration?.load(old).then(() => super.reload(old)) ?? super.reload(old)
  }

  override save(session: Session): Promise<SendReceipt | undefined> {
    return session === this.#handle.session ? this.#save(this.#handle) : this.#write(session)
  }

  #save(handle: SessionHandle): Promise<SendReceipt | undefined> {
    if (!this.exchange.isPassive) handle.session.touch()
    this.#keepCookie(handle)
    return this.#write(handle.session)
  }

  #write(session: Session): Promise<SendReceipt | undefined> {
    return this.#migration?.save(session, () => super.save(session)) ?? super.save(session)
  }

  override regenerate(old: Session, options: RegenerateOptions): RequestSession {
    this.gate.chooseCookie(this.carrier)
    this.#isRegenerated = true
    return super.regenerate(old, options)
  }

  override login(session: Session, principal: string, options: RequestLoginOptions): Promise<SendReceipt | undefined> {
    this.#keepCookie(this.#handle)
    return super.login(session, principal, options)
  }

  /** The cluster's new id for the same session would lack the prefix. */
  protected override get canRename(): boolean {
    return this.gate.prefix === ''
  }

  protected override beforeLogin(session: Session, keepsCookie: boolean): void {
    const { gate, carrier } = this
    gate.chooseCookie(carrier)
    gate.keepCookie(session, keepsCookie ? this.#handle.cookie : gate.cookieOf(session, carrier), carrier)
  }

  /** `req.session` still shows a session that has ended. So the rest of the request gets an empty one. */
  override logout(session: Session): Promise<SendReceipt | undefined> {
    const replace = (): void => {
      if (session.isInvalidated && session === this.exchange.current) super.regenerate(session, {})
    }
    return this.#afterDelete(session, () => {
      const receipt = super.logout(session)
      replace()
      receipt.then(replace, replace)
      return receipt
    })
  }

  protected override rename(session: Session): Promise<SendReceipt> | undefined {
    if (this.canRename) return super.rename(session)
    const { principal } = session
    const { cookie } = this.#handle
    this.regenerate(session, { keep: session.names() })
    this.#handle.usedCookie = cookie
    if (!this.cookies.hasKeptNothing)
      continueLifetime(this.exchange.current, session, this.gate.sessions.manager.clusterMs())
    // If the session had ended, its login must not come back.
    if (session.key === undefined || !this.cookies.hasKeptNothing) this.exchange.current.principal = principal
    return undefined
  }

  found(session: Session): void {
    const { carrier, isNamedPassive } = this.exchange
    this.#migration?.found(session)
    this.#idleMs = session.idleMs
    // Otherwise the access counts at the commit, because the handler may turn out to be a poll.
    if (carrier.isOver || carrier.isUpgrade) session.touch()
    else if (!isNamedPassive) this.gate.sessions.touchIfLastMoment(session, this.#idleMs)
  }

  /** As in express-session, a request without `req.session` or without its usual `touch` does not extend the session. */
  get isPassive(): boolean {
    const { session } = this.request
    return !session || (session === this.#handle?.object ? this.#handle.hasOwnTouch : Object.hasOwn(session, 'touch'))
  }

  protected override facadeReplaced(facade: RequestSession | undefined): void {
    if (this.#handle.session.writtenBytes > 0) this.#change ??= 'data'
    if (facade === undefined) delete this.request.session
    else this.open()
  }

  beforeCommit(session: Session, send: CommitOptions): CommitOptions | undefined {
    const shown = this.request.session
    if (session.key !== undefined) this.exchange.countAccess(session)
    if (!shown) {
      if (this.gate.options.unset === 'destroy') this.invalidate()
      return undefined
    }
    if (shown !== this.#handle.object) throw new TypeError('req.session can only be deleted or set to null')
    // A replacement may call the original.
    if (this.#handle.hasOwnTouch) (shown as { touch?(): void }).touch?.()
    const how = this.#isRegenerated ? { ...send, storeEmpty: true } : send
    const isEmpty = session.key === undefined && session.names().length === 0 && session.principal === undefined
    if (!isEmpty || how.storeEmpty === true) this.#keepCookie(this.#handle)
    return session.isInvalidated ? undefined : how
  }

  #keepCookie(handle: SessionHandle): void {
    const { gate } = this
    const { session } = handle
    if (session.isInvalidated || session.isReadOnly) return
    if (handle.usedCookie === undefined && !session.isNew && !gate.isCutShort(session)) return
    if (isExpired(handle.cookie)) {
      this.#expired = handle.cookie.serialize(gate.cookie.name, '')
      this.endIfOpen(session)
    } else if (gate.keepCookie(session, handle.cookie, this.carrier)) this.#change = 'cookie'
  }

  wishFor(session: Session): CookieWish {
    if (!this.request.session) return 'none'
    if (session.isInvalidated && this.#expired !== undefined) return { deletion: this.#expired }
    const change = this.#change ?? (session.writtenBytes > 0 ? 'data' : undefined)
    return this.gate.wishFor(session, this.cookies.sent, this.carrier, change)
  }
}
