import { Buffer } from 'node:buffer'
import { ShardedMap } from '../../base/collections/sharded-map.js'
import { SmallMap } from '../../base/collections/small-map.js'
import type { SendReceipt } from '../../channel/topic.js'
import { decodeNumber, decodeText, encodeText } from '../../channel/wire/text.js'
import type { ReplicaOptionsInput } from '../../replication/model/options.js'
import type { RecordKey } from '../../replication/model/record-key.js'
import type { RecordChange, WriteOptions } from '../../replication/model/record-store.js'
import { compareStamps, type Stamp } from '../../replication/model/stamp.js'
import type { Replica } from '../../replication/replica.js'
import { ReplicaScope, type ScopeEnvironment } from '../../replication/replica-scope.js'
import { type Acknowledgement, COLLECT_MS } from '../sync/outbox.js'
import type { SharedTable } from '../sync/shared-table.js'
import { SLICE } from '../sync/slices.js'
import { Block, FINAL, ID_AT } from '../table/row-format.js'
import { type Cause, type Table, TIME_STEP } from '../table/table.js'
import type { RecordForm } from './record-forms.js'

// The attributes of a record.
const KEY = '\u0000key'
const VALUE = 'value'
const END = '\u0000end'
/** The time of the exported row. Earlier releases ignore it, so it holds only while the value has the same stamp. */
const TIME = '\u0000time'
/** Of a removal: the key is deleted, and the record has no successor. */
const DELETED = '\u0000deleted'
const DELETION = new SmallMap([[DELETED, Uint8Array.of(1)]])
/** Records are seldom written again here, and packed ones take a third of the memory. */
const UNPACKED_MAX = 1_000
const REST_MS = 2

/** A record, and the time that its value has as a row. */
interface Known {
  readonly record: RecordKey
  readonly time: number
  readonly isExported: boolean
}

interface MirrorDeps {
  readonly env: ScopeEnvironment
  readonly options: ReplicaOptionsInput
  readonly shared: SharedTable
  readonly form: RecordForm
  /** Whether this member exports the rows that have no record. Only one member should, or each would make its own. */
  isLeader(): boolean
  /** The records are complete, or all rows have been checked. */
  progressed(): void
}

/**
 * Keeps a table and the records of an earlier release equal. Each member exports its own writes, and imports every record. A value has
 * the same time on both sides, so it changes nothing if it comes back, or if several members import it.
 */
export class Mirror {
  readonly scope: ReplicaScope
  /** Whether all rows have been checked once. */
  isFilled = false
  readonly #deps: MirrorDeps
  readonly #table: Table
  readonly #replica: Replica
  readonly #block = new Block()
  /** By the id of their row. A key has several records if members have created it independently, or with a new end. */
  readonly #known = new ShardedMap<Known[]>()
  /**
   * Changes whose record should come from another member: those of this tick, and those that are due. By the id of their row, with the
   * time of the removal if it was one.
   */
  #unchecked = { recent: new Map<string, number | undefined>(), due: new Map<string, number | undefined>() }
  /** How often the recent changes have become due. */
  #rounds = 0
  /** The next row of the pass over all rows. */
  #passAt: number | undefined = 0
  #wasLeader: boolean
  #isResting = false
  #isClosed = false
  /** Only within `acknowledged`. */
  #receipts: { readonly wanted: Acknowledgement; readonly pending: Promise<SendReceipt>[] } | undefined

