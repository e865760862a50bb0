const SLOT_MS = 100

/** Finds the keys whose time is over. */
export class EndTimes {
  readonly #slots = new Map<number, Map<string, number>>()
  /** No earlier slot has a key. */
  #first = Infinity

  add(key: string, endMs: number): void {
    if (endMs === Infinity) return
    const slot = Math.floor(endMs / SLOT_MS)
    this.#first = Math.min(this.#first, slot)
    this.#slots.set(slot, (this.#slots.get(slot) ?? new Map()).set(key, endMs))
  }

  delete(key: string, endMs: number): void {
    const slot = Math.floor(endMs / SLOT_MS)
    const keys = this.#slots.get(slot)
    if (keys?.delete(key) === true && keys.size === 0) this.#slots.delete(slot)
  }

  /** Removes and yields them one by one. */
  *take(nowMs: number): Generator<string> {
    const first = this.#first
    const last = Math.floor(nowMs / SLOT_MS)
    if (first > last) return
    this.#first = last
    const due =
      last - first < this.#slots.size
        ? Array.from({ length: last - first + 1 }, (_, more) => first + more)
        : [...this.#slots.keys()].filter(slot => slot <= last)
    for (const slot of due) {
      for (const [key, endMs] of this.#slots.get(slot) ?? []) {
        if (endMs > nowMs) continue
        this.delete(key, endMs)
        yield key
      }
    }
  }
}
