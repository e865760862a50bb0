import { HashIndex } from '../../base/collections/hash-index.js'
import { hashText } from '../../base/collections/hash64.js'
import { floatColumn } from '../../base/collections/number-column.js'
import { TABLES } from './entry-table.js'

/** The key in the name of an entry of counters: `<end>/<window> <member> <key>`. */
export function keyIn(name: string): string {
  return name.slice(name.indexOf(' ', name.indexOf(' ') + 1) + 1)
}

/** Finds the entries of a key of counters, and their hits. Like `EntryTable`, it takes no heap for them. */
export class Counts {
  readonly #hits = floatColumn()
  /** It accepts no row, so a search visits all rows with the hash. */
  readonly #rows = new HashIndex<number[]>(TABLES, (row, found) => {
    found.push(row)
    return false
  })
  readonly #seed: number
  readonly #nameAt: (row: number) => string

  constructor(seed: number, nameAt: (row: number) => string) {
    this.#seed = seed
    this.#nameAt = nameAt
  }

  /** The names of the key's entries, with their hits. */
  of(key: string): [name: string, hits: number][] {
    const rows: number[] = []
    this.#rows.find(hashText(key, this.#seed), rows)
    const all = rows.map((row): [string, number] => [this.#nameAt(row), this.#hits.get(row)])
    return all.filter(([name]) => keyIn(name) === key)
  }

  /** With NaN, the entry does not count any more. */
  set(name: string, row: number, hits: number): void {
    const hash = hashText(keyIn(name), this.#seed)
    this.#rows.delete(hash, row)
    if (!Number.isNaN(hits)) {
      this.#rows.add(hash, row)
      this.#hits.set(row, hits)
    } else if (this.#rows.size === 0) this.#hits.shrink()
  }
}
