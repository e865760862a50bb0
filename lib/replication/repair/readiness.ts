import type { MemberId } from '../../channel/membership/member.js'
import type { DiscoveryFailure } from '../../channel/topic.js'
import type { LocalCopy } from '../copy/local-copy.js'
import type { Peer, Peers } from '../copy/peers.js'
import { Startup } from '../messages/messages.js'
import type { Digest } from '../model/seen-set.js'

/** Why a new member may lack sessions. */
export interface Obstacle {
  readonly reason:
    | Exclude<DiscoveryFailure['reason'], 'refused'>
    | 'state transfer'
    | 'peer not ready'
    | 'discovering'
    | 'no session server'
  /** Names or addresses. */
  readonly peers: readonly string[]
}

/** What a backend knows that stores the sessions in the members. */
export interface ReadinessRule {
  ownsSessions(id: MemberId): boolean
  /** Whether partitions have no owner, or those of this member still lack what live owners have. */
  partitionsLack(): 'no session server' | 'state transfer' | undefined
}

interface ReadinessListener {
  /** Called once. */
  ready(): void
  /** The members with these names are gone, and no other one had their records. */
  lost(donors: readonly string[]): void
}

interface ReadinessDeps {
  readonly copy: LocalCopy
  readonly peers: Peers
  /** See `Joining.isStuck`. */
  isStuck(): boolean
  /** Sends a digest to all members. */
  announce(): void
}

/**
 * Decides when a new member is ready, which means that the process it replaces may stop. A start ends in bounded time, but the
 * member stays unready for as long as it has evidence of sessions that it cannot get. Once it is ready, it stays so.
 */
export class Readiness {
  /** Undefined before the member has started, and when it is ready. */
  obstacle: Obstacle | undefined
  /** Whether the obstacle shows that an unknown record may exist. Partitions know that for themselves. */
  isInDoubt = false
  readonly #deps: ReadinessDeps
  /** The first digest of each peer in its present state. Later ones name newer deltas, and the wait might never end. */
  readonly #targets = new Map<Peer, { readonly digest: Digest; readonly startup: number }>()
  #rule: ReadinessRule | undefined
  #listener: ReadinessListener | undefined
  #hasStarted = false
  #hasNews = false
  #sinceMs: number | undefined
  #evidenceAtMs = -Infinity

  constructor(deps: ReadinessDeps) {
    this.#deps = deps
  }

  /** Call before the first tick. Without a rule, the member is ready as soon as it has started. */
  begin(rule: ReadinessRule | undefined, listener: ReadinessListener): void {
    this.#rule = rule
    this.#listener = listener
    this.#deps.copy.startup = Startup.waiting
  }

  /** Call when the member starts to serve. */
  started(): void {
    this.#hasStarted = true
    this.#judge()
  }

  /** Whether another member has said that it is ready. */
  isReady(id: MemberId): boolean {
    const peer = this.#deps.peers.get(id)
    return peer?.ready === true && peer.startup === Startup.ready
  }

  /** Call for each digest, because its sender may die before the next tick. */
  heard(id: MemberId): void {
    const peer = this.#deps.peers.get(id)
    if (peer !== undefined && this.#deps.copy.startup !== Startup.ready) this.#targetOf(peer)
  }

  tick(): void {
    // Not at once: a predecessor that hears this leaves, and the application may be about to open its maps.
    if (this.#hasNews) this.#deps.announce()
    this.#hasNews = false
    if (this.#deps.copy.startup !== Startup.ready) this.#judge()
  }

  #judge(): void {
    const { copy } = this.#deps
    const found = this.#rule && this.#find(this.#rule)
    // Only its own evidence, or members would block each other in a circle. Until it has started, a transfer is normal.
    const isOwn = found?.reason === 'state transfer' ? this.#hasStarted : found?.reason !== 'peer not ready'
    const isEvidence = found !== undefined && found.reason !== 'discovering'
    if (isEvidence && isOwn) this.#evidenceAtMs = copy.now()
    copy.startup = isEvidence && isOwn ? Startup.blocked : Startup.waiting
    if (!this.#hasStarted) return
    this.isInDoubt = isEvidence
    const reason = this.#rule?.partitionsLack()
    this.obstacle = found ?? (reason && { reason, peers: [] })
    if (!isEvidence) this.#reportLosses()
    if (this.obstacle !== undefined) return
    copy.startup = Startup.ready
    this.#targets.clear()
    this.#hasNews = copy.env.heartbeats?.isOnRing !== true
    this.#listener?.ready()
  }

  #find(rule: ReadinessRule): Obstacle | undefined {
    const { copy, peers, isStuck } = this.#deps
    const nowMs = copy.now()
    this.#sinceMs ??= nowMs
    const donors = peers.ready().filter(({ id }) => this.isReady(id) && rule.ownsSessions(id))
    if (!isStuck() && donors.some(peer => this.#hasMerged(peer))) return undefined
    const unmerged = donors.length > 0 ? donors : peers.ready().filter(peer => !this.#hasMerged(peer))
    if (donors.length > 0) this.#evidenceAtMs = nowMs
    if (unmerged.length > 0) return { reason: 'state transfer', peers: namesOf(unmerged) }

    const failures = copy.env.heartbeats?.pollFailures?.() ?? []
    const peersWith = (reason: string): string[] => failures.flatMap(one => (one.reason === reason ? one.peer : []))
    for (const { reason } of failures) if (reason !== 'refused') return { reason, peers: peersWith(reason) }
    const blocked = peers.present().filter(({ startup }) => startup === Startup.blocked)
    if (blocked.length > 0) return { reason: 'peer not ready', peers: namesOf(blocked) }

    const isWithin = (sinceMs: number): boolean => nowMs - sinceMs < copy.options.discoveryTimeoutMs
    const awaited = isWithin(this.#sinceMs) ? peersWith('refused') : []
    // When evidence ends, as after a repair of the DNS, the dials that follow get their time too.
    if (isWithin(Math.max(this.#sinceMs, this.#evidenceAtMs)))
      awaited.push(...(copy.env.pollDiscovery?.() ?? []), ...namesOf(peers.present().filter(({ heard }) => !heard)))
    return awaited.length > 0 ? { reason: 'discovering', peers: [...new Set(awaited)] } : undefined
  }

  #targetOf(peer: Peer): Digest | undefined {
    const { digest, startup } = peer
    if (digest !== undefined && this.#targets.get(peer)?.startup !== startup)
      this.#targets.set(peer, { digest, startup })
    return this.#targets.get(peer)?.digest
  }

  #hasMerged(peer: Peer): boolean {
    const target = this.#targetOf(peer)
    return target !== undefined && this.#deps.copy.seen.covers(target)
  }

  /** A peer that may only be cut off counts when the wait for it is over. */
  #reportLosses(): void {
    const gone = [...this.#targets.keys()].filter(peer => !peer.present && (peer.gone || this.obstacle === undefined))
    const lost = gone.filter(peer => peer.isInMemory && !this.#hasMerged(peer))
    for (const peer of gone) this.#targets.delete(peer)
    if (lost.length > 0 && this.#deps.copy.counters.startedAlone > 0) this.#listener?.lost(namesOf(lost))
  }
}

function namesOf(peers: readonly Peer[]): string[] {
  return peers.map(({ name }) => name)
}
