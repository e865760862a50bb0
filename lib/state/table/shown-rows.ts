import { intColumn } from '../../base/collections/number-column.js'
import { EndTimes } from './end-times.js'
import { EvictionOrder } from './eviction-order.js'
import type { Rows } from './rows.js'

/** The rows that reads can see, in the order of their expiry and of their eviction. It can drop all of them at once. */
export class ShownRows {
  ends: EndTimes
  /** Only if rows can be evicted. */
  order: EvictionOrder | undefined
  readonly #rows: Rows
  /** A row is shown if it has the present generation. */
  readonly #generations = intColumn()
  #generation = 1
  #size = 0

  constructor(rows: Rows) {
    this.#rows = rows
    this.ends = this.#newEnds()
  }

  /** Includes rows whose time is over. */
  get size(): number {
    return this.#size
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
    this.ends.add(row)
    this.order?.add(row)
  }

  /** Call it before a row changes. */
  delete(row: number): void {
    if (!this.has(row)) return
    this.#generations.set(row, 0)
    this.#size--
    this.ends.delete(row)
    this.order?.delete(row)
  }

  clear(): void {
    this.#generation = (this.#generation % 2 ** 30) + 1
    this.#size = 0
    this.ends = this.#newEnds()
    this.order &&= new EvictionOrder(this.#rows)
  }

  /** From now on, `order` is known. */
  keepOrder(): void {
    if (this.order !== undefined) return
    this.order = new EvictionOrder(this.#rows)
    for (let row = 0; row < this.#rows.top; row++) if (this.has(row)) this.order.add(row)
  }

  #newEnds(): EndTimes {
    return new EndTimes(row => this.#rows.end(row))
  }
}
