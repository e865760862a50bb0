import { Heap } from '../../base/collections/heap.js'
import { floatColumn } from '../../base/collections/number-column.js'
import type { RecordKey } from '../../replication/model/record-key.js'
import { KeyTable } from '../../replication/records/key-table.js'

/** Outdated records, and when they are removed. Each belongs to a row of an `EntryTable`. */
export class PlannedRemovals {
  readonly #records = new KeyTable()
  readonly #atMs = floatColumn()
  readonly #due = new Heap((a, b) => this.#atMs.get(a) - this.#atMs.get(b))

  /** An earlier time stays. */
  add(record: RecordKey, entry: number, atMs: number): void {
    const known = this.#records.row(record)
    if (known !== -1 && atMs >= this.#atMs.get(known)) return
    this.delete(record)
    const row = this.#records.add(record, entry)
    this.#atMs.set(row, atMs)
    this.#due.add(row)
  }

  delete(record: RecordKey): void {
    const row = this.#records.size === 0 ? -1 : this.#records.row(record)
    if (row === -1) return
    this.#due.delete(row)
    this.#records.delete(record, row)
    if (this.#records.size === 0) this.#atMs.shrink()
  }

  /** Takes the first one out, if it is due at this time. */
  take(untilMs: number): { readonly record: RecordKey; readonly entry: number } | undefined {
    const row = this.#due.first
    if (row === undefined || this.#atMs.get(row) > untilMs) return undefined
    const removal = { record: this.#records.key(row) as RecordKey, entry: this.#records.value(row) }
    this.delete(removal.record)
    return removal
  }
}
