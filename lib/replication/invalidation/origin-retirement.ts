import {
  firstIdAt,
  MEMBER_ID_RANDOM_BYTES,
  type MemberId,
  memberId,
  startedAtMs,
} from '../../channel/membership/member.js'
import type { LocalCopy } from '../copy/local-copy.js'
import type { Peers } from '../copy/peers.js'
import type { EndedIncarnation, Known } from '../messages/messages.js'
import { type Digest, sameEntry } from '../model/seen-set.js'

/** The end of an id can tell in which partition it writes. So a new origin has the same end. */
const MARK_DIGITS = 4

/** How many times origins are checked within `retireOriginAfterMs`, and the longest time between two checks. */
const POLLS = 16
const POLL_MAX_MS = 60_000
/** If there are too many origins and the members do not agree just now, the next check comes after this. */
const RETRY_MS = 1_000
/** The last deltas of a process have reached all members that were present for this long after its end. */
const SPREAD_MS = 30_000

/**
 * Keeps the seen-set small. Each start of a process is a new origin, so the origins of ended processes are closed: from
 * then on all their deltas count as seen, and their records that are not here count as removed.
 *
 * An origin is closed `retireOriginAfterMs` after its process has ended, if none of its records is held. All known members must
 * be present then. A process that only disappeared may still run elsewhere, so time alone never closes its origin.
 *
 * Of the origins that are out of use, only the last `originsMax` wait. Earlier ones are closed even while a member is absent, if
 * they were out of use before it disappeared. Otherwise one dead host an hour would keep all origins for ever.
 *
 * One member closes an origin, and the others follow. They must have seen the same deltas of it, so none of them loses anything.
 */
export class OriginRetirement {
  readonly #copy: LocalCopy
  readonly #peers: Peers
  readonly #renewed: () => void
  /** Origins of processes that have ended, and since when (`LocalCopy.now`). */
  readonly #ended = new Map<MemberId, number>()
  /** The same for origins that are out of use, although their process is not known to have ended. */
  readonly #lost = new Map<MemberId, number>()
  #nextMs = 0

  /** @param renewed - called when this member writes under a new origin, which the other members must know */
  constructor(copy: LocalCopy, peers: Peers, renewed: () => void) {
    this.#copy = copy
    this.#peers = peers
    this.#renewed = renewed
  }

