import type { IncomingMessage, ServerResponse } from 'node:http'
import type { SendReceipt } from '../../../channel/topic.js'
import type { Session } from '../../../sessions/session/session.js'
import { isTemporary } from '../../../sessions/session/temporary.js'
import { opensUnder } from '../cookies/cookie-name.js'
import type { Admission, GateRequest } from '../requests/admit/admission.js'
import type { Started } from '../requests/admit/after-start.js'
import { callAfter } from '../requests/after-wait.js'
import { hasChanges } from '../requests/commit/request-writes.js'
import { fixedBody } from '../requests/respond/held-response.js'
import { refusalOf } from '../requests/respond/refusal.js'
import type { Occasion } from '../requests/session-exchange.js'
import type { RequestLoginOptions } from '../requests/use/request-session.js'
import type { Migration } from '../stores/migrate/migration.js'
import { ExpressExchange } from './exchange.js'
import { ExpressGate } from './gate.js'
import type { ExpressSessionOptions } from './options.js'
import type { SessionHandle } from './session-object.js'

/** The gate with the option `migrate`. */
export class MigratingGate extends ExpressGate {
  readonly migration = this.stored.migration as Migration

  constructor(options: Started<ExpressSessionOptions>) {
    // For the sessions whose cookie ends with the browser, although the others have a `maxAge`.
    const maxAge = typeof options.cookie === 'object' ? options.cookie?.maxAge : undefined
    super({ ...options, ttl: options.ttl ?? (maxAge ? maxAge / 1_000 : undefined) })
    if (typeof options.cookie !== 'function') this.migration.checkTimeouts(maxAge)
  }

  override admit(client: GateRequest<IncomingMessage>): Promise<Admission> {
    return Promise.resolve(super.admit(client)).then(async admission => {
      if (admission.kind !== 'proceed') return admission
      try {
        return { ...admission, loaded: await this.#load(client.header('cookie') ?? '') }
      } catch (error) {
        if (isTemporary(error)) return this.unavailable()
        this.report(error, client.request)
        return { kind: 'unavailable', ...refusalOf(error) }
      }
    })
  }

  override create(...args: Parameters<ExpressGate['create']>): Session {
    const session = super.create(...args)
    this.migration.claim(session)
    return session
  }

  async #load(header: string): Promise<Session | undefined> {
    for (const id of this.cookie.ids(header, this.route.cookie)) {
      const session = await this.migration.load(id)
      if (session === undefined || !opensUnder(session, this.cookie.name)) continue
      if (!this.sessions.manager.isPassive(id)) await this.migration.touch(session)
      return session
    }
    return undefined
  }
}

/** An exchange that writes the old store first. After a synchronous call, the response waits for the `FollowUps` instead. */
export class MigratingExchange extends ExpressExchange {
  declare protected readonly gate: MigratingGate
  /** Applications call `save` and `destroy` without waiting for them. */
  #queue: Promise<unknown> = Promise.resolve()
  /** `Session.writeToken` after the last `save`. */
  #savedToken: string | undefined
  #hasEnded = false
  #hasFailed = false
  /** Whether the gate has not touched the old store, because the session's last request was a poll. */
  #isUntouched = false

  protected override use(session: Session): void {
    this.#isUntouched = this.gate.sessions.manager.isPassive(session.id)
    super.use(session)
  }

  override perform(method: Parameters<ExpressExchange['perform']>[0], handle: SessionHandle): unknown {
    if (method === 'save' || method === 'reload') return super.perform(method, handle)
    if (method === 'destroy' && handle.session.id === this.current.id) delete this.request.session
    return this.#afterDelete(method === 'destroy' ? handle.session : this.current, () => super.perform(method, handle))
  }

  override endCurrent(): unknown {
    return this.#afterDelete(this.current, () => super.endCurrent())
  }

  override async reload(old: Session): Promise<void> {
    await this.#queue
    await this.gate.migration.load(old.id)
    await super.reload(old)
  }

  protected override store(session: Session): Promise<SendReceipt | undefined> {
    return this.#inTurn(
      () => this.#write(session),
      async () => {
        const receipt = await this.#withFollowUps(super.store(session)).catch(async error => {
          await this.gate.migration.undo(session, error)
          throw error
        })
        this.#savedToken = session.writeToken
        return receipt
      },
    )
  }

  override end(args: unknown[]): ServerResponse {
    if (this.#hasEnded) return this.response
    if (this.isOver || this.isClosed) return super.end(args)
    const fixed = fixedBody(args)
    this.#hasEnded = true
    void this.#inTurn(
      () => this.#writeLast(),
      () => {},
    )
    callAfter(
      this.#queue,
      this.outlet.hold(() => super.end(fixed)),
    )
    return this.response
  }

  protected override refuse(error: unknown): void {
    super.refuse(error)
    this.writes.awaitToo(this.gate.migration.undo(this.current, error))
  }

  override commit(occasion: Occasion): Promise<unknown> | undefined {
    return this.#hasFailed ? undefined : this.#withFollowUps(super.commit(occasion))
  }

  override login(session: Session, principal: string, options: RequestLoginOptions): Promise<SendReceipt | undefined> {
    return this.#withFollowUps(super.login(session, principal, options))
  }

  override logout(session: Session): Promise<SendReceipt | undefined> {
    return this.#afterDelete(session, () => super.logout(session))
  }

  override changeId(session: Session): Promise<SendReceipt> | undefined {
    return this.#withFollowUps(super.changeId(session))
  }

  override endSession(session: Session): Promise<SendReceipt> | undefined {
    return this.#withFollowUps(super.endSession(session))
  }

  /** Writes what the commit at the end of the response will write. */
  async #writeLast(): Promise<void> {
    const { current: session, gate } = this
    if (session.isInvalidated || this.#hasFailed) return
    if (!this.request.session && gate.options.unset === 'destroy') return await this.#delete(session)
    const how = this.beforeCommit(session, gate.send)
    if (how === undefined) return
    const isDue =
      session.key === undefined
        ? how.storeEmpty === true || session.names().length > 0
        : hasChanges(session) || (session.writeToken ?? this.#savedToken) !== this.#savedToken
    if (isDue) await this.#write(session)
    else if (this.#isUntouched && !this.isPassive && session.key !== undefined) await gate.migration.touch(session)
  }

  async #write(session: Session): Promise<void> {
    if (!this.cookies.isSuperseded(session)) await this.gate.migration.write(session)
  }

  async #delete(session: Session): Promise<void> {
    if (session.key !== undefined && !session.isReadOnly) await this.gate.migration.delete(session.id)
  }

  #afterDelete<T>(session: Session, end: () => T): Promise<Awaited<T>> {
    return this.#inTurn(() => this.#delete(session), end)
  }

  #inTurn<T>(inOldStore: () => Promise<void>, inCluster: () => T): Promise<Awaited<T>> {
    const result = this.#queue.then(inOldStore).then(inCluster, error => {
      this.#hasFailed = true
      super.refuse(error)
      throw error
    })
    this.#queue = result.catch(() => {})
    this.writes.awaitToo(this.#queue)
    return result as Promise<Awaited<T>>
  }

  #withFollowUps<T extends Promise<unknown> | undefined>(receipt: T): T {
    if (receipt === undefined) return receipt
    const settled = (): Promise<unknown> => this.gate.migration.followUps.settled()
    this.writes.awaitToo(Promise.all([settled(), receipt.then(settled, settled)]).catch(error => super.refuse(error)))
    return receipt
  }
}
