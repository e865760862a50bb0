import type { Clock } from '../../base/runtime/runtime.js'
import { decodeText } from '../../channel/wire/text.js'
import type { RecordKey } from '../../replication/model/record-key.js'
import type { AttributeWrites } from '../../replication/model/record-store.js'
import { PUBLIC_ID } from '../../sessions/session/session.js'
import type { DatabaseReceipt } from './database-receipt.js'
import type { DatabaseRecord, DatabaseWrite } from './database-record.js'
import type { SessionCache } from './session-cache.js'
import {
  CONTINUED_MARK,
  DatabaseUnavailableError,
  type SessionChange,
  type SessionDatabase,
} from './session-database.js'

/** How many bytes of writes can wait for the database. With `ack: 'none'`, nothing else holds up their writers. */
const UNCONFIRMED_BYTES_MAX = 16_777_216
/** What a write needs besides its values, in bytes. */
const OVERHEAD = 200

/** A logout on its way to the database. */
interface Invalidation {
  readonly key: RecordKey
  /** The id that the database has, and those that the session got later. */
  readonly ids: Set<string>
  readonly why: string
  readonly receipt: DatabaseReceipt
  /** Those of the writes that it has replaced, and of repeated logouts. They fail if the session goes on. */
  readonly others: DatabaseReceipt[]
  /** Only if another session continues this one: call it if this one had ended for good before. */
  readonly endedBefore: (() => void) | undefined
  /** Resolves when the database has the end, or has failed. */
  readonly done: Promise<void>
}

interface DatabaseWriterDeps {
  readonly clock: Clock
  readonly database: SessionDatabase
  readonly cache: SessionCache
  endFailed(id: string): void
  readonly endedBefore?: ((key: RecordKey, attributes: AttributeWrites) => void) | undefined
}

/**
 * Sends writes to the database. A session sends one write at a time, and what is written meanwhile goes together with the next one. So
 * the writes of this member arrive in their order. A write that the database does not confirm fails, and is rolled back in the cache.
 */
export class DatabaseWriter {
  readonly #deps: DatabaseWriterDeps
  readonly #running = new Set<DatabaseRecord>()
  /** By each id that the session has or had. */
  readonly #invalidations = new Map<string, Invalidation>()
  /** Batches that are written and wait for replicas. */
  #copying = 0
  #unconfirmedBytes = 0

  constructor(deps: DatabaseWriterDeps) {
    this.#deps = deps
  }

  /** How many sessions have changes that the database does not have. */
  get pending(): number {
    return this.#running.size + this.#invalidations.size + this.#copying
  }

