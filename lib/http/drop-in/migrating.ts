import type { IncomingMessage } from 'node:http'
import type { SendReceipt } from '../../channel/topic.js'
import type { Session } from '../../sessions/session/session.js'
import { isTemporary } from '../../sessions/session/temporary.js'
import { opensUnder } from '../cookies/cookie-name.js'
import type { Admission, GateRequest } from '../requests/admit/admission.js'
import { hasChanges } from '../requests/commit/request-writes.js'
import { refusalOf } from '../requests/respond/refusal.js'
import type { FormerStore, SessionExchange } from '../requests/session-exchange.js'
import type { SessionGate } from '../requests/session-gate.js'
import type { Migration } from '../stores/migrate/migration.js'

/** After the gate has admitted a request, brings its session from the old store. Never rejects. */
export async function admitMigrating(
  gate: SessionGate<IncomingMessage>,
  migration: Migration,
  client: GateRequest<IncomingMessage>,
  decided: Admission | Promise<Admission>,
): Promise<Admission> {
  const admission = await decided
  if (admission.kind !== 'proceed') return admission
  try {
    for (const id of gate.cookie.ids(client.header('cookie') ?? '', gate.route.cookie)) {
      const loaded = await migration.load(id)
      if (loaded === undefined || !opensUnder(loaded, gate.cookie.name)) continue
      if (!gate.sessions.manager.isPassive(id)) await migration.touch(loaded)
      return { ...admission, loaded }
    }
    return { ...admission, loaded: undefined }
  } catch (error) {
    if (isTemporary(error)) return gate.waits.unavailable()
    gate.report(error, client.request)
    return { kind: 'unavailable', ...refusalOf(error) }
  }
}

/** Writes the old store first for one request. After a synchronous call, the response waits for the `FollowUps` instead. */
export class RequestMigration implements FormerStore {
  hasFailed = false
  readonly #migration: Migration
  readonly #exchange: SessionExchange<IncomingMessage & { session?: unknown }>
  readonly #unset: 'destroy' | 'keep' | undefined
  /** Applications call `save` and `destroy` without waiting for them. */
  #queue: Promise<unknown> = Promise.resolve()
  /** `Session.writeToken` after the last `save`. */
  #savedToken: string | undefined
  /** Whether the gate has not touched the old store, because the session's last request was a poll. */
  #isUntouched = false

  constructor(migration: Migration, exchange: SessionExchange<IncomingMessage>, unset: 'destroy' | 'keep' | undefined) {
    this.#migration = migration
    this.#exchange = exchange
    this.#unset = unset
  }

  found(session: Session): void {
    this.#isUntouched = this.#exchange.gate.sessions.manager.isPassive(session.id)
  }

  async load({ id }: Session): Promise<void> {
    await this.#queue
    await this.#migration.load(id)
  }

  save(session: Session, inCluster: () => Promise<SendReceipt | undefined>): Promise<SendReceipt | undefined> {
    const saveOrUndo = async (): Promise<SendReceipt | undefined> => {
      const saved = inCluster()
      this.follow(saved)
      const receipt = await saved.catch(async error => {
        await this.#migration.undo(session, error)
        throw error
      })
      this.#savedToken = session.writeToken
      return receipt
    }
    return this.#inTurn(() => this.#write(session), saveOrUndo)
  }

  afterDelete<T>(session: Session, end: () => T): Promise<Awaited<T>> {
    return this.#inTurn(() => this.#delete(session), end)
  }

  writeLast(): Promise<unknown> {
    const write = (): Promise<void> => this.#writeLast()
    void this.#inTurn(write, () => {})
    return this.#queue
  }

  follow(receipt: Promise<unknown> | undefined): void {
    if (receipt === undefined) return
    const settled = (): Promise<unknown> => this.#migration.followUps.settled()
    const all = Promise.all([settled(), receipt.then(settled, settled)])
    this.#exchange.writes.awaitToo(all.catch(error => this.#exchange.refuse(error, false)))
  }

  undo(error: unknown): void {
    this.#exchange.writes.awaitToo(this.#migration.undo(this.#exchange.current, error))
  }

  async #writeLast(): Promise<void> {
    const { current: session, gate, carrier, policy } = this.#exchange
    if (session.isInvalidated || this.hasFailed) return
    if (!carrier.request.session && this.#unset === 'destroy') return await this.#delete(session)
    const how = policy?.beforeCommit(session, gate.send)
    if (how === undefined) return
    const isDue =
      session.key === undefined
        ? how.storeEmpty === true || session.names().length > 0
        : hasChanges(session) || (session.writeToken ?? this.#savedToken) !== this.#savedToken
    if (isDue) await this.#write(session)
    else if (this.#isUntouched && !this.#exchange.isPassive && session.key !== undefined)
      await this.#migration.touch(session)
  }

  async #write(session: Session): Promise<void> {
    if (!this.#exchange.cookies.isSuperseded(session)) await this.#migration.write(session)
  }

  async #delete(session: Session): Promise<void> {
    if (session.key !== undefined && !session.isReadOnly) await this.#migration.delete(session.id)
  }

  #inTurn<T>(inOldStore: () => Promise<void>, inCluster: () => T): Promise<Awaited<T>> {
    const result = this.#queue.then(inOldStore).then(inCluster, error => {
      this.hasFailed = true
      this.#exchange.refuse(error, false)
      throw error
    })
    this.#queue = result.catch(() => {})
    this.#exchange.writes.awaitToo(this.#queue)
    return result as Promise<Awaited<T>>
  }
}
