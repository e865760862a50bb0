import type { MemberId } from '../../channel/membership/member.js'
import type { RecordKey } from '../model/record-key.js'
import type { Dot } from '../model/stamp.js'
import type { LocalCopy } from './local-copy.js'
import type { Peers } from './peers.js'

/** Removals repeated in one tick. More would hold up live deltas. */
const PER_TICK_MAX = 500
/** A member waits this many ticks for each member before it. */
const TURN_TICKS = 2
/** A repeated removal is remembered this long, even if there is no room for its tombstone. */
const REPEATED_MS = 30_000
/** Largest number of removals that wait, and of those remembered. Above it, they are repeated or forgotten early. */
const KEPT_MAX = 100_000

interface Repeated {
  /** The origin of the delta that repeated the removal. */
  readonly origin: MemberId
  readonly atMs: number
}

/**
 * Repeats removals that another member missed: if it was cut off for long, the tombstone is forgotten, and it may still
 * use the record.
 *
 * Usually several members notice this. They take turns: the first one repeats the removals, and the next one goes on if
 * no removal was repeated for a while.
 */
export class RepeatedRemovals {
  readonly #copy: LocalCopy
  readonly #peers: Peers
  readonly #invalidate: (key: RecordKey) => Dot
  /** Removals to repeat, and since when they wait; oldest first. */
  readonly #waiting = new Map<RecordKey, number>()
  /** Oldest first. */
  readonly #repeated = new Map<RecordKey, Repeated>()
  /** When another member last repeated a removal that waited here. */
  #othersAtMs = -Infinity

  /** @param invalidate - sends a removal to all members and returns the name of its delta */
  constructor(copy: LocalCopy, peers: Peers, invalidate: (key: RecordKey) => Dot) {
    this.#copy = copy
    this.#peers = peers
    this.#invalidate = invalidate
  }

  get isWaiting(): boolean {
    return this.#waiting.size > 0
  }

  /** Whether the removal of this record waits to be repeated. */
  has(key: RecordKey): boolean {
    return this.#waiting.has(key)
  }

  /** Call when another member may use a record that was removed here, and no delta informs it of the removal. */
  add(key: RecordKey): void {
    if (!this.#copy.options.rules.removalAsDelta || this.#waiting.has(key) || this.#isRepeated(key)) return
    if (this.#waiting.size >= KEPT_MAX) this.#repeat(key)
    else this.#waiting.set(key, this.#copy.now())
  }

  /** Call when another member's invalidation arrives, so that this member does not repeat it. */
  ended(key: RecordKey, dot: Dot): void {
    if (!this.#waiting.delete(key)) return
    this.#othersAtMs = this.#copy.now()
    this.#remember(key, dot)
  }

  tick(): void {
    const now = this.#copy.now()
    for (const [key, { atMs }] of this.#repeated) {
      if (now - atMs < REPEATED_MS && this.#repeated.size <= KEPT_MAX) break
      this.#repeated.delete(key)
    }
    if (this.#waiting.size === 0) return
    // A member that is still joining leaves the work to all ready members.
    const { waits } = this.#peers.turn(this.#peers.ready(), () => !this.#copy.ready)
    const waitMs = waits * TURN_TICKS * this.#copy.options.tickMs
    if (now - this.#othersAtMs < waitMs) return
    let count = 0
    for (const [key, sinceMs] of this.#waiting) {
      if (count === PER_TICK_MAX || now - sinceMs < waitMs) break
      count++
      this.#repeat(key)
    }
  }

  /** Whether a delta informs all members of the removal. One of a closed origin does not, because it counts as seen. */
  isAnnounced(key: RecordKey): boolean {
    const { tombstones, seen } = this.#copy
    const dot = tombstones.get(key)
    return (dot !== undefined && !seen.isClosed(dot.origin)) || this.#isRepeated(key)
  }

  #isRepeated(key: RecordKey): boolean {
    const repeated = this.#repeated.get(key)
    return repeated !== undefined && !this.#copy.seen.isClosed(repeated.origin)
  }

  #repeat(key: RecordKey): void {
    this.#waiting.delete(key)
    this.#copy.counters.removalsUpheld++
    this.#remember(key, this.#invalidate(key))
  }

  #remember(key: RecordKey, { origin }: Dot): void {
    this.#repeated.delete(key)
    this.#repeated.set(key, { origin, atMs: this.#copy.now() })
  }
}
