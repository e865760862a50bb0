import type { Clock } from '../../base/runtime/runtime.js'
import type { Table } from '../table/table.js'
import type { Evictable, MemoryBudget } from './memory-budget.js'
import type { Outbox } from './outbox.js'
import { SLICE } from './slices.js'

/** How long a tombstone is kept. A copy that has missed it for longer must compare all rows. */
const TOMBSTONE_MS = 10_000
/** Between two slices of work. */
const REST_MS = 2
/**
 * A slice ends when it has logged so many bytes, because the other members must keep up with the removals. The first slices are smaller,
 * because their code for that may not be compiled yet.
 */
const SLICE_BYTES = { first: 500, more: 25, most: 6_000 }
/** A slice also ends after this time, because listeners and code that is not compiled yet can be slow. */
const SLICE_MS = 5
/** So many rows without a value make room for one write at most. They take more memory than the largest value. */
const UNUSED_MAX = 20_000
/** About what a row takes besides its block. */
const ROW_BYTES = 100

interface UpkeepDeps {
  /** For people, such as `counters:login`. */
  readonly name: string
  readonly clock: Clock
  readonly table: Table
  readonly outbox: Outbox
  readonly budget: MemoryBudget
  /** Infinity: no limit. */
  readonly maxSize: number
  /** A follower does not know the `maxSize` of the others. */
  readonly isFollower: boolean
  isReady(): boolean
  sliceRows(): number
  after(delayMs: number, run: () => void): void
}

/** Removes the rows that have expired, were cleared or exceed a limit, and forgets old tombstones. It works in slices. */
export class Upkeep implements Evictable {
  evictions = 0
  /** The rows that are evicted last. Each is checked only when its turn comes, so a write costs nothing more. */
  spared: { has(row: number): boolean } | undefined
  readonly name: string
  readonly #deps: UpkeepDeps
  #wasTooLarge = false
  #isResting = false

  constructor(deps: UpkeepDeps) {
    this.#deps = deps
    this.name = deps.name
    if (deps.maxSize !== Infinity) deps.table.shown.keepOrder()
  }

  get bytes(): number {
    return this.#deps.table.rows.bytes
  }

  /** Whether rows are changing that no message announces. */
  get isBusy(): boolean {
    return this.#isResting || this.#deps.table.isClearing
  }

  get hasSurplus(): boolean {
    const { table, budget, maxSize } = this.#deps
    return table.shown.size > maxSize || budget.debtor === this
  }

  /** Whether rows are evicted for memory. */
  get isLimited(): boolean {
    return this.#deps.budget.parts.has(this)
  }

  /** Those that apply. */
  get limits(): { readonly maxSize?: number; readonly maxBytes?: number } {
    const { budget, maxSize } = this.#deps
    const maxBytes = budget.maxBytesOf(this)
    return { ...(maxSize !== Infinity && { maxSize }), ...(maxBytes !== Infinity && { maxBytes }) }
  }

  /** From now on, rows are evicted if the budget is used up, unless they are kept. */
  limitMemory(): void {
    const { budget, table } = this.#deps
    if (budget.kept.has(this)) return
    budget.parts.add(this)
    table.shown.keepOrder()
  }

  /** Ends the effect of {@link limitMemory} and {@link keepRows}. */
  leaveBudget(): void {
    const { parts, kept } = this.#deps.budget
    for (const all of [parts, kept]) all.delete(this)
  }

  /** From now on, no row is evicted for memory. Call {@link hasRoom} before each new key. */
  keepRows(): void {
    const { budget } = this.#deps
    budget.parts.delete(this)
    budget.kept.add(this)
  }

  /** Whether a new key fits, once rows without a value have made room. */
  hasRoom(): boolean {
    const { budget } = this.#deps
    for (let left = UNUSED_MAX; budget.isFull(this); left--) if (left === 0 || !this.#freeUnused()) return false
    return true
  }

  /** A writer makes room for more than it has written, so that no flood outruns the ticks. */
  makeRoom(blockBytes: number): void {
    const { table, budget, maxSize } = this.#deps
    for (let left = 2; left > 0 && table.shown.size > maxSize; left--) if (!table.expire()) this.#evict()
    // Deletes are never refused, so their tombstones must not pile up.
    this.hasRoom()
    if (budget.maxBytesOf(this) === Infinity || budget.excessBytes <= 0) return
    const goalBytes = budget.excessBytes - 2 * (blockBytes + ROW_BYTES)
    for (let left = SLICE; left > 0 && budget.excessBytes > goalBytes && budget.debtor?.free() === true;) left--
  }

  free(): boolean {
    const { budget, outbox } = this.#deps
    if (this.#freeUnused()) return true
    if (!this.#evict()) return false
    budget.evicted(this)
    outbox.sendWithin(0)
    return true
  }

  tick(): void {
    const { table, budget, maxSize, isFollower, isReady } = this.#deps
    if (this.#isResting || (table.rows.size === 0 && !table.isClearing)) return
    if (!isFollower && maxSize === Infinity && budget.maxBytesOf(this) === Infinity) budget.watch(this)
    // A surplus that is new may come from a member whose eviction is on its way.
    const mayEvict = this.#wasTooLarge
    this.#wasTooLarge = this.hasSurplus
    const forgetByMs = table.now() - TOMBSTONE_MS
    this.#work(() => {
      if (table.isClearDue && table.removeCleared()) return true
      // Files and peers bring rows in any order, so a tombstone may still have to beat an older value.
      if (table.isCatchingUp || !isReady()) return false
      if (table.expire() || table.forget(forgetByMs)) return true
      return mayEvict && this.hasSurplus && (table.shown.size > maxSize ? this.#evict() : this.free())
    })
  }

  /** Repeats a step until it returns false. */
  #work(step: () => boolean, bytes: number = SLICE_BYTES.first): void {
    const { clock, table, outbox, sliceRows, after } = this.#deps
    const untilMs = clock.monotonic() + SLICE_MS
    const untilBytes = table.log.length + bytes
    const hasTime = (): boolean => table.log.length < untilBytes && clock.monotonic() < untilMs
    let hasMore = true
    for (let left = sliceRows(); hasMore && left > 0 && hasTime(); left--) hasMore = step()
    outbox.sendWithin(0)
    this.#isResting = hasMore
    if (hasMore) after(REST_MS, () => this.#work(step, Math.min(bytes + SLICE_BYTES.more, SLICE_BYTES.most)))
  }

  #freeUnused(): boolean {
    const { table, outbox } = this.#deps
    if (!(table.forget(Infinity) || table.expire() || table.removeCleared())) return false
    outbox.sendWithin(0)
    return true
  }

  /** Returns false if there is no row. It may only pass a slice of spared rows. */
  #evict(): boolean {
    const { table } = this.#deps
    const { spared } = this
    for (let left = SLICE; spared && table.shown.order?.spareFirst(spared); left--) if (left === 0) return true
    const hasEvicted = table.evict()
    if (hasEvicted) this.evictions++
    return hasEvicted
  }
}
