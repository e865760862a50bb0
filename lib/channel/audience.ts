import type { Member, MemberId } from './membership/member.js'
import type { Ring } from './membership/ring.js'

/** If more members than this want every heartbeat, one multicast costs less than a frame for each. */
const ASKERS_BY_CONNECTION_MAX = 8

interface Receivers {
  /** Over their connections. */
  readonly direct: readonly Member[]
  /** By the multicast, or over their connections where that does not work. */
  readonly others: readonly Member[]
  readonly isMulticast: boolean
  /** Whether the sender needs no more heartbeats in return than a calm member sends. */
  readonly isRing: boolean
}

/**
 * Chooses the receivers of heartbeats. Without the ring these are all members. On the ring they are a few, but a member that
 * starts or has news exchanges heartbeats with all for a while. So the layers above need not know the ring to be correct.
 */
export class Audience {
  readonly #ring: Ring
  readonly #holdMs: number
  /** Members that want every heartbeat, and until when. */
  readonly #askers = new Map<MemberId, number>()
  #allUntilMs = -Infinity
  #round = 0

  constructor(ring: Ring, holdMs: number) {
    this.#ring = ring
    this.#holdMs = holdMs
  }

  /** This member exchanges heartbeats with all for a while. Returns whether that is a change. */
  includeAll(nowMs: number): boolean {
    const wasRing = this.#isRing(nowMs)
    this.#allUntilMs = nowMs + this.#holdMs
    return wasRing
  }

  /** A live member gets every heartbeat for a while. */
  include(id: MemberId, nowMs: number): void {
    this.#askers.set(id, nowMs + this.#holdMs)
  }

  /** Whether neither this member nor another one wants every heartbeat. */
  isCalm(nowMs: number): boolean {
    return this.#ring.isQuiet && this.#isRing(nowMs) && this.#askers.size === 0
  }

  /** The receivers of the next heartbeat. */
  next(members: readonly Member[], nowMs: number): Receivers {
    const ring = this.#ring
    for (const [id, untilMs] of this.#askers) if (untilMs <= nowMs) this.#askers.delete(id)
    const isRing = this.#isRing(nowMs)
    if (!ring.isOn) return { direct: [], others: members, isMulticast: true, isRing }
    const direct = [...ring.successors, ring.inTurn(++this.#round) ?? []].flat()
    const others = members.filter(member => (!isRing || this.#askers.has(member.id)) && !direct.includes(member))
    if (!isRing || others.length > ASKERS_BY_CONNECTION_MAX) return { direct, others, isMulticast: true, isRing }
    // The multicast lets newcomers, and the parts of a split group, find each other.
    return { direct: [...direct, ...others], others: [], isMulticast: ring.multicasts(this.#round), isRing }
  }

  #isRing(nowMs: number): boolean {
    return (this.#ring.isOn || this.#ring.isQuiet) && nowMs >= this.#allUntilMs
  }
}
