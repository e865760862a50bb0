import { QueueMap } from '../../base/collections/queue-map.js'
import type { Clock } from '../../base/runtime/runtime.js'
import { type Delta, lastOf } from '../../replication/model/delta.js'
import type { RecordKey } from '../../replication/model/record-key.js'
import type { Dot } from '../../replication/model/stamp.js'
import type { Replica } from '../../replication/replica.js'

/** A repair brings the write within this time. It is shorter than a load may take, so a write that is lost for good fails no request. */
const AWAITED_MS = 2_000
const RECORDS_MAX = 4_096

/**
 * The writes that have reached a copy before the earlier writes to their records, as they do while the copy is new. Their writers
 * may have confirmed them, and a client without helper cookies cannot name them.
 */
export class UnmergedWrites {
  readonly #clock: Clock
  /** The last one for each record, oldest first. */
  readonly #writes = new QueueMap<RecordKey, Dot & { readonly untilMs: number }>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  add({ key, stamp: { origin, seq } }: Delta): void {
    this.#writes.delete(key)
    if (this.#writes.size >= RECORDS_MAX) this.#writes.delete(this.#writes.oldest()!)
    this.#writes.set(key, { origin, seq, untilMs: this.#clock.monotonic() + AWAITED_MS })
  }

  /** Whether the copy has this record, and it still lacks such a write. */
  lacks(key: RecordKey, { copy }: Replica): boolean {
    const write = this.#writes.get(key)
    if (write === undefined || this.#clock.monotonic() >= write.untilMs) return false
    const context = copy.recordView(key)?.context
    return context !== undefined && lastOf(context, write.origin) < write.seq
  }

  /** Call in each tick. */
  forgetOld(): void {
    if (this.#writes.size === 0) return
    const nowMs = this.#clock.monotonic()
    for (const [key, { untilMs }] of this.#writes) {
      if (nowMs < untilMs) return
      this.#writes.delete(key)
    }
  }
}