  constructor(deps: MirrorDeps) {
    const { env, options, shared } = deps
    this.#deps = deps
    this.#table = shared.table
    this.#wasLeader = deps.isLeader()
    this.scope = new ReplicaScope(
      { ...env, isOptional: true, packsNew: true },
      { ...options, unpackedRecordsMax: Math.min(options.unpackedRecordsMax ?? Infinity, UNPACKED_MAX) },
      { onChange: change => this.#recordChanged(change), onReady: deps.progressed, onTick: () => this.#tick() },
    )
    this.#replica = this.scope.replica
    this.#table.observer = (row, cause) => this.#rowChanged(row, cause)
  }

  /** Returns a function that tells whether all rows that are here now have been checked. */
  whenExported(): () => boolean {
    const round = this.#rounds + 2
    const isIdle = (): boolean => this.#unchecked.recent.size + this.#unchecked.due.size === 0
    return () => this.#passAt === undefined && (this.#rounds >= round || isIdle())
  }

  /** Runs a change of the table. Returns the receipts of the records that it has changed. */
  acknowledged(wanted: Acknowledgement, change: () => void): Promise<SendReceipt>[] {
    const receipts = { wanted, pending: [] }
    this.#receipts = receipts
    change()
    this.#receipts = undefined
    return receipts.pending
  }

  /** Checks a slice of the rows, and goes on by itself. */
  work(): void {
    const { rows, origins } = this.#table
    const { due } = this.#unchecked
    const isLeader = this.#deps.isLeader()
    // A record that is still on its way would be made a second time.
    this.#isResting = !this.#isClosed && this.#replica.ready && !this.#replica.isBehind
    for (let left = 4 * SLICE; this.#isResting && left > 0; left--) {
      const [next] = due
      if (next !== undefined) {
        const [id, removedAt] = next
        due.delete(id)
        if (removedAt !== undefined) this.#exportRemoval(id, removedAt)
        else if (isLeader) this.#check(rows.find(blockOf(id), 0))
      } else if (this.#passAt !== undefined && this.#passAt < rows.top) {
        const row = this.#passAt++
        if (isLeader || (!this.isFilled && rows.has(row) && origins.isOwn(rows.origin(row)))) this.#check(row)
      } else return this.#finishPass()
    }
    if (this.#isResting) this.scope.after(REST_MS, () => this.work())
  }

  close(): void {
    this.#isClosed = true
    this.#table.observer = undefined
    this.scope.close()
  }

  #tick(): void {
    const isLeader = this.#deps.isLeader()
    if (isLeader && !this.#wasLeader) this.#passAt = 0
    this.#wasLeader = isLeader
    const { recent, due } = this.#unchecked
    if (!this.#isResting) this.work()
    if (due.size > 0) return
    this.#unchecked = { recent: due, due: recent }
    this.#rounds++
  }

  #finishPass(): void {
    this.#isResting = false
    this.#passAt = undefined
    if (this.isFilled) return
    this.isFilled = true
    this.#deps.progressed()
  }

  // From the table to the records.

  #rowChanged(row: number, cause: Cause): void {
    const { rows, origins } = this.#table
    const receipts = this.#receipts
    // A listener of the application may change other rows.
    this.#receipts = undefined
    const send = (): WriteOptions | undefined => {
      let settled: WriteOptions['settled']
      receipts?.pending.push(new Promise(resolve => (settled = resolve)))
      return receipts && settled && { ...receipts.wanted, settled }
    }
    // An expiry is local on all members, and only the writer of the row mirrors it at once.
    if (cause === 'remote' || !origins.isOwn(rows.origin(row))) this.#checkLater(row)
    else if (rows.hasValue(row)) this.#export(row, send())
    else this.#exportRemoval(this.#idOf(row), rows.time(row), send)
  }

  #checkLater(row: number): void {
    const { rows } = this.#table
    this.#unchecked.recent.set(this.#idOf(row), rows.hasValue(row) ? undefined : rows.time(row))
  }

  #exportRemoval(id: string, time: number, send?: () => WriteOptions | undefined): void {
    const isDeletion = time === FINAL || this.#deps.form.finalIf === 'never'
    // The newest goes last, so that no older value shows in between.
    for (const { record } of this.#recordsOf(id).filter(one => one.time <= time))
      this.#replica.invalidate(record, send?.(), isDeletion ? DELETION : undefined)
  }

