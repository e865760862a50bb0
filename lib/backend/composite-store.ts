import { isOfPartition, isPlaced } from '../placement/opening-id.js'
import type { RecordKey } from '../replication/model/record-key.js'
import type { AttributeWrites, IssuedDelta, RecordStore, WriteOptions } from '../replication/model/record-store.js'
import type { Dot, Stamp } from '../replication/model/stamp.js'

/**
 * Joins two stores: one whose records lie on every member, and one whose records are placed on some. The key of a record
 * tells in which of them it is. If no member places records, there is only the first one.
 */
export class CompositeStore implements RecordStore {
  /** Undefined: all records lie on every member. */
  placed: RecordStore | undefined
  readonly #everywhere: RecordStore
  readonly #isPlaced: (writes: AttributeWrites) => boolean
  readonly #usedWith: (key: RecordKey) => RecordKey | undefined

  /**
   * `isPlaced`: whether a new record with these attributes is placed. `usedWith`: a record on every member that counts as
   * used together with a placed one.
   */
  constructor(
    everywhere: RecordStore,
    placed: RecordStore | undefined,
    isPlaced: (writes: AttributeWrites) => boolean,
    usedWith: (key: RecordKey) => RecordKey | undefined,
  ) {
    this.#everywhere = everywhere
    this.placed = placed
    this.#isPlaced = isPlaced
    this.#usedWith = usedWith
  }

  get ready(): boolean {
    return this.#everywhere.ready && this.placed?.ready !== false
  }

  get size(): number {
    return this.#everywhere.size + (this.placed?.size ?? 0)
  }

  has(key: RecordKey): boolean {
    return this.#of(key).has(key)
  }

  attribute(key: RecordKey, name: string): Uint8Array | undefined {
    return this.#of(key).attribute(key, name)
  }

  attributes(key: RecordKey): ReadonlyMap<string, Uint8Array> | undefined {
    return this.#of(key).attributes(key)
  }

  stamp(key: RecordKey, name: string): Stamp | undefined {
    return this.#of(key).stamp(key, name)
  }

  *keys(): IterableIterator<RecordKey> {
    yield* this.#everywhere.keys()
    if (this.placed !== undefined) yield* this.placed.keys()
  }

  idleMs(key: RecordKey): number | undefined {
    return this.#of(key).idleMs(key)
  }

  create(writes: AttributeWrites, send?: WriteOptions): IssuedDelta {
    const store = this.placed !== undefined && this.#isPlaced(writes) ? this.placed : this.#everywhere
    return store.create(writes, send)
  }

  write(key: RecordKey, writes: AttributeWrites, send?: WriteOptions): IssuedDelta | undefined {
    this.#use(key)
    return this.#of(key).write(key, writes, send)
  }

  invalidate(key: RecordKey, send?: WriteOptions, last?: AttributeWrites): IssuedDelta | undefined {
    return this.#of(key).invalidate(key, send, last)
  }

  isOld(key: RecordKey): boolean {
    return this.placed?.isOld?.(key) === true
  }

  touch(key: RecordKey): void {
    this.#of(key).touch(key)
    this.#use(key)
  }

  /** A placed write counts as seen, because the record is loaded together with it. */
  seen(origin: string, seq: number): boolean {
    return this.#everywhere.seen(origin, seq) || this.#isPlacedWrite(origin)
  }

  present(origin: string): boolean {
    return this.#everywhere.present(origin) || isOfPartition(origin)
  }

  catchUp(dot: Dot, timeoutMs: number, done: (here: boolean) => void): void {
    if (this.#isPlacedWrite(dot.origin)) done(true)
    else this.#everywhere.catchUp(dot, timeoutMs, done)
  }

  #use(key: RecordKey): void {
    const other = this.#usedWith(key)
    if (other !== undefined) this.#everywhere.touch(other)
  }

  #of(key: RecordKey): RecordStore {
    return this.placed !== undefined && isPlaced(key) && !this.#everywhere.has(key) ? this.placed : this.#everywhere
  }

  /** Members up to release 0.1 have random ids, and half of these look like ids of partitions. */
  #isPlacedWrite(origin: string): boolean {
    return isOfPartition(origin) && !this.#everywhere.present(origin)
  }
}
