import type { Clock } from '../../../base/runtime/runtime.js'
import { decodeText, encodeText } from '../../../channel/wire/text.js'
import type { RecordKey } from '../../../replication/model/record-key.js'
import { LOGIN, PRINCIPAL } from '../../../sessions/session/principal.js'
import { WHY } from '../../../sessions/session/session-invalidation.js'
import { SIGN_ON } from '../../../sessions/users/user-records.js'
import { UnreadableError } from '../bytes.js'
import { type Attributes, javaName } from './attributes.js'
import type { BacklogOrder } from './backlog-order.js'
import type { Broadcast } from './broadcast.js'
import { actionOf, decodeDelta } from './delta.js'
import { EarlyMessages } from './early-messages.js'
import { JavaSession } from './java-session.js'
import { readLabel } from './label.js'
import { dataOf, readNewId, type SessionMessage } from './messages.js'
import { type HeldSession, laneOf, type SessionTable } from './session-table.js'
import { LOGIN_STAMP } from './tomcat-store.js'

/** What a login in Node has added to a session. Java does not remove it when it changes the principal. */
const FORGET_LOGIN = [LOGIN, LOGIN_STAMP, SIGN_ON].map(name => actionOf('attribute', undefined, javaName(name)))

interface RemoteChangesDeps {
  readonly clock: Clock
  readonly table: SessionTable
  readonly attributes: Attributes
  readonly broadcast: Broadcast
  readonly order: BacklogOrder
  /** The idle limit of a new session until a change names one. */
  readonly maxIdleSeconds: number
  /** Java has ended the login of a session that belongs to this sign-on. */
  signedOff(signOn: RecordKey): void
  failed(why: string): void
}

/** Applies what other members say about single sessions. */
export class RemoteChanges {
  readonly #deps: RemoteChangesDeps
  readonly #early: EarlyMessages

  constructor(deps: RemoteChangesDeps) {
    this.#deps = deps
    this.#early = new EarlyMessages(deps.clock)
  }

  receive(first: SessionMessage): void {
    const messages = [first]
    for (const message of messages) {
      const held = this.#deps.table.find(message.fullId)
      try {
        const knownId = message.kind === 'created' ? this.#created(message, held) : this.#apply(message, held)
        if (knownId !== undefined) messages.push(...this.#early.take(knownId))
      } catch (error) {
        if (!(error instanceof UnreadableError)) throw error
        if (held !== undefined) {
          held.isUnreadable = true
          this.#deps.table.used(held, 'remote')
        }
        this.#deps.failed(error.message)
      }
    }
  }

  /** These two return an id that has become known. */
  #created({ fullId, atMs }: SessionMessage, held: HeldSession | undefined): string | undefined {
    const { table, maxIdleSeconds } = this.#deps
    if (table.hasEnded(fullId, atMs)) return this.#repeatEnd(fullId)
    // A sender repeats a message if its connection breaks.
    if (held?.session.createdAtMs === atMs) return undefined
    table.checkRoom()
    table.add(new JavaSession(fullId, atMs, maxIdleSeconds), 'remote')
    return fullId
  }

  #apply(message: SessionMessage, held: HeldSession | undefined): string | undefined {
    if (held === undefined) return this.#unknown(message)
    if (message.kind === 'renamed') return this.#renamed(held, readNewId(message))
    if (message.kind === 'delta') this.#changed(held, message)
    else if (message.kind === 'expired') this.#ended(held, message)
    else this.#deps.table.used(held, 'remote')
    return undefined
  }

  #unknown(message: SessionMessage): undefined {
    const { table } = this.#deps
    if (!table.hasEnded(message.fullId)) return void this.#early.add(message)
    if (message.kind === 'expired') return
    const latestId = message.kind === 'renamed' ? readNewId(message) : message.fullId
    if (table.find(latestId) !== undefined) return
    table.renameEnded(message.fullId, latestId)
    this.#repeatEnd(latestId)
  }

  /** Tomcat drops the end of a session whose route it has just changed. */
  #repeatEnd(fullId: string): undefined {
    this.#deps.broadcast.send(laneOf(fullId), [{ kind: 'expired', fullId }])
  }

  #renamed(held: HeldSession, fullId: string): string {
    const { table } = this.#deps
    // A state transfer has brought the session under its new id.
    if ((table.find(fullId) ?? held) !== held) table.remove(held, 'moved', 'remote')
    else table.change(held, [], 'remote', fullId)
    return fullId
  }

  #changed(held: HeldSession, message: SessionMessage): void {
    const { table, attributes, order, signedOff } = this.#deps
    table.checkRoom()
    const actions = order.admit(held.key, decodeDelta(dataOf(message)), message.atMs)
    const isJavaLogin = actions.some(({ type }) => type === 'principal') && readLabel(message.label) === undefined
    const signOn = isJavaLogin ? attributes.get(held.session, SIGN_ON) : undefined
    table.change(held, isJavaLogin ? [...actions, ...FORGET_LOGIN] : actions, 'remote')
    if (signOn !== undefined) signedOff(decodeText(signOn))
  }

  #ended(held: HeldSession, message: SessionMessage): void {
    const { table, attributes } = this.#deps
    const { maxIdleSeconds } = held.session
    // Tomcat does not say why. It counts from the start of the last request, and we from its end.
    const isIdle = maxIdleSeconds > 0 && table.idleMs(held) >= maxIdleSeconds * 900
    const guess = isIdle ? 'expired' : attributes.get(held.session, PRINCIPAL) && 'logout'
    const { why } = readLabel(message.label) ?? { why: guess }
    if (held.session.fullId !== message.fullId) this.#repeatEnd(held.session.fullId)
    table.end(held, 'invalidated', 'remote', why === undefined ? undefined : new Map([[WHY, encodeText(why)]]))
  }
}
