import type { MemberId } from '../../channel/membership/member.js'
import type { LocalCopy } from '../copy/local-copy.js'
import type { Peers } from '../copy/peers.js'
import { Startup } from '../messages/messages.js'
import type { Digest } from '../model/seen-set.js'

/** A member that started without some peers awaits their records for this long. */
const AWAIT_MS = 60_000
/** Members that keep responding delay the start for at most this many times `discoveryTimeoutMs`. */
const TIMEOUTS_MAX = 3
/** A little less than the shortest start. */
const NEWS_GAP_MS = 800
/** A start that takes longer than this is reported. */
const REPORT_AFTER_MS = 2_000

/** Called once if the start is delayed, and once if the member starts all the same. `awaited`: names and addresses. */
export type AwaitListener = (phase: 'waiting' | 'started', awaited: readonly string[]) => void

/**
 * Keeps a new member from taking "no response yet" for "nobody there". It delays the start for `discoveryTimeoutMs`. After that,
 * `isAwaiting` says that records may be missing.
 *
 * Members announce whether they await somebody, because a copy from such a member is not complete either. Each announces only
 * its own wait, so members that start together do not wait for each other in a circle.
 */
export class AwaitedPeers {
  readonly #copy: LocalCopy
  readonly #peers: Peers
  readonly #listener: AwaitListener
  /** The first digest of each peer that came late. Later ones name newer deltas, and the wait might never end. */
  readonly #targets = new Map<MemberId, Digest>()
  #phase: 'joining' | 'awaiting' | 'over'
  #sinceMs: number | undefined
  #untilMs = Infinity
  #isReported = false
  /** What this member itself awaited in the last tick. Undefined before the first one. */
  #own: readonly string[] | undefined
  /** How many were awaited in the last tick, and when that number last fell. */
  #count = 0
  #progressAtMs = -Infinity
  /** Whether the others may believe that this member awaits somebody. */
  #mayBeAwaited = true
  #announcedAtMs: number | undefined

  constructor(copy: LocalCopy, peers: Peers, listener: AwaitListener) {
    this.#copy = copy
    this.#peers = peers
    this.#listener = listener
    this.#phase = copy.env.group === undefined ? 'over' : 'joining'
  }

  /** Whether this member has started, and peers may have records that it has never seen. */
  get isAwaiting(): boolean {
    return this.#phase === 'awaiting'
  }

  /** The names and addresses for which `isAwaiting` or `delaysStart` is true. Unlike a poll, it dials nobody. */
  get pending(): readonly string[] {
    return this.isAwaiting || this.delaysStart ? this.#awaited() : []
  }

