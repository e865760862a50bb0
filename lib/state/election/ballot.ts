import type { MemberId } from '../../channel/membership/member.js'

/** How long a vote binds the member that gave it. */
export const VOTE_MS = 5_000

/** One member's vote for a leader. A smaller id is an older member. */
export class Ballot {
  readonly openedAtMs: number
  readonly #binds: boolean
  /** When each candidate last asked. */
  readonly #candidates = new Map<MemberId, number>()
  /** `sentAtMs` is by the clock of the candidate. */
  #given: { readonly to: MemberId; readonly sentAtMs: number; readonly untilMs: number } | undefined

  /** `binds`: false without a quorum. */
  constructor(binds: boolean, nowMs: number) {
    this.#binds = binds
    this.openedAtMs = nowMs
  }

  /** A new process does not know the vote of the one that it replaces, so it waits until that has run out. */
  isNew(nowMs: number): boolean {
    return this.#binds && nowMs < this.openedAtMs + VOTE_MS
  }

  knowsOlder(id: MemberId, nowMs: number): boolean {
    for (const [other, askedAtMs] of this.#candidates) if (nowMs >= askedAtMs + VOTE_MS) this.#candidates.delete(other)
    return this.#candidates.keys().some(other => other < id)
  }

  /** Returns whether the candidate gets the vote. */
  vote(to: MemberId, sentAtMs: number, nowMs: number): boolean {
    const given = this.#given
    this.#candidates.set(to, nowMs)
    if (this.isNew(nowMs) || this.knowsOlder(to, nowMs)) return false
    if (this.#binds && given !== undefined && given.to !== to && nowMs < given.untilMs) return false
    this.#given = {
      to,
      sentAtMs: given?.to === to ? Math.max(given.sentAtMs, sentAtMs) : sentAtMs,
      untilMs: nowMs + VOTE_MS,
    }
    return true
  }

  /** The candidate counts none of the votes that it requested before this time. Returns whether it was one. */
  resigned(id: MemberId, sentAtMs: number): boolean {
    if (this.#given?.to === id && this.#given.sentAtMs < sentAtMs) this.#given = undefined
    return this.gone(id)
  }

  /** Its vote stays, because it may only be cut off. Returns whether it was a candidate. */
  gone(id: MemberId): boolean {
    return this.#candidates.delete(id)
  }
}
