import { QueueMap } from '../../base/collections/queue-map.js'
import type { RecordKey } from '../../replication/model/record-key.js'

/** Maximum number of sessions with such values. Above it, the oldest entry is dropped. */
const SESSIONS_MAX = 100_000

/** Attribute values that are not replicated, by record and stored name. */
export class LocalAttributes {
  readonly #records = new QueueMap<RecordKey, Map<string, unknown>>()
  readonly #dropped: () => void

  /** Calls `dropped` each time a session loses its values because there are too many. */
  constructor(dropped: () => void) {
    this.#dropped = dropped
  }

  get size(): number {
    return this.#records.size
  }

  /** Returns the values of a record. It is the same map until the record has none left. */
  of(key: RecordKey): ReadonlyMap<string, unknown> | undefined {
    return this.#records.size === 0 ? undefined : this.#records.get(key)
  }

  keep(key: RecordKey, values: ReadonlyMap<string, unknown>): void {
    const kept = this.#records.get(key) ?? new Map<string, unknown>()
    for (const [name, value] of values) kept.set(name, value)
    this.#records.set(key, kept)
    if (this.#records.size <= SESSIONS_MAX) return
    this.#records.delete(this.#records.oldest()!)
    this.#dropped()
  }

  /** Removes the values of attributes that were replaced or deleted. */
  drop(key: RecordKey, names: Iterable<string>): void {
    const kept = this.#records.get(key)
    if (kept === undefined) return
    for (const name of names) kept.delete(name)
    if (kept.size === 0) this.#records.delete(key)
  }

  forget(key: RecordKey): void {
    this.#records.delete(key)
  }
}
