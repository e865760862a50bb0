/** A power of two. */
const SHARDS = 128

/**
 * A map for a million strings that differ in their last characters. It consists of many small ones, because one large Map
 * stops the process for a tenth of a second each time it doubles.
 */
export class ShardedMap<V> {
  readonly #shards: Map<string, V>[] = Array.from({ length: SHARDS }, () => new Map<string, V>())

  get(key: string): V | undefined {
    return this.#shard(key).get(key)
  }

  has(key: string): boolean {
    return this.#shard(key).has(key)
  }

  set(key: string, value: V): void {
    this.#shard(key).set(key, value)
  }

  delete(key: string): boolean {
    return this.#shard(key).delete(key)
  }

  #shard(key: string): Map<string, V> {
    const last = key.length - 1
    return this.#shards[(key.charCodeAt(last) * 31 + key.charCodeAt(last - 1)) & (SHARDS - 1)]!
  }
}
