import { decodeText, encodeText } from '../../channel/wire/text.js'
import type { RecordKey } from '../../replication/model/record-key.js'
import { type AttributeWrites, MAX_INACTIVE } from '../../replication/model/record-store.js'
import type { Dot, Stamp } from '../../replication/model/stamp.js'
import { PRINCIPAL } from '../../sessions/session/principal.js'
import { PUBLIC_ID } from '../../sessions/session/session.js'
import { sameBytes } from '../../sessions/session/session-delta.js'
import { lastMomentMs, readNumber } from '../../sessions/session/session-numbers.js'
import type { DatabaseReceipt } from './database-receipt.js'
import type { Found, SessionCopy } from './session-database.js'
import { isWriteTo, writerOf } from './write-name.js'

/** A write on its way to the database. */
export interface DatabaseWrite {
  readonly seq: number
  /** Which version this member had seen, and when it wrote; see `SessionChange.originOf`. */
  readonly origin: string
  readonly writes: AttributeWrites
  readonly bytes: number
  readonly receipt: DatabaseReceipt
}

/** What is remembered while a command is on its way. */
export interface Sent {
  readonly epoch: number
  readonly marks: number
  readonly version: string
  readonly atMs: number
}

type Attributes = ReadonlyMap<string, Uint8Array>

const NO_ATTRIBUTES: Attributes = new Map()
const NO_NAMES: string[] = []
/** The database remembers only so many writers of a session. */
export const WRITERS_MAX = 12

/**
 * This member's copy of one session. It shows the state in the database, and on top of that the own writes that the database has not
 * confirmed yet. If one of them fails, the rest is left as if it had never been made.
 */
export class DatabaseRecord implements SessionCopy {
  readonly key: RecordKey
  /** The id under which the database has it. */
  storedId: string
  /** Empty: the database does not have it yet. */
  version = ''
  /** The version whose changes are here. Empty: unknown, so that everything must be read again. */
  known = ''
  /** Whether the session is one of another library. The database may have it already, from another member. */
  isTakenOver = false
  /** Whether a read has found only that the session has another id. It may have ended under that one. */
  isUnconfirmed = false
  /** Writes that wait for the ones before them, or for the database. */
  waiting: DatabaseWrite[] = []
  sending: DatabaseWrite[] = []
  usedAtMs: number
  /** When the database ends the session if nobody accesses it. */
  expiresAtMs: number = Number.POSITIVE_INFINITY
  /** An access after this must be reported to the database. */
  renewAtMs: number = Number.POSITIVE_INFINITY
  /** When the request began with which the database last confirmed the copy. */
  checkedAtMs: number = Number.NEGATIVE_INFINITY
  /** The id that was decoded last. */
  #idBytes: Uint8Array | undefined
  #id = ''
  #confirmed: Attributes = NO_ATTRIBUTES
  #shown: Attributes = NO_ATTRIBUTES
  readonly #writers = new Map<string, number>()
  readonly #stamps = new Map<string, Stamp>()
  /** `SessionDatabase.epoch` when the copy was current. 0: others have changed the session since. */
  #epoch = 0
  #marks = 0
  /** The highest version that a notice has named. */
  #noticed = 0

  constructor(key: RecordKey, id: string, nowMs: number) {
    this.key = key
    this.storedId = id
    this.usedAtMs = nowMs
  }

  /** The id that its clients use. */
  get id(): string {
    const bytes = this.#shown.get(PUBLIC_ID)
    if (bytes === undefined) return this.storedId
    if (bytes !== this.#idBytes) {
      this.#idBytes = bytes
      this.#id = decodeText(bytes)
    }
    return this.#id
  }

  /** The attributes, own writes included. This map never changes. */
  get attributes(): Attributes {
    return this.#shown
  }

  /** The principal that the database has. */
  get storedPrincipal(): Uint8Array | undefined {
    return this.#confirmed.get(PRINCIPAL)
  }

  get isBusy(): boolean {
    return this.waiting.length + this.sending.length > 0
  }

