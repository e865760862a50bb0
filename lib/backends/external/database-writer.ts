import type { Clock, Timer } from '../../base/runtime/runtime.js'
import { decodeText } from '../../channel/wire/text.js'
import type { RecordKey } from '../../replication/model/record-key.js'
import type { AttributeWrites } from '../../replication/model/record-store.js'
import { PUBLIC_ID } from '../../sessions/session/session.js'
import type { DatabaseReceipt } from './database-receipt.js'
import type { DatabaseRecord, DatabaseWrite } from './database-record.js'
import type { SessionCache } from './session-cache.js'
import {
  CONTINUED_MARK,
  DatabaseRefusedError,
  DatabaseUnavailableError,
  type SessionChange,
  type SessionDatabase,
} from './session-database.js'

const RETRY_MS = 200
/** How many sessions are written at the same time when the database is back. */
const RESUMED_MAX = 200
/** The same limit in bytes, so that reads do not wait long behind them. */
const RESUMED_BYTES = 262_144
/** What a queued write needs besides its values, in bytes. */
const OVERHEAD = 200

/** A logout on its way to the database. */
interface Invalidation {
  /** The id that the database has, and those that the session got later. */
  readonly ids: Set<string>
  readonly why: string
  readonly receipt: DatabaseReceipt
  /** How long the receipt waits when the database has the end. */
  readonly afterMs: number
  /** Only if another session continues this one: call it if this one had ended for good before. */
  readonly endedBefore: (() => void) | undefined
  isSending: boolean
}

interface DatabaseWriterDeps {
  readonly clock: Clock
  readonly database: SessionDatabase
  readonly cache: SessionCache
  readonly queueBytes: number
  /** Whether a write fails if the database does not respond. Otherwise it is repeated. */
  readonly failsFast: boolean
  readonly endedBefore?: ((key: RecordKey, attributes: AttributeWrites) => void) | undefined
}

/**
 * Sends writes to the database. A session sends one write at a time, and what is written meanwhile goes together with the next one. So
 * the writes of this member arrive in their order. If the database does not respond, they are repeated until it does; the database
 * notices a write that it already has.
 */
export class DatabaseWriter {
  readonly #deps: DatabaseWriterDeps
  readonly #running = new Set<DatabaseRecord>()
  /** Sessions whose writes must be repeated. */
  readonly #held = new Set<DatabaseRecord>()
  /** By each id that the session has or had. */
  readonly #invalidations = new Map<string, Invalidation>()
  #queuedBytes = 0
  /** Batches that are written and wait for replicas. */
  #copying = 0
  #retry: Timer | undefined
  #isResuming = false
  /** After a refusal the other held writes wait for the next retry. */
  #wasRefused = false
  #isClosed = false

  constructor(deps: DatabaseWriterDeps) {
    this.#deps = deps
  }

  /** How many sessions have changes that the database does not have. */
  get pending(): number {
    return this.#running.size + this.#held.size + this.#invalidations.size + this.#copying
  }

  /** Whether changes from an outage have not reached the database yet. */
  get hasBacklog(): boolean {
    return this.#held.size > 0 || this.#isResuming
  }