  /** The sessions that have changes which the database has not confirmed. */
  get unsent(): DatabaseRecord[] {
    return [...this.#running]
  }

  /** The ids for which {@link whenEnded} has a promise now. */
  get invalidating(): ReadonlySet<string> {
    return new Set(this.#invalidations.keys())
  }

  hasRoom(bytes: number): boolean {
    return this.#unconfirmedBytes + bytes + OVERHEAD <= UNCONFIRMED_BYTES_MAX
  }

  /** Only if the session was ended here, and the database has not responded yet. Never rejects. */
  whenEnded(id: string): Promise<void> | undefined {
    return this.#invalidations.get(id)?.done
  }

  /** The end of a session that is on its way. A receipt that is added to `others` gets its result. */
  endOf(key: RecordKey): Pick<Invalidation, 'ids' | 'others'> | undefined {
    return this.#invalidations.values().find(one => one.key === key)
  }

  /** Call when the session has a new write. It is sent at the end of this turn, together with others of the same turn. */
  send(record: DatabaseRecord, bytes: number): void {
    this.#unconfirmedBytes += bytes + OVERHEAD
    if (this.#running.has(record)) return
    this.#running.add(record)
    this.#deps.clock.next(() => void this.#pump(record))
  }

  /**
   * Ends a session in the database. Its writes that have not been sent are dropped. `afterMs`: how long the receipt waits when the
   * database has the end.
   */
  end(record: DatabaseRecord, why: string, receipt: DatabaseReceipt, afterMs = 0): void {
    const others = this.#take(record)
    const ids = new Set([record.storedId, record.id])
    const { key, attributes, version } = record
    // Without a version, the database may not have the session yet.
    const isChecked = why.endsWith(CONTINUED_MARK) && version !== ''
    const endedBefore = isChecked ? () => this.#deps.endedBefore?.(key, attributes) : undefined
    const { promise: done, resolve } = Promise.withResolvers<void>()
    const invalidation = { key, ids, why, receipt, others, endedBefore, done }
    for (const id of ids) this.#invalidations.set(id, invalidation)
    void this.#end(invalidation, afterMs).then(resolve)
  }

  close(): void {
    for (const record of this.unsent) this.drop(record, true)
    for (const { receipt } of this.#invalidations.values()) receipt.lost()
  }

  async #pump(record: DatabaseRecord): Promise<void> {
    while (record.isBusy) {
      if (record.sending.length === 0) {
        record.sending = record.waiting
        record.waiting = []
      }
      await this.#write(record, record.sending)
    }
    this.#running.delete(record)
    this.#deps.cache.release(record.key)
  }

  async #write(record: DatabaseRecord, batch: readonly DatabaseWrite[]): Promise<void> {
    const { clock, database, cache } = this.#deps
    const wanted = Math.max(...batch.map(({ receipt }) => receipt.wanted))
    const timeoutMs = Math.max(...batch.map(({ receipt }) => (receipt.wanted > 1 ? receipt.timeoutMs : 0)))
    const sent = record.sent(wanted > 1 ? 0 : database.epoch, clock.monotonic())
    try {
      const [reply, copies] = await database.write(changeOf(record, batch), { wanted, timeoutMs })
      if (record.sending !== batch) return
      // Another member gave it a new id, or this one did and did not get the response.
      if (reply.kind === 'moved') return cache.moved(record, reply.to)
      if (reply.kind !== 'found') {
        // A logout overtakes a write. But the write is lost if the session has vanished, or could not begin.
        this.drop(record, reply.kind === 'none' || (record.version === '' && !record.isTakenOver))
        return cache.end(record, 'remote', reply.kind === 'none' ? 'expired' : reply.why)
      }
      const before = [record.id, record.storedId]
      cache.changed(record, record.confirm(reply, sent, true, clock.monotonic()), 'remote', before)
      this.#forget(batch)
      if (copies === undefined) for (const { receipt } of batch) receipt.stored(1)
      else void this.#count(batch, copies)
    } catch (error) {
      if (record.sending === batch) this.#failed(record, error instanceof DatabaseUnavailableError)
    }
  }

  /** The next write of the session does not wait for this. */
  async #count(batch: readonly DatabaseWrite[], counted: Promise<number>): Promise<void> {
    for (const { receipt } of batch) {
      receipt.isWritten = true
      if (receipt.wanted <= 1) receipt.stored(1)
    }
    this.#copying++
    const copies = await counted
    this.#copying--
    for (const { receipt } of batch) receipt.stored(copies)
  }

  /** `isUnavailable`: the waiting writes fail too, because each would wait for another timeout. */
  #failed(record: DatabaseRecord, isUnavailable: boolean): void {
    const { cache } = this.#deps
    if (record.version === '') {
      this.drop(record, true)
      // The other library still has a session that could not be taken over.
      return record.isTakenOver ? cache.evict(record) : cache.end(record, 'remote', undefined)
    }
    const before = [record.id, record.storedId]
    const failed = [...record.sending, ...(isUnavailable ? record.waiting.splice(0) : [])]
    this.#forget(failed)
    cache.changed(record, record.rollBack(), 'remote', before)
    for (const { receipt } of failed) receipt.lost()
  }

  async #end(invalidation: Invalidation, afterMs: number): Promise<void> {
    const { ids, receipt, others } = invalidation
    try {
      const copies = await this.#endId(invalidation, [...ids][0] ?? '')
      for (const one of others) one.stored(copies >= receipt.wanted ? one.wanted : copies, afterMs)
      receipt.stored(copies, afterMs)
    } catch {
      for (const id of ids) this.#deps.endFailed(id)
      for (const one of [...others, receipt]) one.lost()
    }
    for (const id of ids) if (this.#invalidations.get(id) === invalidation) this.#invalidations.delete(id)
  }

  /** Follows the session to its new ids. Resolves to the number of servers that have its end. */
  async #endId(invalidation: Invalidation, id: string): Promise<number> {
    const [reply, copies = 1] = await this.#deps.database.end(id, invalidation.why, invalidation.receipt)
    if (reply.kind === 'none' || (reply.kind === 'ended' && !reply.why.endsWith(CONTINUED_MARK)))
      invalidation.endedBefore?.()
    invalidation.receipt.isWritten = reply.kind !== 'moved'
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
    for (const receipt of this.#take(record)) {
      if (isLost) receipt.lost()
      else receipt.stored(receipt.wanted)
    }
  }

  /** Removes the unconfirmed writes of a session, and returns their receipts. */
  #take(record: DatabaseRecord): DatabaseReceipt[] {
    const batch = [...record.sending, ...record.waiting]
    record.sending = []
    record.waiting = []
    this.#forget(batch)
    return batch.map(({ receipt }) => receipt)
  }

  #forget(batch: readonly DatabaseWrite[]): void {
    for (const { bytes } of batch) this.#unconfirmedBytes -= bytes + OVERHEAD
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