  /** How long it may be idle. Undefined: for ever. */
  get intervalMs(): number | undefined {
    const seconds = readNumber(this.#shown.get(MAX_INACTIVE))
    return seconds === undefined || seconds <= 0 ? undefined : seconds * 1_000
  }

  stamp(name: string): Stamp | undefined {
    return this.#stamps.get(name)
  }

  /** Whether nobody else has changed the session, as far as the server of this epoch has reported. */
  isCurrent(epoch: number): boolean {
    return epoch !== 0 && this.#epoch === epoch && this.#noticed <= Number(this.version)
  }

  /** Whether the database may end the session before a request that begins now has reported its access. */
  expiresSoon(nowMs: number): boolean {
    return this.expiresAtMs - nowMs <= lastMomentMs(this.intervalMs ?? 0)
  }

  /** Call before a command whose response may make the copy current. */
  sent(epoch: number, atMs: number): Sent {
    return { epoch, marks: this.#marks, version: this.version, atMs }
  }

  /** Others have changed the session. `isLost`: the database itself may have lost changes, so that its versions say nothing. */
  outdate(isLost = false): void {
    this.#epoch = 0
    this.#marks++
    if (!isLost) return
    this.known = ''
    this.#noticed = 0
  }

  /** The session has got this version. That may be the result of an own write, whose reply is still on its way. */
  notice(version: number): void {
    this.#noticed = Math.max(this.#noticed, version)
  }

  /** Whether the copy has a write that a client has seen. Writes to other sessions do not count. */
  covers(dot: Dot): boolean {
    if (!isWriteTo(dot, this.storedId) && !isWriteTo(dot, this.id)) return true
    const seq = this.#writers.get(writerOf(dot))
    if (seq !== undefined) return seq >= dot.seq
    // Only later writers push one out of the database's list. Half of the list is enough, because their clocks differ a little.
    const later = [...this.#writers.values()].filter(other => other > dot.seq)
    return this.#writers.size >= WRITERS_MAX && later.length >= WRITERS_MAX / 2
  }

  write(write: DatabaseWrite, stamp: Stamp): void {
    this.waiting.push(write)
    this.#shown = changed(this.#shown, write.writes)
    this.#writers.set(writerOf(stamp), write.seq)
    for (const name of write.writes.keys()) this.#stamps.set(name, stamp)
  }

  /** Rolls back the writes that were being sent. Returns the names of the attributes that are shown otherwise now. */
  rollBack(): string[] {
    this.sending = []
    return this.#show(this.#confirmed)
  }

  /**
   * Takes over a reply. `isWritten`: it confirms the writes that were being sent. Returns the names of the attributes that others
   * have changed.
   */
  confirm(reply: Found, sent: Sent, isWritten: boolean, nowMs: number): string[] {
    const { version, ttlMs, fields, isComplete } = reply
    this.isUnconfirmed = false
    if (this.version !== sent.version && Number(version) < Number(this.version)) return this.#overtaken(isWritten)
    this.#noteVersion(reply, sent)
    if (!isComplete && fields.size === 0 && (!isWritten || (this.waiting.length === 0 && this.id === this.storedId))) {
      // The usual case: nobody else wrote. After a write, the database has what is shown.
      if (isWritten) {
        this.#confirmed = this.#shown
        this.sending = []
      }
      this.#noteTtl(ttlMs, nowMs)
      return NO_NAMES
    }
    let confirmed = this.#confirmed
    if (isWritten) {
      for (const { writes } of this.sending) confirmed = changed(confirmed, writes)
      this.sending = []
    }
    const id = confirmed.get(PUBLIC_ID) ?? encodeText(this.storedId)
    if (isWritten) this.storedId = decodeText(id)
    if (isComplete) confirmed = changed(new Map([[PUBLIC_ID, id]]), fields)
    else if (fields.size > 0) confirmed = changed(confirmed, fields)
    const names = this.#show(confirmed)
    this.#noteTtl(ttlMs, nowMs)
    return names
  }

  /** The session goes on under another id, which another member gave it. */
  rename(id: string): void {
    this.storedId = id
    this.#show(changed(this.#confirmed, new Map([[PUBLIC_ID, encodeText(id)]])))
  }

  /** A later response came first, over another connection. It has all that this one has, except for a new id. */
  #overtaken(isWritten: boolean): string[] {
    if (!isWritten) return NO_NAMES
    const id = this.sending.findLast(({ writes }) => writes.has(PUBLIC_ID))?.writes.get(PUBLIC_ID)
    if (id !== undefined) this.rename(decodeText(id))
    return this.rollBack()
  }

  #show(confirmed: Attributes): string[] {
    const before = this.#shown
    let shown = confirmed
    for (const { writes } of this.sending) shown = changed(shown, writes)
    for (const { writes } of this.waiting) shown = changed(shown, writes)
    this.#confirmed = confirmed
    this.#shown = shown
    const names = [...new Set([...before.keys(), ...shown.keys()])]
    const others = names.filter(name => !sameBytes(before.get(name), shown.get(name)))
    for (const name of others) this.#stamps.delete(name)
    return others
  }

  #noteVersion({ version, writers }: Found, sent: Sent): void {
    this.version = version
    this.known = version
    if (this.#marks === sent.marks) this.#epoch = sent.epoch
    this.checkedAtMs = sent.atMs
    for (const one of writers.split(' ')) {
      const [writer = '', seq] = one.split(':')
      if (writer !== '') this.#writers.set(writer, Math.max(Number(seq), this.#writers.get(writer) ?? 0))
    }
  }

  #noteTtl(ttlMs: number, nowMs: number): void {
    const { intervalMs } = this
    this.expiresAtMs = ttlMs < 0 ? Number.POSITIVE_INFINITY : nowMs + ttlMs
    if (intervalMs === undefined) {
      this.renewAtMs = Number.POSITIVE_INFINITY
      return
    }
    // The database waits a tenth longer than the interval. If less than the interval is left, somebody must have accessed it since.
    this.renewAtMs = nowMs + (ttlMs > intervalMs ? ttlMs - intervalMs : intervalMs / 10)
    // The last renewal is the last access that the database knows of.
    this.usedAtMs = Math.max(this.usedAtMs, nowMs - Math.max(0, intervalMs * 1.1 - ttlMs))
  }
}

function changed(attributes: Attributes, writes: AttributeWrites): Attributes {
  const all = new Map(attributes)
  for (const [name, bytes] of writes) {
    if (bytes === undefined) all.delete(name)
    else all.set(name, bytes)
  }
  return all
}
