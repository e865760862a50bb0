import { HashIndex } from '../../base/collections/hash-index.js'
import { hashText } from '../../base/collections/hash64.js'
import { floatColumn, intColumn, type NumberColumn } from '../../base/collections/number-column.js'
import type { RecordKey } from '../../replication/model/record-key.js'
import { KeyTable } from '../../replication/records/key-table.js'
import { TextArena } from '../../replication/records/text-arena.js'

/** A power of two. */
export const TABLES = 256
/** What a key takes in all columns and indexes of a map or of counters, besides its characters and its record. */
const ROW_BYTES = 200

/**
 * The keys of a map, each in a row, with their records. It takes no heap for a key with one record. With an object for each of a million
 * keys, a garbage collection stopped the process for up to a second (`npm run bench -- shared`).
 */
export class EntryTable {
  /** When the winner ends, by the group's clock, or Infinity. */
  readonly endMs: NumberColumn = floatColumn()
  /** The number of the view that shows it. If `clear` has replaced that, the entry only waits for its removal. */
  readonly view: NumberColumn = intColumn()
  /** 1 if its end was reported. */
  readonly isOver: NumberColumn = intColumn()
  /** The stamp of the winner's value. Only known if keys can be evicted. */
  readonly wallMs: NumberColumn = floatColumn()
  readonly counter: NumberColumn = intColumn()
  /** The other records of a key. */
  readonly losers: Map<number, Set<RecordKey>> = new Map()
  /** Its rows are those of this table. The value of a row is the slot of its key. */
  readonly #winners = new KeyTable()
  readonly #keys = new TextArena()
  readonly #rows = new HashIndex<string>(TABLES, (row, key) => this.#keys.holds(this.#winners.value(row), key))
  readonly #seed: number

  /** `seed`: a random number. It prevents that somebody chooses many keys with the same hash. */
  constructor(seed: number) {
    this.#seed = seed
  }

  get size(): number {
    return this.#rows.size
  }

  get bytes(): number {
    return this.size * ROW_BYTES + this.#keys.liveBytes
  }

  has(row: number): boolean {
    return !this.#winners.isFree(row)
  }

  row(key: string): number | undefined {
    const row = this.#rows.find(hashText(key, this.#seed), key)
    return row === -1 ? undefined : row
  }

  /** The row whose winner a record is. */
  rowWonBy(record: RecordKey): number | undefined {
    const row = this.#winners.row(record)
    return row === -1 ? undefined : row
  }

  key(row: number): string {
    return this.#keys.get(this.#winners.value(row))
  }

  /** The record whose value was written last. It is the same on all members. */
  winner(row: number): RecordKey {
    return this.#winners.key(row) as RecordKey
  }

  setWinner(row: number, record: RecordKey): void {
    const old = this.winner(row)
    if (record !== old) this.#winners.replace(old, record, row)
  }

  /** The key must be new. Its entry is over until it is shown. */
  add(key: string, winner: RecordKey): number {
    const row = this.#winners.add(winner, this.#keys.put(key))
    this.#rows.add(hashText(key, this.#seed), row)
    this.isOver.set(row, 1)
    return row
  }

  delete(row: number, key: string): void {
    this.#rows.delete(hashText(key, this.#seed), row)
    this.#keys.delete(this.#winners.value(row))
    this.#winners.delete(this.winner(row), row)
    if (this.size > 0) return
    for (const column of [this.endMs, this.view, this.isOver, this.wallMs, this.counter]) column.shrink()
  }

  /** The loop ends also if keys are added faster than it runs. */
  rows(): IterableIterator<number> {
    return this.#winners.rows()
  }
}
