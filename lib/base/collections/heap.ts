/** An object that is in one {@link Heap} at most, and remembers its place there. */
export interface InHeap {
  heapAt: number
}

/** A binary heap from which any item can be removed. */
export class Heap<T extends InHeap> {
  readonly #items: T[] = []
  readonly #compare: (a: T, b: T) => number

  /** `compare` is negative if `a` comes first. */
  constructor(compare: (a: T, b: T) => number) {
    this.#compare = compare
  }

  get first(): T | undefined {
    return this.#items[0]
  }

  add(item: T): void {
    this.#settle(item, this.#items.push(item) - 1)
  }

  /** The item must be in this heap. */
  delete(item: T): void {
    const last = this.#items.pop() as T
    if (last !== item) this.#settle(last, item.heapAt)
  }

  /** Moves an item from a free place up or down to where it belongs. */
  #settle(item: T, from: number): void {
    const items = this.#items
    let at = from
    const takeFrom = (other: number): void => {
      items[at] = items[other] as T
      ;(items[at] as T).heapAt = at
      at = other
    }
    while (at > 0 && this.#compare(item, items[(at - 1) >> 1] as T) < 0) takeFrom((at - 1) >> 1)
    for (let child = 2 * at + 1; child < items.length; child = 2 * at + 1) {
      if (child + 1 < items.length && this.#compare(items[child + 1] as T, items[child] as T) < 0) child++
      if (this.#compare(items[child] as T, item) >= 0) break
      takeFrom(child)
    }
    items[at] = item
    item.heapAt = at
  }
}
