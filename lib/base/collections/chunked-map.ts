const CHUNK_SIZE = 65_536

/**
 * A map for a million keys that strangers may choose. One large Map stops the process each time it doubles, so this one consists of
 * several. Unlike `ShardedMap`, it stays spread whatever the keys are, and a small one keeps its order. A look-up is slower.
 */
export class ChunkedMap<V extends object> {
  #chunks: Map<string, V>[] = []

  get size(): number {
    let size = 0
    for (const chunk of this.#chunks) size += chunk.size
    return size
  }

  get(key: string): V | undefined {
    for (const chunk of this.#chunks) {
      const value = chunk.get(key)
      if (value !== undefined) return value
    }
    return undefined
  }

  /** The key must be new. */
  add(key: string, value: V): void {
    const chunk = this.#chunks.find(({ size }) => size < CHUNK_SIZE)
    if (chunk === undefined) this.#chunks = [...this.#chunks, new Map([[key, value]])]
    else chunk.set(key, value)
  }

  delete(key: string): void {
    const chunk = this.#chunks.find(one => one.delete(key))
    if (chunk?.size === 0) this.#chunks = this.#chunks.filter(one => one !== chunk)
  }

  /** The loop ends also if keys are added faster than it runs. It may yield keys that were deleted meanwhile. */
  *keys(): Generator<string, void> {
    for (const chunk of this.#chunks) yield* [...chunk.keys()]
  }
}
