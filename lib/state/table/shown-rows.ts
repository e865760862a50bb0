import { Heap } from '../../base/collections/heap.js'
import { intColumn } from '../../base/collections/number-column.js'
import { EndTimes } from './end-times.js'
import type { Rows } from './rows.js'

/** The rows that reads can see, in the order of their expiry and of their eviction. It can drop all of them at once. */
export class ShownRows {
  readonly #rows: Rows
  /** A row is shown if it has the present generation. */
  readonly #generations = intColumn()
  #generation = 1
  #size = 0
  #ends: EndTimes
  /** Only if rows can be evicted. */
  #byAge: Heap | undefined

  constructor(rows: Rows) {
    this.#rows = rows
    this.#ends = this.#newEnds()
  }

  /** Includes rows whose time is over. */
  get size(): number {
    return this.#size
  }

  /** The row that was written longest ago. That is the same on all members, unlike the order of arrival. */
  get oldest(): number | undefined {
    return this.#byAge?.first
  }

  has(row: number): boolean {
    return this.#rows.has(row) && this.#generations.get(row) === this.#generation
  }

  /** Call it after each write of a row. A tombstone is not shown. */
  written(row: number): void {
    const hasValue = this.#rows.hasValue(row)
    this.#generations.set(row, hasValue ? this.#generation : 0)
    if (!hasValue) return
    this.#size++
    this.#ends.add(row)
    this.#byAge?.add(row)
  }

  /** Call it before a row changes. */
  delete(row: number): void {
    if (!this.has(row)) return
    this.#generations.set(row, 0)
    this.#size--
    this.#ends.delete(row)
    this.#byAge?.delete(row)
  }

  clear(): void {
    this.#generation = (this.#generation % 2 ** 30) + 1
    this.#size = 0
    this.#ends = this.#newEnds()
    this.#byAge &&= this.#newHeap()
  }

  /** From now on, `oldest` is known. */
  keepOrder(): void {
    if (this.#byAge !== undefined) return
    this.#byAge = this.#newHeap()
    for (let row = 0; row < this.#rows.top; row++) if (this.has(row)) this.#byAge.add(row)
  }

  ended(nowMs: number): number | undefined {
    return this.#ends.ended(nowMs)
  }

  hasEndWithin(nowMs: number, withinMs: number): boolean {
    return this.#ends.hasEndWithin(nowMs, withinMs)
  }

  countEnded(nowMs: number): number {
    return this.#ends.countEnded(nowMs)
  }

  #newEnds(): EndTimes {
    return new EndTimes(row => this.#rows.end(row))
  }

  #newHeap(): Heap {
    const rows = this.#rows
    return new Heap((a, b) => rows.time(a) - rows.time(b) || rows.seq(a) - rows.seq(b))
  }
}
