const NONE: readonly string[] = []
/** How many deleted keys a list can contain in addition to as many as it holds. */
const STALE_MAX = 16

/**
 * The keys in each of many buckets.
 *
 * A bucket is an array in which deleted keys stay for a while. So a key costs a tenth of its time and memory in a Set.
 */
export class KeyBuckets {
  readonly #lists: (string[] | undefined)[]
  readonly #sizes: Uint32Array
  readonly #holds: (key: string) => boolean

  /** `holds` returns whether a key exists, after all calls of `add` and `delete` so far. */
  constructor(count: number, holds: (key: string) => boolean) {
    this.#lists = new Array(count).fill(undefined)
    this.#sizes = new Uint32Array(count)
    this.#holds = holds
  }

  size(bucket: number): number {
    return this.#sizes[bucket]!
  }

  /** Adds a key. It must be new. */
  add(bucket: number, key: string): void {
    const list = this.#lists[bucket]
    if (list === undefined) this.#lists[bucket] = [key]
    else list.push(key)
    this.#sizes[bucket]!++
  }

  /** Deletes a key. It must exist. */
  delete(bucket: number, key: string): void {
    const list = this.#lists[bucket]!
    const size = --this.#sizes[bucket]!
    if (list[size] === key && list.length === size + 1) list.pop()
    else if (list.length > 2 * size + STALE_MAX) this.#clean(bucket)
  }

  keys(bucket: number): readonly string[] {
    const list = this.#lists[bucket]
    if (list === undefined) return NONE
    return list.length === this.#sizes[bucket] ? list : this.#clean(bucket)
  }

  #clean(bucket: number): readonly string[] {
    // A key that was deleted and added again is in the array twice.
    const list = [...new Set(this.#lists[bucket])].filter(this.#holds)
    this.#lists[bucket] = list
    return list
  }
}
