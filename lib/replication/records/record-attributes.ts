import { memoryOf, offsetOf } from '../../channel/wire/view.js'
import { AttributeCursor } from './attribute-cursor.js'
import type { LargeList } from './large-values.js'

/** After so many searches a map is made, so that reading all attributes of a record does not take quadratic time. */
const SEARCHES_MAX = 48

/** The attributes of a record that had a value at one moment. Most requests need only a few, so they are searched in its bytes. */
export class RecordAttributes implements ReadonlyMap<string, Uint8Array> {
  readonly #cursor: AttributeCursor
  readonly #memory: ArrayBufferLike
  readonly #offset: number
  readonly #large: LargeList
  #searches = 0
  #map: ReadonlyMap<string, Uint8Array> | undefined

  /** `record` must not change any more. */
  constructor(record: Uint8Array, large: LargeList) {
    this.#cursor = new AttributeCursor(record, 0, record.length)
    this.#memory = memoryOf(record)
    this.#offset = offsetOf(record)
    this.#large = large
  }

  get size(): number {
    return this.#all.size
  }

  get(name: string): Uint8Array | undefined {
    if (this.#map !== undefined || ++this.#searches > SEARCHES_MAX) return this.#all.get(name)
    return this.#cursor.seek(name) && this.#cursor.findValue() ? this.#value() : undefined
  }

  has(name: string): boolean {
    return this.get(name) !== undefined
  }

  keys(): MapIterator<string> {
    return this.#all.keys()
  }

  values(): MapIterator<Uint8Array> {
    return this.#all.values()
  }

  entries(): MapIterator<[string, Uint8Array]> {
    return this.#all.entries()
  }

  [Symbol.iterator](): MapIterator<[string, Uint8Array]> {
    return this.#all.entries()
  }

  forEach(visit: (value: Uint8Array, name: string, map: ReadonlyMap<string, Uint8Array>) => void): void {
    this.#all.forEach(visit)
  }

  get #all(): ReadonlyMap<string, Uint8Array> {
    if (this.#map !== undefined) return this.#map
    const map = new Map<string, Uint8Array>()
    const cursor = this.#cursor.rewind()
    while (cursor.next()) if (cursor.findValue()) map.set(cursor.name, this.#value())
    return (this.#map = map)
  }

  #value(): Uint8Array {
    const { valueAt, end, large } = this.#cursor
    return large !== -1 ? this.#large[large]! : new Uint8Array(this.#memory, this.#offset + valueAt, end - valueAt)
  }
}
