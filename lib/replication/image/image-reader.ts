import type { Buffer } from 'node:buffer'
import type { NumberArray } from '../../base/collections/image.js'
import type { RecordKey } from '../model/record-key.js'
import { RecordArena } from '../records/record-arena.js'
import type { TableImage } from '../records/table-image.js'
import { checkImage, Section } from './image-format.js'

const ARENAS_MAX = 32
const SLOTS_MAX = 2 ** 22

/** Collects the frames of an `ImageWriter`, and then loads tables from them. All methods throw if the image is damaged. */
export class ImageReader implements TableImage {
  readonly isLoading = true
  /** The first one has the records. */
  readonly arenas: (RecordArena | undefined)[] = []
  /** See `ImageWriter.slots`. It bounds the memory that a damaged block can take. */
  slots = 0
  readonly #values: unknown[] = []
  readonly #arrays: ArrayBuffer[] = []
  readonly #taken = { values: 0, arrays: 0, arenas: 0 }
  readonly #sampleChecks: ((key: RecordKey) => boolean)[] = []
  readonly #effects: (() => void)[] = []

  /** Copies the bytes. */
  add(section: number, bytes: Buffer): void {
    if (section === Section.values) this.#values.push(...JSON.parse(bytes.toString()))
    else if (section === Section.array) this.#arrays.push(new Uint8Array(bytes).buffer)
    else checkImage(this.#arenaAt(section - Section.arenas).append(bytes, Math.min(this.slots, SLOTS_MAX)))
  }

  number(): number {
    const value = this.#values[this.#taken.values++]
    checkImage(typeof value === 'number' && Number.isFinite(value))
    return value
  }

  numbers(): number[] {
    return this.#list(() => this.number())
  }

  texts(): string[] {
    return this.#list(() => {
      const value = this.#values[this.#taken.values++]
      checkImage(typeof value === 'string')
      return value
    })
  }

  array<T extends NumberArray>(like: T): T {
    const memory = this.#arrays[this.#taken.arrays++]
    checkImage(memory !== undefined)
    return Reflect.construct(like.constructor, [memory])
  }

  arena(): RecordArena {
    return this.#arenaAt(this.#taken.arenas++)
  }

  check(isRight: () => boolean): void {
    checkImage(isRight())
  }

  checkSample(isRight: (key: RecordKey) => boolean): void {
    this.#sampleChecks.push(isRight)
  }

  whenAccepted(run: () => void): void {
    this.#effects.push(run)
  }

  /** Call it when all tables are loaded. */
  verify(sample: readonly RecordKey[]): void {
    const { values, arrays, arenas } = this.#taken
    checkImage(values === this.#values.length && arrays === this.#arrays.length && arenas === this.arenas.length)
    for (const key of sample) checkImage(this.#sampleChecks.every(isRight => isRight(key)))
  }

  accept(): void {
    for (const run of this.#effects) run()
  }

  #list<T>(next: () => T): T[] {
    const items: T[] = []
    for (let left = this.number(); left > 0; left--) items.push(next())
    return items
  }

  #arenaAt(index: number): RecordArena {
    checkImage(index >= 0 && index < ARENAS_MAX)
    this.arenas[index] ??= new RecordArena()
    return this.arenas[index]
  }
}
