import { KeyBuckets } from '../../base/collections/key-buckets.js'
import { QueueMap } from '../../base/collections/queue-map.js'
import type { RecordKey } from '../model/record-key.js'
import { BUCKETS, bucketOf } from './bucket-index.js'

/** A map by record key that also knows the keys of each bucket. */
export class BucketedMap<V> {
  #values = new QueueMap<RecordKey, V>()
  /** Undefined until the first key, because the maps of most partitions stay empty. */
  #buckets: KeyBuckets | undefined

  get size(): number {
    return this.#values.size
  }

  get(key: RecordKey): V | undefined {
    return this.#values.get(key)
  }

  has(key: RecordKey): boolean {
    // The map is usually empty. Then even the hash of the key is not needed.
    return this.#values.size > 0 && this.#values.has(key)
  }

  set(key: RecordKey, value: V): void {
    this.#buckets ??= new KeyBuckets(BUCKETS, one => this.#values.has(one))
    if (!this.#values.has(key)) this.#buckets.add(bucketOf(key), key)
    this.#values.set(key, value)
  }

  delete(key: RecordKey): boolean {
    if (!this.#values.delete(key)) return false
    this.#buckets?.delete(bucketOf(key), key)
    return true
  }

  /** The key that was added first. */
  oldest(): RecordKey | undefined {
    return this.#values.oldest()
  }

  entries(): IterableIterator<[RecordKey, V]> {
    return this.#values.entries()
  }

  sizeOf(bucket: number): number {
    return this.#buckets?.size(bucket) ?? 0
  }

  keys(bucket: number): readonly RecordKey[] {
    return this.#buckets?.keys(bucket) ?? []
  }
}
