import { Buffer } from 'node:buffer'
import type { NamedKeys } from '../../state/named-keys.js'
import { bySize, exactNameOf, KEY_LENGTH_MAX, type ListedKey, NAME_LENGTH_MAX, sizeOf } from './key-requests.js'

/** About what a listed item takes besides its key or value. */
export const ITEM_BYTES = 100
/** A page ends after the key with which it exceeds this. */
const PAGE_BYTES = 500_000

/** Collects the keys of one response: the first ones, or the largest. */
export class KeyPage {
  readonly #limit: number
  readonly #isByRank: boolean
  /** Counters and presence have several rows for a key. */
  #seen = new Set<string>()
  #keys: ListedKey[] = []
  #bytes = 0
  #leastSize = -Infinity

  constructor(limit: number, isByRank: boolean) {
    this.#limit = limit
    this.#isByRank = isByRank
  }

  get isFull(): boolean {
    return this.#bytes >= PAGE_BYTES || (!this.#isByRank && this.#keys.length >= this.#limit)
  }

  add({ names, describe }: NamedKeys, stored: string): void {
    const [name, exact] = [names.nameOf(stored), names.exactNameOf(stored)]
    const key = shortened(name, KEY_LENGTH_MAX)
    const listed = exact === name ? { key } : { key, exact: shortened(exact, NAME_LENGTH_MAX) }
    if (this.#seen.has(exactNameOf(listed))) return
    for (const facts of describe(stored)) if (sizeOf(facts) > this.#leastSize) this.#keep({ ...listed, ...facts })
    if (!this.#isByRank || this.#keys.length < 2 * this.#limit) return
    const best = this.keys()
    this.#leastSize = sizeOf(best.at(-1) ?? {})
    this.#seen = new Set()
    this.#keys = []
    this.#bytes = 0
    for (const item of best) this.#keep(item)
  }

  keys(): ListedKey[] {
    return this.#isByRank ? this.#keys.toSorted(bySize).slice(0, this.#limit) : this.#keys
  }

  #keep(item: ListedKey): void {
    this.#seen.add(exactNameOf(item))
    this.#keys.push(item)
    this.#bytes += ITEM_BYTES + Buffer.byteLength(item.key + (item.exact ?? ''))
  }
}

function shortened(name: string, lengthMax: number): string {
  return name.length > lengthMax ? `${name.slice(0, lengthMax)}…` : name
}
