import { Buffer } from 'node:buffer'
import { RowWriter } from './row-format.js'
import type { Table } from './table.js'
import type { VersionVector } from './version-vector.js'

/** A chunk ends after so many bytes, so that it usually fits into one frame. */
const CHUNK_BYTES = 48_000
/** So many rows are checked in one turn of the event loop. */
const SCAN_ROWS = 20_000

/** A part of the rows that one copy gives to another. */
export interface Chunk {
  /** From 0. */
  readonly index: number
  /** Whether the donor also lists the rows that the receiver has seen. Their values may be left out. */
  readonly isFull: boolean
  readonly rows: Buffer
  /** Only in the first full chunk for a peer: the donor's `Table.deletes`. */
  readonly deletes?: VersionVector
  /** Only in the last chunk: the vectors of the donor, and its `lastTime`. */
  readonly last?:
    | { readonly seen: VersionVector; readonly forgotten: VersionVector; readonly time?: number }
    | undefined
}

/** Cuts a table into chunks, for a peer or a file. The table may change meanwhile. */
export class Donation {
  /** The chunks contain these writes, or what has replaced them. */
  readonly seen: VersionVector
  readonly #table: Table
  #writer = new RowWriter()
  readonly #theirs: VersionVector | undefined
  /** Later rows have only later writes. Without this end, a growing table would prolong its donation. */
  readonly #top: number
  #isFull: boolean
  #row = 0
  #index = 0

  /** `theirs`: what the receiver has seen. Without it, the receiver gets all values. `isFull`: see {@link Chunk}. */
  constructor(table: Table, theirs?: VersionVector, isFull = false) {
    this.#table = table
    this.seen = table.seen.clone()
    this.#theirs = theirs
    this.#top = table.rows.top
    this.#isFull = isFull || theirs?.covers(table.forgotten) !== true
  }

  /** Its rows are valid until the next call. */
  next(): Chunk {
    const { rows, shown } = this.#table
    const [writer, theirs] = [this.#writer, this.#theirs]
    writer.clear()
    const deletes =
      this.#isFull && this.#row === 0 && theirs !== undefined ? { deletes: this.#table.deletes } : undefined
    const endRow = Math.min(this.#top, this.#row + SCAN_ROWS)
    for (; this.#row < endRow && writer.length < CHUNK_BYTES; this.#row++) {
      const row = this.#row
      if (!rows.has(row)) continue
      if (theirs?.has(rows.origin(row), rows.seq(row)) !== true) writer.add(this.#table.toGive(row))
      else if (this.#isFull && shown.has(row)) writer.add(this.#table.withoutValue(row))
    }
    const chunk = { index: this.#index++, isFull: this.#isFull, rows: writer.since(0), ...deletes }
    if (this.#row < this.#top) return chunk
    // A finished donation may be kept, but its buffer must not be.
    this.#writer = new RowWriter()
    const { forgotten, lastTime: time } = this.#table
    if (this.#isFull || theirs?.covers(forgotten)) return { ...chunk, last: { seen: this.seen, forgotten, time } }
    // A tombstone that the receiver lacks was forgotten meanwhile, perhaps before its turn.
    this.#isFull = true
    this.#row = 0
    return chunk
  }
}

/** Merges the chunks of one {@link Donation} into a table. */
export class Intake {
  readonly #table: Table
  /** 1 for each row that the donor has too. */
  #isShared = Buffer.alloc(0)
  #nextIndex = 0
  /** False once a chunk was missing. The donor's vector must not be claimed then. */
  #isComplete = true

  constructor(table: Table) {
    this.#table = table
  }

  /** Returns whether all chunks up to this one have come. @throws {ProtocolError} */
  take({ index, isFull, rows }: Chunk): boolean {
    const isComplete = this.#isComplete && index === this.#nextIndex++
    this.#isComplete = false
    this.#table.mergeRows(rows, isFull ? row => this.#mark(row) : undefined)
    this.#isComplete = isComplete
    return isComplete
  }

  /**
   * Call it with the last chunk. After a full donation, it drops the rows that the donor has seen but lacks. Then it claims what the
   * donor has seen. It yields when other work should get a turn, at the latest after `dropsMax` drops.
   */
  *finish({ isFull, last }: Chunk, dropsMax: number): Generator<undefined> {
    const table = this.#table
    const { rows } = table
    if (last === undefined || !this.#isComplete) return
    for (let row = 0, drops = 0; isFull && row < rows.top; row++) {
      const isGone = rows.hasValue(row) && this.#isShared[row] !== 1 && last.seen.has(rows.origin(row), rows.seq(row))
      if (isGone) table.drop(row, 'remote')
      if ((isGone && ++drops % dropsMax === 0) || (row + 1) % SCAN_ROWS === 0) yield
    }
    table.observe(last.time ?? 0)
    table.claim(last.seen, isFull ? last.forgotten : undefined)
  }

  #mark(row: number): void {
    if (row >= this.#isShared.length) this.#isShared = Buffer.concat([this.#isShared], 2 * row + 1_024)
    this.#isShared[row] = 1
  }
}
