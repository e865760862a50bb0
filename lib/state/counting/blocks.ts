import { BLOCKED, OVERWRITTEN, windowOf } from '../table/count-format.js'
import type { Table } from '../table/table.js'
import { windowsOf } from './counts.js'

/** Some applications make a limiter with a new prefix for each visitor. */
const LIMITS_MAX = 1_000

/** Tells blocks from other counts, so that a flood of new keys does not evict them. */
export class Blocks {
  readonly #table: Table
  /** By what a limiter puts before its keys. */
  readonly #limits = new Map<string, number>()

  constructor(table: Table) {
    this.#table = table
  }

  /** A limiter refuses its keys above this count, without writing a block. NaN: the limit is not known. */
  limit(keyPrefix: string, limit: number): void {
    if (Number.isNaN(limit) || this.#limits.size === LIMITS_MAX) return
    this.#limits.set(keyPrefix, Math.min(limit, this.#limits.get(keyPrefix) ?? limit))
  }

  /** Whether the row is a block, or part of a count above its limit. */
  has(row: number): boolean {
    const { rows } = this.#table
    const window = windowOf(rows, row)
    if (window === BLOCKED || window === OVERWRITTEN) return true
    if (this.#limits.size === 0) return false
    const key = rows.key(row)
    const limit = this.#limitOf(key)
    return windowsOf(this.#table, key).some(({ count }) => count > limit)
  }

  /** That of the longest prefix, which may contain colons. The hash of a long key shows none, so it gets the highest limit. */
  #limitOf(key: string): number {
    for (let at = key.lastIndexOf(':'); at > 0; at = key.lastIndexOf(':', at - 1)) {
      const limit = this.#limits.get(key.slice(0, at))
      if (limit !== undefined) return limit
    }
    return Math.max(...this.#limits.values())
  }
}