  /** Whether this member must not start yet. */
  get delaysStart(): boolean {
    if (this.#phase !== 'joining' || this.#isOverdue) return false
    return this.#own === undefined || this.#awaited().length > 0
  }

  /** For the other members: how much longer this member awaits a peer at most. 0: it awaits none. */
  get seconds(): number {
    if (this.#phase === 'over' || this.#own?.length === 0 || this.#hasCompleteDonor) return 0
    return Math.max(0, Math.ceil(Math.min(AWAIT_MS, this.#untilMs - this.#copy.env.monotonic()) / 1_000))
  }

  tick(): void {
    if (this.#phase === 'over') return
    this.#sinceMs ??= this.#copy.now()
    const awaited = this.#poll()
    if (awaited.length < this.#count) this.#progressAtMs = this.#copy.now()
    this.#count = awaited.length
    if (this.#phase === 'awaiting') {
      if (awaited.length === 0 || this.#copy.env.monotonic() >= this.#untilMs) this.#end()
    } else if (!this.#isReported && awaited.length > 0 && this.#waitedMs >= REPORT_AFTER_MS) {
      this.#isReported = true
      this.#listener('waiting', awaited)
    }
  }

  /**
   * Call after `tick`. True if the others should learn now that the wait of this member is over. In a large group its next
   * heartbeat comes more than a second later, and would delay the start of all.
   */
  takeNews(): boolean {
    if (this.#phase !== 'joining' || this.#hasCompleteDonor) return false
    const { seconds } = this
    const now = this.#copy.now()
    this.#announcedAtMs ??= now
    if (seconds > 0) this.#mayBeAwaited = true
    // On a busy host the wait begins again with each member that appears.
    if (seconds > 0 || !this.#mayBeAwaited || now - this.#announcedAtMs < NEWS_GAP_MS) return false
    this.#mayBeAwaited = false
    this.#announcedAtMs = now
    return true
  }

  /** Call when the member starts to serve. `lacksCopy`: it could not get the records of the members that are ready. */
  started(lacksCopy: boolean): void {
    if (this.#phase !== 'joining') return
    if (lacksCopy) this.#phase = 'awaiting'
    const awaited = this.#poll()
    if (awaited.length === 0) return this.#end()
    // The wait of a group ends with that of its first member, however many join later.
    const inheritedMs = lacksCopy ? [] : this.#peers.ready().map(peer => peer.awaitsSeconds * 1_000)
    this.#untilMs = this.#copy.env.monotonic() + Math.min(AWAIT_MS, ...inheritedMs)
    this.#phase = 'awaiting'
    this.#listener('started', awaited)
  }

  /** Call if the member becomes ready although a name fails. The wait since its start may have ended long ago. */
  awaitAgain(): void {
    const donors = this.#peers.ready().filter(({ startup }) => startup === Startup.ready)
    const forMs = Math.min(AWAIT_MS, ...donors.map(peer => peer.awaitsSeconds * 1_000))
    if (forMs === 0 || this.#phase === 'joining') return
    const wasAwaiting = this.isAwaiting
    this.#untilMs = Math.max(wasAwaiting ? this.#untilMs : 0, this.#copy.env.monotonic() + forMs)
    this.#phase = 'awaiting'
    const awaited = this.#poll()
    if (awaited.length === 0) this.#end()
    else if (!wasAwaiting) this.#listener('started', awaited)
  }

  /** The wait goes on while this process itself is slow, and while awaited members keep responding. */
  get #isOverdue(): boolean {
    const { options, env } = this.#copy
    const timeoutMs = options.discoveryTimeoutMs
    if (this.#waitedMs < timeoutMs * (env.group?.slowdown ?? 1)) return false
    return this.#waitedMs >= TIMEOUTS_MAX * timeoutMs || this.#copy.now() - this.#progressAtMs >= timeoutMs / 2
  }

  get #waitedMs(): number {
    return this.#sinceMs === undefined ? 0 : this.#copy.now() - this.#sinceMs
  }

  /** A member that joins a running group gets everything from there, whatever else is in its list of addresses. */
  get #hasCompleteDonor(): boolean {
    if (this.#phase !== 'joining') return false
    for (const peer of this.#peers.all()) if (peer.present && peer.ready && peer.awaitsSeconds === 0) return true
    return false
  }

  #poll(): string[] {
    if (this.#hasCompleteDonor) {
      this.#own = []
      return []
    }
    const own = [...(this.#copy.env.group?.pollDiscovery() ?? [])]
    for (const { id, name, heard, ready, digest, awaitsSeconds } of this.#peers.present()) {
      if (!heard || (this.isAwaiting && ready && awaitsSeconds === 0 && !this.#hasMerged(id, digest))) own.push(name)
    }
    this.#own = own
    return this.#awaited()
  }

  #awaited(): string[] {
    if (this.#hasCompleteDonor) return []
    const waiting = this.#peers.present().filter(peer => peer.awaitsSeconds > 0)
    return [...(this.#own ?? []), ...waiting.map(({ name }) => `${name} (which last reported that it is waiting too)`)]
  }

  #hasMerged(id: MemberId, digest: Digest | undefined): boolean {
    const target = this.#targets.get(id) ?? digest
    if (target === undefined) return false
    this.#targets.set(id, target)
    return this.#copy.seen.covers(target)
  }

  #end(): void {
    this.#phase = 'over'
    this.#targets.clear()
  }
}
