import { SmallMap } from '../../base/collections/small-map.js'
import { type FrameChunk, release } from '../../channel/wire/frame-space.js'
import { encodeValue, lendValue, spaceOf } from '../../channel/wire/value-codec.js'
import { memoryOf } from '../../channel/wire/view.js'
import type { DeltaWrites } from '../../replication/model/delta.js'
import type { RecordKey } from '../../replication/model/record-key.js'
import type { RecordStore } from '../../replication/model/record-store.js'
import { compareStamps, type Stamp } from '../../replication/model/stamp.js'
import type { UnkeptBytes, Written } from './view-base.js'

/**
 * Lets a commit write large strings and Buffers without allocating memory for them. With new memory for each value, V8
 * collects garbage all the time, and an HTTP request that writes 16 KB needs a tenth more CPU.
 *
 * 1. `encode` writes the value into shared memory (`wire/frame-space.ts`), from which it is sent. The memory is used
 *    again after the commit: it is only lent.
 * 2. The store copies the value over the attribute's old bytes, if nothing else uses them (`WriteOptions.over`).
 * 3. The view must know what it wrote, because its next commit compares with it. It gets a `LentBytes`, which reads the
 *    bytes from the record if they are needed.
 *
 * This works only if the commit writes nothing but values that it has just encoded with the library's own codec: not
 * with a merge function, `last-write`, `detect` `get` or `all`, or values that are not replicated.
 */
export class Loan {
  #values: SmallMap<unknown> | undefined
  #held: FrameChunk[] | undefined

  /** Whether no value was lent. */
  get isEmpty(): boolean {
    return this.#values === undefined
  }

  /** Encodes a value into shared memory. Undefined if it is no string or Buffer, or too small or too large for that. */
  encode(name: string, value: unknown): Uint8Array | undefined {
    const bytes = lendValue(value)
    if (bytes === undefined) return undefined
    this.#values ??= new SmallMap()
    this.#values.set(name, value)
    // Listeners run during the commit and may make other commits, which must not overwrite this memory.
    const chunk = spaceOf(bytes.length).hold(memoryOf(bytes))
    if (chunk === undefined) return bytes
    if (this.#held === undefined) this.#held = [chunk]
    else this.#held.push(chunk)
    return bytes
  }

  /** Returns the memory of a value that turned out to be unchanged. */
  takeBack(name: string, bytes: Uint8Array): void {
    spaceOf(bytes.length).takeBack(bytes)
    this.#values?.delete(name)
    if (this.#values?.size === 0) this.#values = undefined
  }

  /** Returns what the view keeps of its writes: a {@link LentBytes} for each lent value, and the bytes of the others. */
  written(writes: DeltaWrites, store: RecordStore, key: RecordKey, stamp: Stamp): Written {
    const written = new SmallMap<Uint8Array | UnkeptBytes | undefined>()
    for (let place = 0; place < writes.size; place++) {
      const name = writes.nameAt(place)
      const isLent = this.#values?.has(name) === true
      const lent = isLent ? new LentBytes(this.#values?.get(name), { store, key, name, stamp }) : undefined
      written.set(name, lent ?? writes.valueAt(place))
    }
    return written
  }

  /** Call it when the commit is over, also if it failed. From then on the memory can be used again. */
  end(): void {
    if (this.#held !== undefined) release(this.#held)
  }
}

interface Place {
  readonly store: RecordStore
  readonly key: RecordKey
  readonly name: string
  readonly stamp: Stamp
}

/** The bytes of a lent value after its commit. The record has them until the attribute is written again. */
class LentBytes implements UnkeptBytes {
  readonly #value: unknown
  readonly #place: Place

  constructor(value: unknown, place: Place) {
    this.#value = value
    this.#place = place
  }

  make(): Uint8Array | undefined {
    const { store, key, name } = this.#place
    if (this.#isStored) return store.attribute(key, name)
    // A string gives the same bytes again. A Buffer may have been changed in place.
    return typeof this.#value === 'string' ? this.assume() : undefined
  }

  assume(): Uint8Array {
    return encodeValue(this.#value)
  }

  get #isStored(): boolean {
    const { store, key, name, stamp } = this.#place
    const now = store.stamp(key, name)
    return now !== undefined && compareStamps(now, stamp) === 0
  }
}
