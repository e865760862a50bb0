/** An object that remembers the time slot in which it is filed, or 0 if it is not filed. */
export interface Due {
  dueSlot: number
}

/** How many outdated entries can stay in addition to one for each row. */
const STALE_MAX = 4_096
/** Above that, each new entry has about this many others checked. All at once would block the event loop. */
const CLEANED_AT_ONCE = 64

/**
 * Finds objects whose time has come. An object can only be moved to an earlier time. It is known by its row, a whole
 * number, because a list of strings would keep them all in memory.
 *
 * Each slot of time has a list of rows. A moved row is added to another list, and its object remembers the slot that
 * counts. Outdated entries are skipped, so a move costs almost nothing, and a row can be used for another object.
 */
export class TimerWheel {
  readonly #slotMs: number
  readonly #of: (row: number) => Due | undefined
  readonly #count: () => number
  #slots = new Map<number, number[]>()
  #entries = 0
  #next = 1
  /** No slot before this one has entries. */
  #first = Infinity
  /** Place in the list of the next slot. */
  #position = 0
  /** The slots that the running search for outdated entries has not reached yet. */
  #toClean: number[] = []

  /** `of` returns the object in a row. `count` returns how many rows are in use. */
  constructor(slotMs: number, of: (row: number) => Due | undefined, count: () => number) {
    this.#slotMs = slotMs
    this.#of = of
    this.#count = count
  }

  /** Number of entries, including outdated ones. */
  get entries(): number {
    return this.#entries
  }

  /** Files a row for a time, unless it is filed for an earlier one. */
  file(row: number, due: Due, atMs: number): void {
    const slot = Math.max(Math.ceil(atMs / this.#slotMs), this.#next)
    if (due.dueSlot !== 0 && due.dueSlot <= slot) return
    due.dueSlot = slot
    this.#first = Math.min(this.#first, slot)
    const rows = this.#slots.get(slot)
    if (rows === undefined) this.#slots.set(slot, [row])
    else rows.push(row)
    if (++this.#entries > 2 * this.#count() + STALE_MAX && this.#toClean.length === 0)
      this.#toClean = [...this.#slots.keys()]
    if (this.#toClean.length > 0) this.#clean()
  }

  /** Whether `take` may return something. */
  hasDue(nowMs: number): boolean {
    return this.#first <= nowMs / this.#slotMs
  }

  /** Removes and returns up to `limit` rows whose time has come. */
  take(nowMs: number, limit: number): number[] {
    const result: number[] = []
    const current = Math.floor(nowMs / this.#slotMs)
    while (this.#first <= current) {
      this.#next = this.#first
      const rows = this.#slots.get(this.#next) ?? []
      while (this.#position < rows.length) {
        if (result.length === limit) return result
        const row = rows[this.#position++]!
        const due = this.#of(row)
        if (due?.dueSlot !== this.#next) continue
        due.dueSlot = 0
        result.push(row)
      }
      this.#entries -= rows.length
      this.#position = 0
      this.#slots.delete(this.#next++)
      this.#first = this.#firstUsed()
    }
    this.#next = Math.max(this.#next, current + 1)
    return result
  }

  /** Tries the next slots one by one, until it is cheaper to look at all lists. */
  #firstUsed(): number {
    for (let slot = this.#next; slot < this.#next + this.#slots.size; slot++) if (this.#slots.has(slot)) return slot
    let first = Infinity
    for (const slot of this.#slots.keys()) first = Math.min(first, slot)
    return first
  }

  #clean(): void {
    for (let checked = 0; checked < CLEANED_AT_ONCE && this.#toClean.length > 0;) {
      const slot = this.#toClean.pop()!
      const rows = this.#slots.get(slot) ?? []
      checked += rows.length
      if (slot === this.#next) this.#position = 0
      const kept = [...new Set(rows)].filter(row => this.#of(row)?.dueSlot === slot)
      this.#entries -= rows.length - kept.length
      if (kept.length === 0) this.#slots.delete(slot)
      else this.#slots.set(slot, kept)
    }
  }
}