  /** The origins of ended processes. A new member needs the list, because it was not there when they ended. */
  ended(): EndedIncarnation[] {
    return agesOf(this.#ended, this.#copy.now())
  }

  /** The same for the other origins that are out of use. */
  lost(): EndedIncarnation[] {
    return agesOf(this.#lost, this.#copy.now())
  }

  /** Adds the ended processes that another member knows. If it has closed this member's origin, takes a new one. */
  inherit({ digest, ended = [], lost = [], open = [] }: Omit<Known, 'members'>): void {
    if (!isAhead(this.#copy, digest)) this.#renew(digest)
    for (const origin of open) this.#copy.seen.open(origin)
    const now = this.#copy.now()
    for (const { origin, ageMs } of ended) {
      const isUs = origin === this.#copy.env.id || origin === this.#copy.origin
      if (!isUs && this.#peers.get(origin)?.present !== true) this.#end(origin, now - ageMs)
    }
    for (const { origin, ageMs } of lost) keepEarliest(this.#lost, origin, now - ageMs)
  }

  /** Call when writers have ended that were no members of this scope. Nobody else notices their end. */
  writersEnded(isEnded: (origin: MemberId) => boolean): void {
    const now = this.#copy.now()
    for (const origin of this.#copy.seen.origins()) {
      if (this.#peers.get(origin) === undefined && isEnded(origin)) this.#end(origin, now)
    }
  }

  tick(): void {
    const { env, options, ready, incomplete } = this.#copy
    const now = this.#copy.now()
    if (now < this.#nextMs) return
    this.#nextMs = now + Math.min(options.retireOriginAfterMs / POLLS, POLL_MAX_MS)
    this.#notice(now)
    if (ready && !incomplete && env.isClient !== true) this.#close(now)
  }

  /**
   * Closes the same origins as another member's digest. Returns false if this member knows deltas of one of them: then
   * only a state transfer can tell which records differ.
   */
  met(digest: Digest): boolean {
    const { seen, options, ready } = this.#copy
    if (!options.rules.closeAsOthers || digest.closedBeforeMs === undefined || isAhead(this.#copy, digest)) return true
    // A new member closes the same origins as its donor, at the end of its state transfer.
    if (!ready) return true
    if (digest.closedBeforeMs > seen.closedBeforeMs) return false
    if (seen.closedBy(digest).some(origin => !sameEntry(seen.entry(origin), undefined))) return false
    seen.closeAs(digest)
    return true
  }

  /** Writes under a closed origin would be ignored, because they count as seen. */
  #renew(digest: Digest): void {
    const copy = this.#copy
    const { closedBeforeMs = 0 } = digest
    if (!copy.options.rules.renewOrigin || copy.origin >= firstIdAt(closedBeforeMs)) return
    if (digest.some(({ origin }) => origin === copy.origin)) return
    const words = Uint32Array.from({ length: 3 }, () => copy.env.random.uint32())
    const startMs = Math.max(copy.env.clusterTime(), closedBeforeMs, copy.seen.closedBeforeMs)
    const origin = memberId(startMs, new Uint8Array(words.buffer, 0, MEMBER_ID_RANDOM_BYTES))
    copy.origin = origin.slice(0, -MARK_DIGITS) + copy.env.id.slice(-MARK_DIGITS)
    copy.issued = 0
    copy.counters.originsRenewed++
    this.#renewed()
  }

  /** They are no peers, but may write at any time. */
  get #clients(): MemberId[] {
    return this.#copy.env.clients?.map(({ id }) => id) ?? []
  }

  #end(origin: MemberId, sinceMs: number): void {
    keepEarliest(this.#ended, origin, sinceMs)
  }

  /** Notes which processes have ended. All others get an entry, or closing an older origin would close theirs, too. */
  #notice(now: number): void {
    const { seen, ready } = this.#copy
    for (const origin of [this.#copy.origin, ...this.#clients]) seen.open(origin)
    for (const { id, gone, present, origin } of this.#peers.all()) {
      for (const each of origin === undefined ? [id] : [id, origin]) {
        if (present) this.#ended.delete(each)
        else if (gone) this.#end(each, now)
        if (!gone) seen.open(each)
      }
    }
    if (!ready) return
    for (const origin of this.#ended.keys()) if (seen.entry(origin) === undefined) this.#ended.delete(origin)
    const lost = new Set(this.#outOfUse())
    for (const origin of this.#lost.keys()) if (!lost.has(origin)) this.#lost.delete(origin)
    for (const origin of lost) keepEarliest(this.#lost, origin, now)
  }

  /** The origins that are not known to have ended, and under which no known process writes. */
  #outOfUse(): MemberId[] {
    const { env, seen, origin: own } = this.#copy
    const inUse = new Set([env.id, own, ...this.#clients])
    for (const { id, gone, origin = id } of this.#peers.all()) if (!gone) inUse.add(id).add(origin)
    const others = [...seen.origins()].filter(origin => !inUse.has(origin) && !this.#ended.has(origin)).sort()
    // A writer that is no member takes a new origin now and then, and uses only the last one.
    const last = new Map(others.map(origin => [env.runningWriter?.(origin), origin]))
    last.delete(undefined)
    const written = new Set(last.values())
    return others.filter(origin => !written.has(origin))
  }

  #close(now: number): void {
    const { seen, counters, options } = this.#copy
    const { absentSinceMs } = this.#peers
    const { retireOriginAfterMs: afterMs } = options
    const lastFirst = [...this.#ended, ...this.#lost].sort(([a, aMs], [b, bMs]) => bMs - aMs || (a < b ? 1 : -1))
    const early = lastFirst
      .slice(options.originsMax)
      .filter(([origin, sinceMs]) => sinceMs < absentSinceMs - SPREAD_MS && this.#isOver(origin, 0))
    const due = [...this.#ended].filter(
      ([origin, sinceMs]) => absentSinceMs === Infinity && now - sinceMs >= afterMs && this.#isOver(origin, afterMs),
    )
    const closing = [...new Map([...due, ...early]).keys()].filter(origin => this.#isSameOnAll(origin))
    if (closing.length === 0 || !this.#mayClose()) {
      if (early.length > 0) this.#nextMs = Math.min(this.#nextMs, now + RETRY_MS)
      return
    }
    seen.close(closing)
    counters.originsClosed += closing.length
    counters.originsOverflowed += closing.length - due.filter(([origin]) => seen.isClosed(origin)).length
    for (const origin of closing) if (!this.#ended.delete(origin)) this.#lost.delete(origin)
  }

  /** Whether a process started long enough ago on the group's clock, and none of its records is held. */
  #isOver(origin: MemberId, ageMs: number): boolean {
    if (startedAtMs(origin) >= this.#copy.env.clusterTime() - ageMs) return false
    return !this.#copy.options.rules.closeUnheldOnly || !this.#copy.holdsOf(origin)
  }

  #isSameOnAll(origin: MemberId): boolean {
    const entry = this.#copy.seen.entry(origin)
    return this.#peers.present().every(peer => sameEntry(entry, peer.seen?.entry(origin)))
  }

  /** Whether all present members agree, know about closed origins, and write under an open one. */
  #mayClose(): boolean {
    const { seen, env, options } = this.#copy
    const silent = this.#peers.present().filter(({ origin }) => origin === undefined || seen.isClosed(origin))
    if (silent.length === 0) return this.#peers.presentAgree(seen, options.rules)
    // Its digest may have been lost, or may have arrived before it was a member here.
    const to = silent.map(peer => peer.id)
    env.send(to, { kind: 'askDigest' })
    return false
  }
}

function keepEarliest(times: Map<MemberId, number>, origin: MemberId, sinceMs: number): void {
  times.set(origin, Math.min(times.get(origin) ?? sinceMs, sinceMs))
}

function agesOf(times: ReadonlyMap<MemberId, number>, now: number): EndedIncarnation[] {
  return Array.from(times, ([origin, sinceMs]) => ({ origin, ageMs: Math.max(0, Math.floor(now - sinceMs)) }))
}

/** Whether a digest closes origins of the future. No correct member sends such a digest. */
export function isAhead({ env, clock }: LocalCopy, { closedBeforeMs = 0 }: Digest): boolean {
  return clock.isAhead({ wallMs: closedBeforeMs, counter: 0 }, env.clusterTime())
}
