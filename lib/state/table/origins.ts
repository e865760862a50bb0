import type { Random } from '../../base/runtime/runtime.js'
import { firstIdAt, MEMBER_ID_RANDOM_BYTES, memberId, startedAtMs } from '../../channel/membership/member.js'
import { type OriginId, SEQ_MAX, type VersionVector } from './version-vector.js'

/** With more origins than this, the older half is closed early. */
export const ORIGINS_MAX = 2_048
/** A writer takes a new origin once there are so many newer ones, which is long before its own can be closed. */
const NEWER_MAX = ORIGINS_MAX / 4
const PERIOD_MIN_MS = 60_000

/**
 * Numbers the writes of this process, and retires old origins. Time is divided into periods. An origin writes only in the period in
 * which it began, and is closed when the next one is over. So members need no agreement, and no row is ever written again for this.
 */
export class Origins {
  /** The origin and the number of the last write. Empty and 0 before the first one. */
  own: OriginId = ''
  seq = 0
  readonly #seen: VersionVector
  readonly #random: Random
  readonly #periodMs: number
  #renewAtMs = 0

  constructor(seen: VersionVector, random: Random, periodMs: number) {
    this.#seen = seen
    this.#random = random
    this.#periodMs = Math.max(PERIOD_MIN_MS, periodMs)
  }

  /** Moves `own` and `seq` on to the next write, which counts as seen. */
  next(nowMs: number): void {
    const seen = this.#seen
    if (nowMs >= this.#renewAtMs || this.seq === SEQ_MAX || seen.isClosed(this.own)) {
      // After the clock was set back, the present can lie among the closed origins.
      const startMs = seen.lastClosed === '' ? nowMs : Math.max(nowMs, startedAtMs(seen.lastClosed) + 1)
      this.own = memberId(startMs, this.#random.bytes(MEMBER_ID_RANDOM_BYTES))
      this.seq = 0
      this.#renewAtMs = this.#periodStart(nowMs) + this.#periodMs
    }
    seen.add(this.own, ++this.seq)
  }

  /** Call it now and then. `mayClose`: only a copy that has had time to catch up may say that it has all writes of an origin. */
  retire(nowMs: number, mayClose: boolean): void {
    const ids = this.#seen.origins()
    if (this.own < (ids.at(-NEWER_MAX) ?? '')) this.#renewAtMs = 0
    const limit = firstIdAt(Math.max(0, this.#periodStart(nowMs) - this.#periodMs))
    const last = ids.length > ORIGINS_MAX ? ids.at(-ORIGINS_MAX / 2 - 1) : mayClose && ids.findLast(id => id < limit)
    if (last) this.#seen.closeUpTo(last)
  }

  #periodStart(nowMs: number): number {
    return nowMs - (nowMs % this.#periodMs)
  }
}