  /** Makes sure that earlier releases show the value of a row, and count it only once. */
  #check(row: number): void {
    if (!this.#table.isLive(row)) return
    const [id, time] = [this.#idOf(row), this.#table.rows.time(row)]
    const known = this.#recordsOf(id)
    const current = known.filter(one => one.time >= time)
    const kept = current.find(({ isExported }) => !isExported) ?? current.at(-1)
    if (kept === undefined) return this.#export(row)
    for (const one of known) if (one !== kept && one.isExported) this.#replica.invalidate(one.record)
    if (this.#recordsOf(id).at(-1)!.time < time) this.#export(row)
  }

  #export(row: number, send?: WriteOptions): void {
    const { rows } = this.#table
    const { name, value } = this.#deps.form.toRecord(rows, row)
    const end = rows.end(row)
    const writes = new SmallMap([
      [VALUE, value],
      [TIME, encodeText(String(rows.time(row) / TIME_STEP))],
    ])
    const outdated = this.#recordsOf(this.#idOf(row)).map(({ record }) => record)
    const shown = outdated.at(-1)
    // The end of a record never changes.
    if (shown !== undefined && this.#endOf(shown) === end) this.#replica.write(outdated.pop()!, writes, send)
    else {
      writes.set(KEY, encodeText(name))
      if (end !== Infinity) writes.set(END, encodeText(String(end)))
      this.#replica.create(writes, send)
    }
    // A member may just be writing to a record without an end. It can object to an expiry.
    for (const record of outdated) this.#replica[this.#endOf(record) === Infinity ? 'expire' : 'invalidate'](record)
  }

  // From the records to the table.

  #recordChanged({ key: record, kind, cause, before }: RecordChange): void {
    const read = (name: string): Uint8Array | undefined =>
      kind === 'removed' ? before?.get(name) : this.#replica.attribute(record, name)
    const [name, value] = [read(KEY), read(VALUE)]
    const block = this.#block
    if (name === undefined || value === undefined || !this.#deps.form.toRow(block, decodeText(name), value, record))
      return
    const id = idOf(block.bytes, 0)
    const all = this.#known.get(id) ?? []
    const others = all.filter(one => one.record !== record)
    const known = kind === 'removed' ? undefined : this.#describe(record)
    if (known === undefined && others.length === 0) this.#known.delete(id)
    else this.#known.set(id, known === undefined ? others : [...others, known])
    if (cause === 'local') return
    const row = this.#table.rows.find(block.bytes, 0)
    const removed = all.find(one => one.record === record)
    if (known !== undefined) this.#import(row, known, others.length > 0)
    else if (removed !== undefined) this.#importRemoval(row, removed, others, before?.has(DELETED) === true)
    this.#deps.shared.outbox.sendWithin(COLLECT_MS)
  }

  /** The block has the record's value. */
  #import(row: number, { record, time }: Known, hasOthers: boolean): void {
    const { rows } = this.#table
    const block = this.#block
    const rowTime = rows.has(row) ? rows.time(row) : -1
    const isChanged = (): boolean => !rows.value(row).equals(block.bytes.subarray(block.valueAt, block.length))
    if (time > rowTime || (time === rowTime && rows.hasValue(row) && isChanged()))
      this.#table.import(block, this.#endOf(record), time)
    else if (time < rowTime || hasOthers || !rows.hasValue(row)) this.#checkLater(row)
  }

  #importRemoval(row: number, { time }: Known, others: readonly Known[], isDeletion: boolean): void {
    const { rows } = this.#table
    const { finalIf } = this.#deps.form
    if (!rows.hasValue(row) || rows.time(row) > time || others.some(one => one.time >= rows.time(row))) return
    this.#table.remove(row, finalIf === 'always' || (finalIf === 'deleted' && isDeletion), 'remote')
  }

  #describe(record: RecordKey): Known {
    const stamp = this.#stampOf(record)
    const timeStamp = this.#replica.stamp(record, TIME)
    const exported = decodeNumber(this.#replica.attribute(record, TIME) ?? Buffer.alloc(0)) * TIME_STEP
    const isExported =
      timeStamp !== undefined && compareStamps(stamp, timeStamp) === 0 && exported >= 0 && exported < FINAL - 1
    return {
      record,
      isExported,
      time: isExported ? exported : stamp.wallMs + Math.min(stamp.counter, 1_023) * TIME_STEP,
    }
  }

  /** The one that earlier releases show comes last. */
  #recordsOf(id: string): Known[] {
    const known = this.#known.get(id) ?? []
    return known.toSorted((a, b) => compareStamps(this.#stampOf(a.record), this.#stampOf(b.record)))
  }

  #idOf(row: number): string {
    const { bytes, at } = this.#table.rows.version(row)
    return idOf(bytes, at)
  }

  #stampOf(record: RecordKey): Stamp {
    return this.#replica.stamp(record, VALUE) as Stamp
  }

  #endOf(record: RecordKey): number {
    const bytes = this.#replica.attribute(record, END)
    const end = bytes === undefined ? Infinity : decodeNumber(bytes)
    return Number.isSafeInteger(end) && end >= 0 ? end : Infinity
  }
}

/** The beginning of a block, up to the end of its id, as a string. */
function idOf(bytes: Buffer, at: number): string {
  return bytes.toString('latin1', at, at + ID_AT + bytes.readUInt32LE(at))
}

function blockOf(id: string): Buffer {
  return Buffer.from(id, 'latin1')
}
