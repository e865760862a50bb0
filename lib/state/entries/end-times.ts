const SLOT_MS = 100

/** An entry with a time to live. */
export interface Ending {
  /** By the group's clock. Infinity: it has no end. */
  readonly endMs: number
  /** Its place in its slot. */
  slotAt: number
}

/** Finds and counts the entries whose time is over. It files them in slots of time, so that neither has to visit them all. */
export class EndTimes<T extends Ending> {
  readonly #slots = new Map<number, T[]>()
  /** Slots that are over, and still have entries. */
  readonly #past = new Set<T[]>()
  /** Each earlier slot is in `#past`, or empty. */
  #next = -Infinity

  add(entry: T): void {
    if (entry.endMs === Infinity) return
    const at = slotOf(entry.endMs)
    const slot = this.#slots.get(at) ?? []
    this.#slots.set(at, slot)
    this.#next = Math.min(this.#next, at)
    entry.slotAt = slot.push(entry) - 1
  }

  delete(entry: T): void {
    const slot = this.#slots.get(slotOf(entry.endMs))
    if (slot === undefined) return
    const last = slot.pop() as T
    if (last !== entry) slot[(last.slotAt = entry.slotAt)] = last
    if (slot.length > 0) return
    this.#slots.delete(slotOf(entry.endMs))
    this.#past.delete(slot)
  }

  /** An entry whose slot is over. So it is found up to a slot late. */
  ended(nowMs: number): T | undefined {
    this.#advance(nowMs)
    return this.#past.values().next().value?.at(-1)
  }

  /** How many entries are over, exactly. */
  countEnded(nowMs: number): number {
    this.#advance(nowMs)
    const present = this.#slots.get(slotOf(nowMs)) ?? []
    let count = 0
    for (const slot of this.#past) count += slot.length
    if (!this.#past.has(present)) for (const { endMs } of present) if (endMs <= nowMs) count++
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
