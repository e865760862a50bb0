import type { Random } from '../../base/runtime/runtime.js'
import { firstIdAt, MEMBER_ID_RANDOM_BYTES, memberId, startedAtMs } from '../../channel/membership/member.js'
import { type OriginId, SEQ_MAX, type VersionVector } from './version-vector.js'

/** With more origins than this, the older half is closed early. */
export const ORIGINS_MAX = 2_048
/** A writer takes a new origin once there are so many newer ones, which is long before its own can be closed. */
const NEWER_MAX = ORIGINS_MAX / 4
const PERIOD_MIN_MS = 60_000
/** The end of the id of an origin that never deletes. */
const NEVER_DELETES = '00000000'

/** Whether the writes of an origin may include deletes. Evictions and expiries are none. */
export function mayDelete(id: OriginId): boolean {
  return !id.endsWith(NEVER_DELETES)
}

/** An origin of this process, and the number of its last write. Empty and 0 before the first one. */
interface OwnOrigin {
  id: OriginId
  seq: number
  renewAtMs: number
}

/**
 * Numbers the writes of this process, and retires old origins. Time is divided into periods. An origin writes only in the period in
 * which it began, and is closed when the next one is over. So members need no agreement, and no row is ever written again for this.
 */
export class Origins {
  /** If set, only deletes use the first origin. A vector then shows whether a copy has missed one. */
  separatesDeletes = false
  readonly #own: readonly [OwnOrigin, OwnOrigin] = [
    { id: '', seq: 0, renewAtMs: 0 },
    { id: '', seq: 0, renewAtMs: 0 },
  ]
  readonly #seen: VersionVector
  readonly #random: Random
  readonly #periodMs: number

  constructor(seen: VersionVector, random: Random, periodMs: number) {
    this.#seen = seen
    this.#random = random
    this.#periodMs = Math.max(PERIOD_MIN_MS, periodMs)
  }

  get hasWritten(): boolean {
    return this.#own.some(({ seq }) => seq > 0)
  }

  isOwn(id: OriginId): boolean {
    return this.#own.some(own => own.id === id)
  }

  /** Returns a function that tells whether a vector has the writes that this process has made until now. */
  written(): (seen: VersionVector) => boolean {
    const written = this.#own.map(own => ({ ...own }))
    return seen => written.every(({ id, seq }) => seq === 0 || seen.has(id, 1, seq))
  }

  /** Numbers the next write, which counts as seen. The result is valid until the next call. */
  next(nowMs: number, isDelete: boolean): Readonly<OwnOrigin> {
    const seen = this.#seen
    const neverDeletes = this.separatesDeletes && !isDelete
    const own = this.#own[neverDeletes ? 1 : 0]
    if (nowMs >= own.renewAtMs || own.seq === SEQ_MAX || seen.isClosed(own.id)) {
      // After the clock was set back, the present can lie among the closed origins.
      const startMs = seen.lastClosed === '' ? nowMs : Math.max(nowMs, startedAtMs(seen.lastClosed) + 1)
      const id = memberId(startMs, this.#random.bytes(MEMBER_ID_RANDOM_BYTES))
      own.id = neverDeletes ? id.slice(0, -NEVER_DELETES.length) + NEVER_DELETES : id
      own.seq = 0
      own.renewAtMs = this.#periodStart(nowMs) + this.#periodMs
    }
    seen.add(own.id, ++own.seq)
    return own
  }

  /** Call it now and then. `mayClose`: only a copy that has had time to catch up may say that it has all writes of an origin. */
  retire(nowMs: number, mayClose: boolean): void {
    const ids = this.#seen.origins()
    for (const own of this.#own) if (own.id < (ids.at(-NEWER_MAX) ?? '')) own.renewAtMs = 0
    const limit = firstIdAt(Math.max(0, this.#periodStart(nowMs) - this.#periodMs))
    const last = ids.length > ORIGINS_MAX ? ids.at(-ORIGINS_MAX / 2 - 1) : mayClose && ids.findLast(id => id < limit)
    if (last) this.#seen.closeUpTo(last)
  }

  #periodStart(nowMs: number): number {
    return nowMs - (nowMs % this.#periodMs)
  }
}
