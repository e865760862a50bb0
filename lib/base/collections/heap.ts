import { intColumn } from './number-column.js'

/** A binary heap of row numbers, from which any row can be removed. It is stored in typed arrays. */
export class Heap {
  readonly #rows = intColumn()
  readonly #placeOf = intColumn()
  readonly #compare: (a: number, b: number) => number
  #size = 0

  /** `compare` is negative if `a` comes first. */
  constructor(compare: (a: number, b: number) => number) {
    this.#compare = compare
  }

  get size(): number {
    return this.#size
  }

  get first(): number | undefined {
    return this.#size === 0 ? undefined : this.#rows.get(0)
  }

  add(row: number): void {
    this.#settle(row, this.#size++)
  }

  /** The row must be in this heap. */
  delete(row: number): void {
    const last = this.#rows.get(--this.#size)
    if (last !== row) this.#settle(last, this.#placeOf.get(row))
    if (this.#size === 0) for (const column of [this.#rows, this.#placeOf]) column.shrink()
  }

  /** Moves a row from a free place up or down to where it belongs. */
  #settle(row: number, from: number): void {
    const rows = this.#rows
    let at = from
    for (; at > 0 && this.#compare(row, rows.get((at - 1) >> 1)) < 0; at = (at - 1) >> 1)
      this.#put(rows.get((at - 1) >> 1), at)
    for (let child = 2 * at + 1; child < this.#size; child = 2 * at + 1) {
      if (child + 1 < this.#size && this.#compare(rows.get(child + 1), rows.get(child)) < 0) child++
      if (this.#compare(rows.get(child), row) >= 0) break
      this.#put(rows.get(child), at)
      at = child
    }
    this.#put(row, at)
  }

  #put(row: number, at: number): void {
    this.#rows.set(at, row)
    this.#placeOf.set(row, at)
  }
}
