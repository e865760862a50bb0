import type { Entries } from '../entries/entries.js'
import {
  BLOCKED,
  beginCount,
  countOf,
  FIRST_HIT,
  fillCount,
  numberOf,
  OVERWRITTEN,
  windowOf,
  writerOf,
} from '../table/count-format.js'
import { Block } from '../table/row-format.js'
import { NO_ROW } from '../table/rows.js'
import type { Table } from '../table/table.js'
import type { Hit } from './hit-format.js'
import { endAfter, type Operation, readOf, type WindowState, type WindowStep } from './windows.js'

/** What the rows of one kind of window add up to. */
interface Sum {
  count: number
  /** Of the window that ends last. */
  endMs: number
  /** This process's row in that window. */
  own: number
  readonly rows: number[]
}

/**
 * Counts hits in a table. Each process writes only its own row for a key and window, and the count is their sum. So no hit counts twice.
 * If members begin `first-hit` windows without knowing of each other, all count until they end, and new hits go to the one that ends last.
 */
export class Counts {
  readonly #entries: Entries
  readonly #writer: number
  readonly #block = new Block()
  #numbered = 0

  /** `writer`: a random number of 32 bits. */
  constructor(entries: Entries, writer: number) {
    this.#entries = entries
    this.#writer = writer
  }

  /** The rows of a key in all windows. Some may have ended. */
  rowsOf(key: string): number[] {
    return shownRowsOf(this.#entries.table, this.#block, key)
  }

  isOwn(row: number): boolean {
    return writerOf(this.#entries.table.rows, row) === this.#writer
  }

  /** As {@link apply}. */
  count({ key, by, operation, stopsAtZero }: Hit, delayMs: number): WindowState {
    const before = stopsAtZero === true ? this.apply(key, 0, readOf(operation), 0) : undefined
    return before !== undefined && before[0] <= 0 ? before : this.apply(key, by, operation, delayMs)
  }

  /** When the last window of a key that `set` has begun ends, or 0. */
  blockEndOf(key: string): number {
    return this.#sum(this.rowsOf(key), window => window === OVERWRITTEN, 0).endMs
  }

  /** Added hits are sent within `delayMs`, and everything else at once. */
  apply(key: string, by: number, operation: Operation, delayMs: number): WindowState {
    const nowMs = Math.floor(this.#entries.table.now())
    const all = this.rowsOf(key)
    if (typeof operation !== 'number') return this.#step(all, by, operation, nowMs, delayMs)
    const endMs = (Math.floor(nowMs / operation) + 1) * operation
    const { count, own } = this.#sum(all, (window, end) => window === operation && end === endMs, endMs)
    if (by !== 0) this.#add(own, operation, endMs, by, delayMs)
    return [count + by, endMs, endMs - nowMs, 0]
  }

  #step(all: readonly number[], by: number, step: WindowStep, nowMs: number, delayMs: number): WindowState {
    const { kind, ms = 0, isAligned, block } = step
    const hits = this.#sum(all, (window, end) => (window === FIRST_HIT || window === OVERWRITTEN) && end > nowMs, nowMs)
    const blocking = block === undefined ? OVERWRITTEN : BLOCKED
    let blockEndMs = this.#sum(all, (window, end) => window === blocking && end > nowMs, nowMs).endMs
    let { count, endMs } = hits
    if (kind === 'set') {
      count = by
      endMs = endAfter(nowMs, ms)
      // Before the removals, so that no member sees a blocked key as free.
      this.#add(NO_ROW, OVERWRITTEN, endMs, by, 0)
    } else if (kind === 'add' && (by !== 0 || hits.rows.length === 0)) {
      count += by
      if (hits.rows.length === 0) endMs = endAfter(isAligned ? nowMs - (nowMs % Math.ceil(ms || 1)) : nowMs, ms)
      this.#add(hits.own, FIRST_HIT, endMs, by, delayMs)
    }
    if (kind === 'set' || kind === 'delete') {
      // The write may have evicted one of them.
      for (const row of hits.rows) if (this.#entries.table.shown.has(row)) this.#entries.remove(row, true)
    }
    const blocks = block !== undefined && blockEndMs === nowMs && count > block.limit
    if (blocks) {
      blockEndMs = block.ms === 0 ? endMs : endAfter(nowMs, block.ms)
      this.#add(NO_ROW, BLOCKED, blockEndMs, 1, 0)
    }
    // The caller may exit as soon as it has the result.
    if (this.#entries.isPersisted && (blocks || kind === 'set' || kind === 'delete'))
      this.#entries.shared.outbox.flush()
    return [count, endMs, endMs - nowMs, blockEndMs - nowMs]
  }

  #sum(all: readonly number[], isMeant: (window: number, endMs: number) => boolean, leastEndMs: number): Sum {
    const { rows } = this.#entries.table
    const sum: Sum = { count: 0, endMs: leastEndMs, own: NO_ROW, rows: [] }
    for (const row of all) {
      const endMs = rows.end(row)
      if (!isMeant(windowOf(rows, row), endMs)) continue
      sum.rows.push(row)
      sum.count += countOf(rows, row)
      if (endMs > sum.endMs) Object.assign(sum, { endMs, own: NO_ROW })
      if (endMs === sum.endMs && this.isOwn(row)) sum.own = row
    }
    return sum
  }

  /** Adds to a row of this process, or begins one. The block still has the key from `rowsOf`. */
  #add(row: number, window: number, endMs: number, by: number, delayMs: number): void {
    const { rows } = this.#entries.table
    if (row === NO_ROW) fillCount(this.#block, window, this.#writer, this.#numbered++, by)
    else fillCount(this.#block, windowOf(rows, row), this.#writer, numberOf(rows, row), countOf(rows, row) + by)
    this.#entries.write(this.#block, endMs, delayMs)
  }
}

/** One running window of a key. `window` is the length of an aligned one. */
export interface CountedWindow {
  readonly window: number | 'first-hit' | 'block'
  count: number
  endMs: number
}

const searched = new Block()

/** All running windows of a key, for lists. */
export function windowsOf(table: Table, key: string): CountedWindow[] {
  const { rows } = table
  const windows: CountedWindow[] = []
  for (const row of shownRowsOf(table, searched, key)) {
    if (!table.isLive(row)) continue
    const [kind, endMs] = [windowOf(rows, row), rows.end(row)]
    const window = kind === BLOCKED ? 'block' : kind === FIRST_HIT || kind === OVERWRITTEN ? 'first-hit' : kind
    const known = windows.find(one => one.window === window && (typeof window === 'string' || one.endMs === endMs))
    const sum = known ?? { window, count: 0, endMs }
    if (known === undefined) windows.push(sum)
    sum.count += countOf(rows, row)
    sum.endMs = Math.max(sum.endMs, endMs)
  }
  return windows
}

function shownRowsOf({ rows, shown }: Table, block: Block, key: string): number[] {
  return rows.findAll(beginCount(block, key).bytes, 0).filter(row => shown.has(row))
}
