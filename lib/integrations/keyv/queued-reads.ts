import type { RequestQueue } from '../../base/load/request-queue.js'

/**
 * Passes the reads of a cache through the request queue. A read is repeated after its wait. Otherwise all waiting requests would get
 * the same miss, although the first of them has filled the cache.
 */
export class QueuedReads {
  readonly #queue: RequestQueue
  /** By key, the waiting reads that will be repeated. */
  readonly #waiting = new Map<string, { count: number }>()

  constructor(queue: RequestQueue) {
    this.#queue = queue
  }

  read<T>(key: string, read: () => T | Promise<T>): T | Promise<T> {
    const first = read()
    if (first instanceof Promise) return this.#queue.hold('cache', first)
    const turn = this.#queue.enterTogether('cache')
    if (turn === undefined) return first
    const reads = this.#waiting.getOrInsert(key, { count: 0 })
    reads.count++
    return turn.then(() => {
      if (this.#waiting.get(key) !== reads) return first
      if (--reads.count === 0) this.#waiting.delete(key)
      return read()
    })
  }

  /** Call it for each write. Earlier reads must not see it, unless it comes from a request that was ahead of them in the queue. */
  written(key: string): void {
    if (this.#waiting.size > 0 && !this.#queue.isServing) this.#waiting.delete(key)
  }
}
