import { LRUCache } from 'lru-cache'
import { mapLimited } from '../../base/collections/map-limited.js'
import { upTo } from '../../base/collections/up-to.js'
import type { Clock, Timer } from '../../base/runtime/runtime.js'
import type { DatabaseRecord } from './database-record.js'

const RETRY_MS = 1_000

/** Reports the accesses that the cache has served during an outage, when the database is back. */
export class MissedRenewals {
  readonly #clock: Clock
  readonly #renew: (record: DatabaseRecord, ageMs: number) => Promise<unknown>
  readonly #records: LRUCache<string, DatabaseRecord>
  #timer: Timer | undefined

  /** `max`: the size of the cache. */
  constructor(clock: Clock, max: number, renew: (record: DatabaseRecord, ageMs: number) => Promise<unknown>) {
    this.#clock = clock
    this.#renew = renew
    this.#records = new LRUCache(upTo(Math.max(1, max)))
  }

  add(record: DatabaseRecord): void {
    this.#records.set(record.key, record)
    this.#plan()
  }

  close(): void {
    this.#records.clear()
    this.#timer?.cancel()
  }

  #plan(): void {
    this.#timer ??= this.#clock.setTimer(RETRY_MS, async () => {
      await mapLimited(this.#records.rvalues() as Iterable<DatabaseRecord>, record => this.#report(record)).catch(
        () => {},
      )
      this.#timer = undefined
      if (this.#records.size > 0) this.#plan()
    })
  }

  async #report(record: DatabaseRecord): Promise<void> {
    const { key, usedAtMs, intervalMs = 0 } = record
    const ageMs = this.#clock.monotonic() - usedAtMs
    // A failure goes to the end of the queue, because it may concern only one server of several.
    if (this.#records.get(key) !== undefined && ageMs < intervalMs) await this.#renew(record, ageMs)
    // The next access must be reported as usual.
    record.renewAtMs = 0
    if (record.usedAtMs === usedAtMs) this.#records.delete(key)
  }
}
