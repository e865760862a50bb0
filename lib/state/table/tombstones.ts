import { CircularLists } from '../../base/collections/circular-lists.js'
import { floatColumn } from '../../base/collections/number-column.js'
import { NO_ROW } from './rows.js'

/** The tombstones of a table, in the order in which they were made. */
export class Tombstones {
  size = 0
  readonly #list = new CircularLists()
  readonly #madeAtMs = floatColumn()
  #first = NO_ROW

  add(row: number, nowMs: number): void {
    if (this.size++ === 0) this.#first = row
    this.#list.add(row, this.#first)
    this.#madeAtMs.set(row, nowMs)
  }

  delete(row: number): void {
    if (row === this.#first) this.#first = this.#list.next(row)
    this.#list.delete(row)
    if (--this.size > 0) return
    this.#list.shrink()
    this.#madeAtMs.shrink()
  }

  /** The oldest one, if it was made at this time or earlier. */
  madeBy(ms: number): number | undefined {
    return this.size > 0 && this.#madeAtMs.get(this.#first) <= ms ? this.#first : undefined
  }
}
