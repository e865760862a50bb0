import { Buffer } from 'node:buffer'
import type { NumberArray } from '../../base/collections/image.js'
import type { RecordArena } from '../records/record-arena.js'
import type { TableImage } from '../records/table-image.js'
import { Section } from './image-format.js'

const VALUES_PER_FRAME = 500

/** One frame of an image. Its bytes can change after the current turn of the event loop. */
export type ImageFrame = readonly [section: number, bytes: Buffer]

/** A frame with strings and numbers. */
export function valuesFrame(section: number, values: readonly (string | number)[]): ImageFrame {
  return [section, Buffer.from(JSON.stringify(values))]
}

/** Saves tables. It copies their arrays at once, and reads the blocks of their arenas only when these are sent. */
export class ImageWriter implements TableImage {
  readonly isLoading = false
  /** The memory that the arrays need. Those that did not fit were not copied, so the image is then valid only in this turn. */
  bytes = 0
  /** The most slots that an arena has. */
  slots = 0
  readonly #memory: ArrayBuffer
  readonly #values: (string | number)[] = []
  readonly #arrays: NumberArray[] = []
  readonly #arenas: Iterable<Buffer>[] = []

  constructor(memory: ArrayBuffer = new ArrayBuffer(0)) {
    this.#memory = memory
  }

  number(number: number): number {
    this.#values.push(number)
    return number
  }

  numbers(numbers: Iterable<number>): number[] {
    return this.#list([...numbers])
  }

  texts(texts: Iterable<string>): string[] {
    return this.#list([...texts])
  }

  array<T extends NumberArray>(array: T): T {
    this.#arrays.push(this.#copy(array))
    return array
  }

  arena(arena: RecordArena): RecordArena {
    this.slots = Math.max(this.slots, arena.slots)
    this.#arenas.push(arena.snapshot(array => this.#copy(array)))
    return arena
  }

  check(): void {}

  checkSample(): void {}

  whenAccepted(): void {}

  /** The records come first, because they are of use even if the rest never arrives. */
  *frames(): Iterable<ImageFrame> {
    for (const [index, runs] of this.#arenas.entries()) for (const run of runs) yield [Section.arenas + index, run]
    for (const { buffer, byteOffset, byteLength } of this.#arrays)
      yield [Section.array, Buffer.from(buffer, byteOffset, byteLength)]
    for (let at = 0; at < this.#values.length; at += VALUES_PER_FRAME)
      yield valuesFrame(Section.values, this.#values.slice(at, at + VALUES_PER_FRAME))
  }

  #list<T extends string | number>(items: T[]): T[] {
    this.number(items.length)
    for (const item of items) this.#values.push(item)
    return items
  }

  #copy<T extends NumberArray>(array: T): T {
    const at = this.bytes
    this.bytes += 8 * Math.ceil(array.byteLength / 8)
    if (this.bytes > this.#memory.byteLength) return array
    const copy: T = Reflect.construct(array.constructor, [this.#memory, at, array.length])
    copy.set(array)
    return copy
  }
}
