import { JITTER_MS } from '../../base/runtime/scheduler.js'
import type { MemberId } from '../../channel/membership/member.js'
import type { LocalCopy } from '../copy/local-copy.js'
import type { Peers } from '../copy/peers.js'
import type { ReplicationMessage } from '../messages/messages.js'
import type { Digest } from '../model/seen-set.js'
import { digestRequest } from './digest-request.js'

/** A member counts for this long after the request to which it responded. So a member that is cut off stops after this time. */
export const QUORUM_LEASE_MS = 4_000
const ASK_MS = 1_000
/** While there is no quorum. */
const ASK_AGAIN_MS = 250

/** How many members a copy must be up to date with. */
export interface QuorumRule {
  readonly size: number
  /** Whether a member counts. It is asked for this member, too. */
  counts(id: MemberId): boolean
  /** Called when the quorum is met after a time without it, and before anybody is told so. */
  regained(): void
}

/** A digest that a member made after `askedAtMs`. */
interface Response {
  readonly from: MemberId
  readonly digest: Digest
  readonly askedAtMs: number
}

/**
 * Knows whether this copy is up to date with enough members: it has all deltas that they had a moment ago.
 *
 * It asks for their digests, because a heartbeat does not tell how old it is, and does not prove that the link works both ways.
 * The lease counts from the request, so a late response cannot extend it.
 *
 * A member that restarts without a disk has forgotten what it confirmed. So it must not give a quorum to a member that has missed
 * changes; see {@link distrusts}.
 */
export class Quorum {
  /** Undefined: no quorum is needed. Set it before the first tick. */
  rule: QuorumRule | undefined
  readonly #copy: LocalCopy
  readonly #peers: Peers
  readonly #nextRound: () => number
  /** The rounds from this number on began at this time or later. The oldest is first. */
  #rounds: { readonly round: number; readonly atMs: number }[] = []
  /** Responses that name deltas which are not here yet. */
  #uncovered: Response[] = []
  /** For each member, the time at which it had nothing that this copy lacks. */
  readonly #coveredAtMs = new Map<MemberId, number>()
  /**
   * The other members that counted when this one was last up to date. Only they can have confirmed changes since. With each is
   * the time at which another member last had a connection to it.
   */
  readonly #group = new Map<MemberId, number>()
  /** The members whose last response said that they distrust this one. */
  readonly #distrusting = new Set<MemberId>()
  #untilMs = -Infinity

  /** @param nextRound - gives a number that no other request for digests has */
  constructor(copy: LocalCopy, peers: Peers, nextRound: () => number) {
    this.#copy = copy
    this.#peers = peers
    this.#nextRound = nextRound
  }

