import type { MemberId } from '../../channel/membership/member.js'
import type { AccessStamp, Stamp } from './stamp.js'

/** A time of the hybrid clock: milliseconds of the group's clock, and a counter below 65,536. */
export type HybridTime = Pick<Stamp, 'wallMs' | 'counter'>

/** A stamp can be at most this far ahead of this member's group time, in milliseconds. */
export const MAX_AHEAD_MS = 10_000
const COUNTER_LIMIT = 65_536

/**
 * A hybrid logical clock (Kulkarni et al., 2014) that follows the group's clock. Each stamp it gives is later than all
 * that it gave or saw before. If the counter is full, the clock moves on by a millisecond.
 */
export class HybridClock {
  #wallMs = 0
  #counter = 0
  #floorMs = 0

  /** The latest time that {@link trust} was given. */
  get floorMs(): number {
    return this.#floorMs
  }

  /**
   * Accepts a time that the group's clock has shown before, as a disk proves. If the clock was set back since, stamps go on from
   * that time, so that new writes still win over stored ones.
   */
  trust(wallMs: number): void {
    if (wallMs <= this.#floorMs) return
    this.#floorMs = wallMs
    this.observe({ wallMs, counter: 0 })
  }

  /** Makes the stamp of a write. `nowMs` is the group's time. */
  stamp(nowMs: number, origin: MemberId, seq: number): Stamp {
    this.#advance(nowMs)
    return { wallMs: this.#wallMs, counter: this.#counter, origin, seq }
  }

  /** Makes the stamp of an access without a write. */
  access(nowMs: number, origin: MemberId): AccessStamp {
    this.#advance(nowMs)
    return { wallMs: this.#wallMs, counter: this.#counter, origin }
  }

  #advance(nowMs: number): void {
    const wall = Math.floor(nowMs)
    if (wall > this.#wallMs) {
      this.#wallMs = wall
      this.#counter = 0
    } else if (++this.#counter === COUNTER_LIMIT) {
      this.#wallMs++
      this.#counter = 0
    }
  }

  /** Moves the clock up to a stamp from another member. Refuse the stamp first if `isAhead` is true. */
  observe(stamp: HybridTime | AccessStamp): void {
    if (stamp.wallMs < this.#wallMs || (stamp.wallMs === this.#wallMs && stamp.counter <= this.#counter)) return
    this.#wallMs = stamp.wallMs
    this.#counter = stamp.counter
  }

  /**
   * Whether a stamp must be refused because it is too far ahead of the group's time. It is not compared with the
   * clock's last stamp, because one wrong stamp would then let the next one through.
   */
  isAhead(stamp: HybridTime | AccessStamp, nowMs: number): boolean {
    return stamp.wallMs > Math.max(nowMs, this.#floorMs) + MAX_AHEAD_MS
  }
}