  /** The sessions that have changes which the database has not confirmed. */
  get unsent(): DatabaseRecord[] {
    return [...this.#running, ...this.#held]
  }

  /** The ids for which {@link isInvalidating} holds now. */
  get invalidating(): ReadonlySet<string> {
    return new Set(this.#invalidations.keys())
  }

  /** Whether the writes of a session wait for the end of an outage. */
  isHeld(record: DatabaseRecord): boolean {
    return this.#held.has(record)
  }

  hasRoom(bytes: number): boolean {
    return this.#queuedBytes + bytes + OVERHEAD <= this.#deps.queueBytes
  }

  /** Whether the session was ended here, and the database does not know it yet. */
  isInvalidating(id: string): boolean {
    return this.#invalidations.has(id)
  }

  /** Whether the end or a write of a session still waits here, although its writer has stopped waiting. */
  hasOverdue(id: string): boolean {
    if (this.pending === 0) return false
    const { sending = [], waiting = [] } = this.#deps.cache.find(id) ?? {}
    return [this.#invalidations.get(id), ...sending, ...waiting].some(change => change?.receipt.isOverdue)
  }

  /** Call when the session has a new write. It is sent at the end of this turn, together with others of the same turn. */
  send(record: DatabaseRecord, bytes: number): void {
    this.#queuedBytes += bytes + OVERHEAD
    if (this.#running.has(record) || this.#held.has(record)) return
    this.#running.add(record)
    this.#deps.clock.next(() => void this.#pump(record))
  }

  /** Ends a session in the database. Its writes that have not been sent are dropped. */
  end(record: DatabaseRecord, why: string, receipt: DatabaseReceipt, afterMs = 0): void {
    this.drop(record)
    const ids = new Set([record.storedId, record.id])
    const { key, attributes, version } = record
    // Without a version, the database may not have the session yet.
    const isChecked = why.endsWith(CONTINUED_MARK) && version !== ''
    const endedBefore = isChecked ? () => this.#deps.endedBefore?.(key, attributes) : undefined
    const invalidation = { ids, why, receipt, afterMs, endedBefore, isSending: false }
    for (const id of ids) this.#invalidations.set(id, invalidation)
    void this.#end(invalidation)
  }

  /** Call when there is a connection again. */
  resume(): void {
    this.#retry?.cancel()
    this.#retry = undefined
    if (!this.#isResuming) void this.#resume()
  }

  close(): void {
    this.#isClosed = true
    for (const record of this.unsent) this.drop(record, true)
    for (const { receipt } of this.#invalidations.values()) receipt.lost()
    this.#retry?.cancel()
  }

  async #resume(): Promise<void> {
    this.#isResuming = true
    await Promise.all([...new Set(this.#invalidations.values())].map(invalidation => this.#end(invalidation)))
    // Each one once: a server that is still starting refuses all of them.
    const held = [...this.#held]
    this.#wasRefused = false
    while (held.length > 0 && !this.#wasRefused && this.#deps.database.isOpen) {
      const some = held.splice(0, portionOf(held)).filter(record => this.#held.has(record))
      for (const record of some) {
        this.#held.delete(record)
        this.#running.add(record)
      }
      await Promise.all(some.map(record => this.#pump(record)))
    }
    this.#isResuming = false
    this.#retryLater()
  }

  #retryLater(): void {
    if (
      this.#isClosed ||
      this.#isResuming ||
      this.#retry !== undefined ||
      this.#held.size + this.#invalidations.size === 0
    )
      return
    this.#retry = this.#deps.clock.setTimer(RETRY_MS, () => this.resume())
  }

  async #pump(record: DatabaseRecord): Promise<void> {
    while (record.isBusy) {
      if (record.sending.length === 0) {
        record.sending = record.waiting
        record.waiting = []
      }
      if (await this.#write(record, record.sending)) continue
      this.#running.delete(record)
      if (record.isBusy) this.#held.add(record)
      return this.#retryLater()
    }
    this.#running.delete(record)
    this.#deps.cache.release(record.key)
  }

  /** Sends writes. Returns false if they must be repeated. */
  async #write(record: DatabaseRecord, batch: readonly DatabaseWrite[]): Promise<boolean> {
    const { clock, database, cache } = this.#deps
    const wanted = Math.max(...batch.map(({ receipt }) => receipt.wanted))
    const timeoutMs = Math.max(...batch.map(({ receipt }) => (receipt.wanted > 1 ? receipt.timeoutMs : 0)))
    const sent = record.sent(wanted > 1 ? 0 : database.epoch, clock.monotonic())
    try {
      const [reply, copies] = await database.write(changeOf(record, batch), { wanted, timeoutMs })
      if (record.sending !== batch) return true
      if (reply.kind === 'moved') {
        // Another member gave it a new id, or this one did and did not get the response.
        cache.moved(record, reply.to)
        return true
      }
      if (reply.kind !== 'found') {
        // A logout overtakes a write. But the write is lost if the session has vanished, or could not begin.
        this.drop(record, reply.kind === 'none' || (record.version === '' && !record.isTakenOver))
        cache.end(record, 'remote', reply.kind === 'none' ? 'expired' : reply.why)
        return true
      }
      const before = [record.id, record.storedId]
      cache.changed(record, record.confirm(reply, sent, true, clock.monotonic()), 'remote', before)
      this.#forget(batch)
      if (copies === undefined) for (const { receipt } of batch) receipt.stored(1)
      else void this.#count(batch, copies)
    } catch (error) {
      if (record.sending !== batch) return true
      this.#wasRefused ||= error instanceof DatabaseRefusedError
      if (isRepeated(error, [...batch, ...(record.version === '' ? record.waiting : [])], this.#deps.failsFast)) {
        for (const { receipt } of batch) receipt.unconfirmed()
        return false
      }
      this.#refused(record, batch, error instanceof DatabaseUnavailableError)
    }
    return true
  }

  /** The next write of the session does not wait for this. */
  async #count(batch: readonly DatabaseWrite[], counted: Promise<number>): Promise<void> {
    for (const { receipt } of batch) if (receipt.wanted <= 1) receipt.stored(1)
    this.#copying++
    const copies = await counted
    this.#copying--
    for (const { receipt } of batch) receipt.stored(copies)
  }

  /** `isUnavailable`: the writes behind the batch fail with it, because each would wait for another timeout. */
  #refused(record: DatabaseRecord, batch: readonly DatabaseWrite[], isUnavailable: boolean): void {
    const { cache } = this.#deps
    if (record.version === '') {
      this.drop(record, true)
      // The other library still has a session that could not be taken over.
      return record.isTakenOver ? cache.evict(record) : cache.end(record, 'remote', undefined)
    }
    const before = [record.id, record.storedId]
    const failed = [...batch, ...record.waiting.filter(({ receipt }) => isUnavailable && !receipt.isPromised)]
    record.waiting = record.waiting.filter(({ receipt }) => !isUnavailable || receipt.isPromised)
    this.#forget(failed)
    cache.changed(record, record.rollBack(), 'remote', before)
    for (const { receipt } of failed) receipt.lost()
  }

  async #end(invalidation: Invalidation): Promise<void> {
    if (invalidation.isSending) return
    invalidation.isSending = true
    const { receipt } = invalidation
    try {
      receipt.stored(await this.#endId(invalidation, [...invalidation.ids][0] ?? ''), invalidation.afterMs)
    } catch (error) {
      if (isRepeated(error, [invalidation], false)) {
        invalidation.isSending = false
        receipt.unconfirmed()
        return this.#retryLater()
      }
      receipt.lost()
    }
    for (const one of invalidation.ids)
      if (this.#invalidations.get(one) === invalidation) this.#invalidations.delete(one)
  }

  /** Follows the session to its new ids. Resolves to the number of servers that have its end. */
  async #endId(invalidation: Invalidation, id: string): Promise<number> {
    const [reply, copies = 1] = await this.#deps.database.end(id, invalidation.why, invalidation.receipt)
    if (reply.kind === 'none' || (reply.kind === 'ended' && !reply.why.endsWith(CONTINUED_MARK)))
      invalidation.endedBefore?.()
    if (reply.kind !== 'moved') return await copies
    invalidation.ids.add(reply.to)
    this.#invalidations.set(reply.to, invalidation)
    // This member may have loaded the session under its new id too. Redis does not tell a member of its own changes.
    const { cache } = this.#deps
    const copy = cache.find(reply.to)
    if (copy !== undefined) {
      this.drop(copy)
      cache.end(copy, 'local', invalidation.why)
    }
    return await this.#endId(invalidation, reply.to)
  }

  /** Call when a session has ended. Nobody needs its writes any more. `isLost`: their writers get an error. */
  drop(record: DatabaseRecord, isLost = false): void {
    this.#held.delete(record)
    const batch = [...record.sending, ...record.waiting]
    record.sending = []
    record.waiting = []
    this.#forget(batch)
    for (const { receipt } of batch) {
      if (isLost) receipt.lost()
      else receipt.stored(receipt.wanted)
    }
  }

  #forget(batch: readonly DatabaseWrite[]): void {
    for (const { bytes } of batch) this.#queuedBytes -= bytes + OVERHEAD
  }
}

function changeOf(record: DatabaseRecord, batch: readonly DatabaseWrite[]): SessionChange {
  const [first] = batch
  let writes: AttributeWrites =
    batch.length === 1 && first !== undefined ? first.writes : new Map(batch.flatMap(one => [...one.writes]))
  const id = writes.get(PUBLIC_ID)
  const newId = id && decodeText(id)
  if (id !== undefined) writes = new Map([...writes].filter(([name]) => name !== PUBLIC_ID))
  return {
    id: record.storedId,
    newId: newId === record.storedId ? undefined : newId,
    mode: record.version !== '' ? '' : record.isTakenOver ? 'first' : 'new',
    known: record.known,
    seq: batch.at(-1)?.seq ?? 0,
    writes,
    originOf: name => batch.findLast(write => write.writes.has(name))?.origin ?? '',
    copy: record,
  }
}

function isRepeated(
  error: unknown,
  changes: readonly { readonly receipt: DatabaseReceipt }[],
  failsFast: boolean,
): boolean {
  const isPromised = changes.some(({ receipt }) => receipt.isPromised)
  return error instanceof DatabaseRefusedError ? isPromised && !error.isFinal : isPromised || !failsFast
}

/** How many of the first sessions are written together. */
function portionOf(held: readonly DatabaseRecord[]): number {
  let [count, bytes] = [0, 0]
  for (const { sending, waiting } of held) {
    for (const write of [...sending, ...waiting]) bytes += write.bytes
    if (++count === RESUMED_MAX || bytes >= RESUMED_BYTES) break
  }
  return count
}