  get isMet(): boolean {
    if (this.rule === undefined) return true
    const now = this.#copy.env.monotonic()
    if (now >= this.#untilMs) this.#judge(this.rule, now)
    return now < this.#untilMs
  }

  /** False if the lease must be renewed soon. */
  get isSafe(): boolean {
    return this.rule === undefined || this.#untilMs - this.#copy.env.monotonic() > QUORUM_LEASE_MS / 2
  }

  /**
   * Whether a member without a disk has started since this one was last up to date, while the others may have gone on without this
   * one. The two then need one more member for a quorum. That many include one that has kept each confirmed change.
   */
  distrusts(id: MemberId): boolean {
    if (this.#group.size < (this.rule?.size ?? Infinity) || this.#group.has(id)) return false
    const mayRun = (other: MemberId): boolean => this.#peers.get(other)?.gone === false
    return this.#peers.get(id)?.isInMemory === true && [...this.#group.keys()].some(mayRun)
  }

  /** Call after a pause of the process, which the monotonic clock may have left out. `round`: the first one after it. */
  stalled(round: number, nowMs: number): void {
    this.#rounds = [{ round, atMs: nowMs }]
    this.#uncovered = []
    this.#coveredAtMs.clear()
    this.#untilMs = -Infinity
  }

  responded(
    from: MemberId,
    { digest, members, ready, round = 0, distrusts }: Extract<ReplicationMessage, { kind: 'digest' }>,
  ): void {
    const asked = this.#rounds.findLast(one => one.round <= round)
    if (this.rule === undefined || asked === undefined || !ready) return
    if (distrusts) this.#distrusting.add(from)
    else this.#distrusting.delete(from)
    for (const { id, awayMs } of members) if (awayMs === 0 && this.#group.has(id)) this.#group.set(id, asked.atMs)
    this.#uncovered.push({ from, digest, askedAtMs: asked.atMs })
  }

  tick(): void {
    const { rule } = this
    if (rule === undefined) return
    const { env } = this.#copy
    const now = env.monotonic()
    this.#judge(rule, now)
    if (now < this.#untilMs) this.#noteGroup(rule, now)
    for (const id of this.#distrusting) if (this.#peers.get(id)?.present !== true) this.#distrusting.delete(id)
    const { isSafe } = this
    if (now - (this.#rounds.at(-1)?.atMs ?? -Infinity) < (isSafe ? ASK_MS - JITTER_MS : ASK_AGAIN_MS)) return
    const round = this.#nextRound()
    this.#rounds = [...this.#rounds.filter(({ atMs }) => now - atMs < QUORUM_LEASE_MS), { round, atMs: now }]
    // As long as the same members respond, the others need not be asked.
    const to = isSafe ? this.#latest(rule).map(([id]) => id) : this.#peers.ready().map(({ id }) => id)
    if (to.length > 0) env.send(to, digestRequest(this.#copy, this.#peers, round))
  }

  #judge(rule: QuorumRule, now: number): void {
    const { seen, ready } = this.#copy
    this.#uncovered = this.#uncovered.filter(({ from, digest, askedAtMs }) => {
      if (!seen.covers(digest)) return now - askedAtMs < QUORUM_LEASE_MS
      this.#coveredAtMs.set(from, Math.max(askedAtMs, this.#coveredAtMs.get(from) ?? -Infinity))
      return false
    })
    for (const [id, atMs] of this.#coveredAtMs) if (now - atMs >= QUORUM_LEASE_MS) this.#coveredAtMs.delete(id)
    const latest = this.#latest(rule)
    const isEnough = ready && latest.length >= this.#needed(rule)
    const wasMet = now < this.#untilMs
    this.#untilMs = isEnough ? (latest.at(-1)?.[1] ?? now) + QUORUM_LEASE_MS : -Infinity
    if (!wasMet && now < this.#untilMs) rule.regained()
  }

  /** The members with the newest responses, as many as are needed. Fewer if there are too few. */
  #latest(rule: QuorumRule): [MemberId, number][] {
    const needed = this.#needed(rule)
    const counted = [...this.#coveredAtMs].filter(([id]) => rule.counts(id)).sort(([, a], [, b]) => b - a)
    const trusted = counted.filter(([id]) => !this.#distrusting.has(id) && !this.distrusts(id))
    return trusted.length < needed && counted.length > needed ? counted.slice(0, needed + 1) : trusted.slice(0, needed)
  }

  #noteGroup(rule: QuorumRule, now: number): void {
    const group = this.#group
    // A member that owns nothing gets its sessions from members that have a quorum.
    if (!rule.counts(this.#copy.env.id)) return
    const upToDateAtMs = this.#untilMs - QUORUM_LEASE_MS
    const isEarlier = (copyMs: number): boolean => this.#copy.now() - copyMs > now - upToDateAtMs
    for (const [id, connectedAtMs] of group) {
      const { present = false, awaySinceMs = -Infinity } = this.#peers.get(id) ?? {}
      if (!present && isEarlier(awaySinceMs) && connectedAtMs < upToDateAtMs) group.delete(id)
    }
    for (const { id, present, ready, presentSinceMs } of this.#peers.all())
      if (present && ready && !group.has(id) && isEarlier(presentSinceMs) && rule.counts(id)) group.set(id, -Infinity)
  }

  #needed(rule: QuorumRule): number {
    return rule.size - (rule.counts(this.#copy.env.id) ? 1 : 0)
  }
}
