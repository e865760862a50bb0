const BATCH = 256

/**
 * A large Map whose oldest entries are deleted all the time. A new iterator would skip all deleted entries to find the next one, and
 * an iterator that is kept would hold the old tables in memory. So this reads several of the oldest keys at once.
 */
export class QueueMap<K, V> extends Map<K, V> {
  /** The first keys, in their order. */
  #first: Set<K> | undefined

  /** The key that was added first. */
  oldest(): K | undefined {
    const first = (this.#first ??= new Set())
    if (first.size === 0) for (const key of this.keys()) if (first.add(key).size === BATCH) break
    return first.values().next().value
  }

  override delete(key: K): boolean {
    this.#first?.delete(key)
    return super.delete(key)
  }

  override clear(): void {
    this.#first = undefined
    super.clear()
  }
}
