import { CircularLists } from '../../base/collections/circular-lists.js'

const SLOT_MS = 100

/** The rows that end in one slot of time. They form a circle. */
interface Slot {
  first: number
  size: number
}

/** Finds and counts the entries whose time is over. It files them in slots of time, so that neither has to visit them all. */
export class EndTimes {
  readonly #endOf: (row: number) => number
  readonly #slots = new Map<number, Slot>()
  readonly #circles = new CircularLists()
  /** Slots that are over, and still have entries. */
  readonly #past = new Set<Slot>()
  /** Each earlier slot is in `#past`, or empty. */
  #next = -Infinity

  /** `endOf` gives the time by the group's clock, or Infinity. It must not change while the row is here. */
  constructor(endOf: (row: number) => number) {
    this.#endOf = endOf
  }

  add(row: number): void {
    const at = slotOf(this.#endOf(row))
    if (at === Infinity) return
    const slot = this.#slots.getOrInsert(at, { first: row, size: 0 })
    this.#next = Math.min(this.#next, at)
    slot.size++
    this.#circles.add(row, slot.first)
  }

  delete(row: number): void {
    const at = slotOf(this.#endOf(row))
    const slot = this.#slots.get(at)
    if (slot === undefined) return
    slot.first = this.#circles.next(row)
    this.#circles.delete(row)
    if (--slot.size > 0) return
    this.#slots.delete(at)
    this.#past.delete(slot)
    if (this.#slots.size === 0) this.#circles.shrink()
  }

  /** An entry whose slot is over. So it is found up to a slot late. */
  ended(nowMs: number): number | undefined {
    this.#advance(nowMs)
    return this.#past.values().next().value?.first
  }

  /** Whether an entry is over, or ends within a few slots. */
  hasEndWithin(nowMs: number, withinMs: number): boolean {
    for (let at = slotOf(nowMs); at <= slotOf(nowMs + withinMs); at++) if (this.#slots.has(at)) return true
    return this.ended(nowMs) !== undefined
  }

  /** How many entries are over, exactly. */
  countEnded(nowMs: number): number {
    this.#advance(nowMs)
    const present = this.#slots.get(slotOf(nowMs))
    let count = 0
    for (const slot of this.#past) count += slot.size
    if (present === undefined || this.#past.has(present)) return count
    for (let left = present.size, row = present.first; left > 0; left--, row = this.#circles.next(row))
      if (this.#endOf(row) <= nowMs) count++
    return count
  }

  #advance(nowMs: number): void {
    const [first, present] = [this.#next, slotOf(nowMs)]
    if (first >= present) return
    this.#next = present
    const over =
      present - first < this.#slots.size
        ? Array.from({ length: present - first }, (_, more) => first + more)
        : [...this.#slots.keys()].filter(at => at < present)
    for (const at of over) {
      const slot = this.#slots.get(at)
      if (slot !== undefined) this.#past.add(slot)
    }
  }
}

function slotOf(ms: number): number {
  return Math.floor(ms / SLOT_MS)
}
