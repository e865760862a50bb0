import type { Hash64 } from '../../base/collections/hash64.js'
import { copyOf, POOLED_BYTES_MAX } from '../../channel/wire/value-memory.js'
import type { AttributeState } from '../model/delta.js'
import type { Stamp } from '../model/stamp.js'

/** Above this size, names are found by an index. */
const LISTED_MAX = 16
const NO_CELLS: HeldAttribute[] = []

/** For each name, its place in the list. Places never change, so a list and its copies can share one index. */
type NameIndex = Map<string, number>

/** An attribute in a record. */
interface HeldAttribute extends AttributeState {
  readonly name: string
  readonly stamp: Stamp
  value: Uint8Array | undefined
  /** The attribute's part of the record's hash. Made when needed, so that only the last of many writes is hashed. */
  mix: Hash64 | 'included' | undefined
}

/**
 * The attributes of one record, including removed ones, in the order of their first write.
 *
 * What {@link snapshot} returns never changes: the next write copies the list first (copy on write).
 *
 * The bytes of a value never change either, so views, caches and unsent messages can keep them.
 */
export class Attributes implements Iterable<[string, HeldAttribute]> {
  #cells: HeldAttribute[] = NO_CELLS
  #index: NameIndex | undefined
  /** The snapshot of the current list, if one was given out. */
  #snapshot: AttributeSnapshot | undefined
  /** The memory to which {@link compact} has last moved all values. */
  #compacted: ArrayBuffer | undefined

  get size(): number {
    return this.#cells.length
  }

  /** All attributes. Valid only until the next write. */
  get cells(): readonly HeldAttribute[] {
    return this.#cells
  }

  get(name: string): HeldAttribute | undefined {
    return find(this.#cells, this.#index, name)
  }

  /** Adds or replaces an attribute. If `isLent` is true, the value is copied. */
  set(name: string, stamp: Stamp, value: Uint8Array | undefined, isLent: boolean): void {
    if (this.#snapshot !== undefined) {
      this.#snapshot = undefined
      this.#cells = this.#cells.slice()
    }
    const cells = this.#cells
    const cell = { name, stamp, value: isLent && value !== undefined ? copyOf(value) : value, mix: undefined }
    const place = placeOf(cells, this.#index, name)
    if (place !== -1) {
      cells[place] = cell
      return
    }
    // An array that grows by `push` reserves 17 places, and most records have five attributes.
    if (cells.length < LISTED_MAX) this.#cells = [...cells, cell]
    else cells.push(cell)
    if (this.#index !== undefined) this.#index.set(name, this.#cells.length - 1)
    else if (this.#cells.length > LISTED_MAX) this.#index = new Map(this.#cells.map((held, at) => [held.name, at]))
  }

  /** The attributes that have a value. The snapshot stays as it is when the record changes. */
  snapshot(): AttributeSnapshot {
    this.#snapshot ??= new AttributeSnapshot(this.#cells, this.#index)
    return this.#snapshot
  }

  /**
   * Moves the values out of memory that they share with others. A value of a few bytes would otherwise keep a whole piece of a
   * pool alive: that of Node, of msgpackr or our own.
   *
   * If little has changed, only that moves. All the values of a session were a third of what survived the young generation under load.
   */
  compact(): void {
    const isSharing = ({ value }: HeldAttribute): boolean =>
      value !== undefined && (value.length <= POOLED_BYTES_MAX || value.buffer.byteLength > 2 * value.length)
    const all = this.#cells.filter(isSharing)
    const changed = all.filter(({ value }) => value?.buffer !== this.#compacted)
    const stayingBytes = bytesOf(all) - bytesOf(changed)
    const isLittle = changed.length <= 0.25 * all.length && stayingBytes >= 0.75 * (this.#compacted?.byteLength ?? 0)
    const cells = isLittle ? changed : all
    const memory = new ArrayBuffer(bytesOf(cells))
    if (!isLittle) this.#compacted = memory
    let at = 0
    for (const cell of cells) {
      const value = cell.value as Uint8Array
      cell.value = new Uint8Array(memory, at, value.length)
      cell.value.set(value)
      at += value.length
    }
  }

  liveNames(): string[] {
    return this.#cells.filter(({ value }) => value !== undefined).map(({ name }) => name)
  }

  /** All attributes. The values stay as they are when the record changes. */
  [Symbol.iterator](): ArrayIterator<[string, HeldAttribute]> {
    return this.#cells.map((cell): [string, HeldAttribute] => [cell.name, cell]).values()
  }
}

function bytesOf(cells: readonly HeldAttribute[]): number {
  return cells.reduce((sum, { value }) => sum + (value?.length ?? 0), 0)
}

/** The attributes of a record that had a value at one moment. */
export class AttributeSnapshot implements ReadonlyMap<string, Uint8Array> {
  readonly #cells: readonly HeldAttribute[]
  readonly #index: NameIndex | undefined

  /** `index` can contain names that were added later. */
  constructor(cells: readonly HeldAttribute[], index: NameIndex | undefined) {
    this.#cells = cells
    this.#index = index
  }

  get size(): number {
    let size = 0
    for (const { value } of this.#cells) if (value !== undefined) size++
    return size
  }

  get(name: string): Uint8Array | undefined {
    return find(this.#cells, this.#index, name)?.value
  }

  has(name: string): boolean {
    return this.get(name) !== undefined
  }

  *keys(): MapIterator<string> {
    for (const { name, value } of this.#cells) if (value !== undefined) yield name
  }

  *values(): MapIterator<Uint8Array> {
    for (const { value } of this.#cells) if (value !== undefined) yield value
  }

  *entries(): MapIterator<[string, Uint8Array]> {
    for (const { name, value } of this.#cells) if (value !== undefined) yield [name, value]
  }

  [Symbol.iterator](): MapIterator<[string, Uint8Array]> {
    return this.entries()
  }

  /** Unlike the iterators, it makes no objects. */
  forEach(visit: (value: Uint8Array, name: string, map: ReadonlyMap<string, Uint8Array>) => void): void {
    for (const { name, value } of this.#cells) if (value !== undefined) visit(value, name, this)
  }
}

function find(cells: readonly HeldAttribute[], index: NameIndex | undefined, name: string): HeldAttribute | undefined {
  const place = placeOf(cells, index, name)
  return place === -1 ? undefined : cells[place]
}

/** The place of a name in the list, or -1. */
function placeOf(cells: readonly HeldAttribute[], index: NameIndex | undefined, name: string): number {
  if (index !== undefined) return index.get(name) ?? -1
  for (let at = 0; at < cells.length; at++) if ((cells[at] as HeldAttribute).name === name) return at
  return -1
}
