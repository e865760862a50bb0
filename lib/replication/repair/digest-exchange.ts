import { hexWord } from '../../base/collections/hash64.js'
import type { MemberId } from '../../channel/membership/member.js'
import type { LocalCopy } from '../copy/local-copy.js'
import { type Peer, type Peers, rememberDigest } from '../copy/peers.js'
import type { OriginRetirement } from '../invalidation/origin-retirement.js'
import { type Known, OnDisk, type ReplicationMessage, Startup } from '../messages/messages.js'
import { debug } from '../model/debug.js'
import type { Delta } from '../model/delta.js'
import type { RecordKey } from '../model/record-key.js'
import { type Digest, digestHash } from '../model/seen-set.js'
import type { AwaitedPeers } from './awaited-peers.js'
import { digestRequest } from './digest-request.js'

/** Largest number of deltas sent in response to one `pull`. */
const PULL_DELTAS_MAX = 4_096
const FETCH_RETRY_MS = 1_000
/** Messages on their way make copies differ for a moment. A difference that lasts longer than this is reported. */
const DIVERGENCE_AFTER_MS = 1_000
/** The other seven bits of the first byte are `AwaitedPeers.seconds`. */
const READY_FLAG = 1
/** A member that is not ready adds a byte with its `Startup`. */
const ADVERT_BYTES = 21

/** Finds lost deltas: compares hashes in heartbeats, asks for the full digest if they differ, and pulls what is missing. */
export class DigestExchange {
  readonly #copy: LocalCopy
  readonly #peers: Peers
  readonly #originRetirement: OriginRetirement
  readonly #awaitedPeers: AwaitedPeers
  readonly #startTransfer: (from: MemberId) => void
  #pulling: { readonly from: MemberId; readonly untilMs: number } | undefined
  #suspected = new Map<MemberId, { readonly hash: string; readonly sinceMs: number }>()
  #hashed: { readonly digest: Digest; readonly hash: string } | undefined

  constructor(
    copy: LocalCopy,
    peers: Peers,
    originRetirement: OriginRetirement,
    awaitedPeers: AwaitedPeers,
    startTransfer: (from: MemberId) => void,
  ) {
    this.#copy = copy
    this.#peers = peers
    this.#originRetirement = originRetirement
    this.#awaitedPeers = awaitedPeers
    this.#startTransfer = startTransfer
  }

  /**
   * The seen-set as it is sent. While this member joins, it leaves out the ranges behind gaps: there are tens of
   * thousands, and no member pulls deltas from here yet.
   */
  digest(): Digest {
    return this.#copy.seen.digest(this.#copy.ready && this.#copy.options.rules.digestRanges)
  }

  hash(): string {
    const digest = this.digest()
    if (this.#hashed?.digest !== digest) this.#hashed = { digest, hash: digestHash(digest) }
    return this.#hashed.hash
  }

  /** In a large group, a digest that nobody asked for has only the hash of the members. A receiver that knows others asks. */
  digestMessage(
    listsMembers: boolean = this.#copy.env.group?.isLargeGroup !== true,
  ): Extract<ReplicationMessage, { kind: 'digest' }> {
    const awaitsSeconds = this.#awaitedPeers.seconds
    const { journal, onDisk } = this.#copy
    const { floorMs } = this.#copy.clock
    return {
      kind: 'digest',
      digest: this.digest(),
      members: listsMembers ? this.#peers.known(this.#copy.now()) : [],
      ...(!listsMembers && { membersHash: this.#peers.hash }),
      ready: this.#copy.ready,
      origin: this.#copy.origin,
      ...(awaitsSeconds > 0 && { awaitsSeconds }),
      ...(this.#copy.startup !== Startup.ready && { startup: this.#copy.startup }),
      ...(this.#copy.env.isInMemory === true && { isInMemory: true }),
      ...(this.#copy.folder && { folder: this.#copy.folder }),
      ...(journal && !this.#copy.folder && { lacksFolder: true }),
      ...(onDisk !== OnDisk.nothing && { onDisk }),
      ...(floorMs > 0 && floorMs > this.#copy.env.clusterTime() && { floorMs }),
    }
  }

  /** What a state transfer brings in addition to the records. */
  known(): Known {
    const { digest, members } = this.digestMessage(true)
    const [ended, lost] = [this.#originRetirement.ended(), this.#originRetirement.lost()]
    return { digest, members, ended, lost, open: this.#copy.seen.unwritten() }
  }

  /** The 21 bytes in each heartbeat: whether this member is ready, and hashes of its digest, records and known members. */
  advertise(): Uint8Array {
    const { startup, isBlockedByNameOnly } = this.#copy
    const tail = startup === Startup.ready ? [] : isBlockedByNameOnly ? [startup, 1] : [startup]
    const bytes = new Uint8Array(ADVERT_BYTES + tail.length)
    bytes.set(tail, ADVERT_BYTES)
    const view = new DataView(bytes.buffer)
    bytes[0] = (this.#copy.ready ? READY_FLAG : 0) | (this.#awaitedPeers.seconds << 1)
    const hash = this.hash()
    view.setUint32(1, Number.parseInt(hash.slice(0, 8), 16))
    view.setUint32(5, Number.parseInt(hash.slice(8), 16))
    const content = this.#copy.buckets.total
    view.setUint32(9, content.high)
    view.setUint32(13, content.low)
    view.setUint32(17, this.#peers.hash)
    return bytes
  }

  advertised(bytes: Uint8Array, peer: Peer): void {
    if (bytes.length < ADVERT_BYTES) return
    const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength)
    peer.ready = (bytes[0]! & READY_FLAG) !== 0
    peer.heard = true
    peer.isBlockedByNameOnly = bytes[ADVERT_BYTES + 1] === 1
    this.#compareMembers(peer, view.getUint32(17))
    const hash = hexWord(view.getUint32(1)) + hexWord(view.getUint32(5))
    const awaitsSeconds = bytes[0]! >> 1
    // If its wait has ended with new records, this member's wait must go on until the digest names them.
    if (awaitsSeconds > 0 || !peer.ready || hash === this.hash()) peer.awaitsSeconds = awaitsSeconds
    if (!peer.ready || peer.digest === undefined || hash === this.hash())
      peer.startup = bytes[ADVERT_BYTES] ?? Startup.ready
    if (hash !== this.hash()) {
      // No deltas are pulled from a joining member, and its digest is at its longest.
      if (peer.ready) this.ask(peer)
      return
    }
    if (peer.ready) rememberDigest(peer, this.digest())
    const content = this.#copy.buckets.total
    const same = view.getUint32(9) === content.high && view.getUint32(13) === content.low
    if (same) this.#suspected.delete(peer.id)
    else if (peer.ready && this.#copy.ready) this.#divergence(peer, hash)
  }

  /** If two members know different members, they exchange digests. The first time, the news may be on its way. */
  #compareMembers(peer: Peer, hash: number): void {
    const persists = peer.membersHash === hash && hash !== this.#peers.hash
    peer.membersHash = hash
    // Members that start together learn of the others by themselves.
    if (persists && (peer.ready || this.#copy.ready)) this.ask(peer)
  }

  /** Asks for the full digest, but not more often than `digestIntervalMs`. */
  ask(peer: Peer): void {
    const now = this.#copy.now()
    if (now - peer.askedAtMs < this.#copy.options.digestIntervalMs) return
    peer.askedAtMs = now
    this.#copy.env.send([peer.id], digestRequest(this.#copy, this.#peers))
  }

  /** Handles another member's full digest, and pulls the deltas that are missing here. */
  received(message: Extract<ReplicationMessage, { kind: 'digest' }>, peer: Peer): void {
    const copy = this.#copy
    // A joining member has seen more than its digest shows. So its digest does not show what it lacks.
    if (message.ready) rememberDigest(peer, message.digest)
    peer.ready = message.ready
    peer.heard = true
    peer.origin = message.origin
    peer.isInMemory = message.isInMemory === true
    peer.folder = message.folder ?? null
    peer.lacksFolder = message.lacksFolder === true
    copy.onDisk = Math.max(copy.onDisk, message.onDisk ?? OnDisk.nothing)
    peer.membersHash = message.membersHash ?? peer.membersHash
    peer.awaitsSeconds = message.awaitsSeconds ?? 0
    peer.startup = message.startup ?? Startup.ready
    const couldFollow = this.#originRetirement.met(message.digest)
    if (!copy.ready || !message.ready) return
    if (!couldFollow) {
      this.#startTransfer(peer.id)
      return
    }
    const now = copy.now()
    const missing = copy.seen.missing(message.digest)
    if (missing.length === 0) {
      if (this.#pulling?.from === peer.id) this.#pulling = undefined
      return
    }
    if (copy.incomplete) {
      this.#startTransfer(peer.id)
      return
    }
    const busy = this.#pulling !== undefined && this.#pulling.from !== peer.id && this.#pulling.untilMs > now
    if (busy) return
    this.#pulling = { from: peer.id, untilMs: now + copy.options.digestIntervalMs }
    copy.counters.pulls++
    debug('%s pulls missed deltas from %s', copy.env.name, peer.name)
    copy.env.send([peer.id], { kind: 'pull', missing })
  }

  /** Another member lacks deltas: sends those that are kept, in the order they were merged here. Returns them. */
  pulled(message: Extract<ReplicationMessage, { kind: 'pull' }>, from: MemberId): readonly Delta[] {
    const { env } = this.#copy
    const { deltas, count, complete } = this.#copy.recentDeltas(message.missing, PULL_DELTAS_MAX)
    let ended = false
    for (const delta of deltas) {
      if (this.#hasEnded(delta)) ended = true
      else env.send([from], { kind: 'delta', delta })
    }
    if (message.hint === true) return deltas
    // Other members may lack the same deltas.
    env.group?.endCalm()
    if (!complete || ended) env.send([from], { kind: 'notKept' })
    else if (count > deltas.length) env.send([from], this.digestMessage())
    return deltas
  }

  /** Whether the record of a delta was removed and its tombstone is forgotten. The delta would bring the record back. */
  #hasEnded({ kind, key }: Delta): boolean {
    const { records, tombstones, seen } = this.#copy
    const isGone = kind !== 'invalidate' && !records.has(key) && !tombstones.has(key)
    return isGone && this.#copy.provesRemoval(seen, key)
  }

  notKept(from: MemberId): void {
    this.#copy.counters.notKept++
    if (this.#copy.ready) this.#startTransfer(from)
  }

  /** Asks a member for one whole record. If too many requests are running, the digests bring it later. */
  fetch(key: RecordKey, from: MemberId): void {
    const { counters, options, env, fetches, limits } = this.#copy
    if (fetches.has(key)) return
    if (limits.fetching >= options.fetchesMax) {
      counters.fetchesRefused++
      return
    }
    fetches.set(key, this.#copy.now())
    counters.fetches++
    this.#copy.hurry()
    env.send([from], { kind: 'fetch', key })
  }

  /** Another member asks for a whole record. */
  fetched(key: RecordKey, from: MemberId): void {
    const { env, records, tombstones } = this.#copy
    const record = records.peek(key)
    const dot = tombstones.get(key)
    if (record !== undefined) env.send([from], { kind: 'record', record: record.snapshot(this.#copy.idleClock.now()) })
    else if (dot !== undefined) env.send([from], { kind: 'tombstone', key, dot })
    else if (this.#copy.ready) env.send([from], { kind: 'notKept' })
  }

  /** Call when the response to `fetch` has arrived. */
  arrived(key: RecordKey): void {
    this.#copy.fetches.delete(key)
  }

  tick(): void {
    const now = this.#copy.now()
    const { fetches } = this.#copy
    for (const [key, sinceMs] of fetches) if (now - sinceMs > FETCH_RETRY_MS) fetches.delete(key)
  }

  /** Call when the process stalled: the response to the last `pull` may never arrive. */
  stalled(): void {
    this.#pulling = undefined
  }

  memberDisappeared(id: MemberId): void {
    this.#suspected.delete(id)
    if (this.#pulling?.from === id) this.#pulling = undefined
  }

  /** The seen-sets are equal, but the records differ. This is a bug in the library, which a state transfer repairs. */
  #divergence(peer: Peer, hash: string): void {
    const now = this.#copy.now()
    const suspected = this.#suspected.get(peer.id)
    if (suspected?.hash !== hash) {
      this.#suspected.set(peer.id, { hash, sinceMs: now })
      return
    }
    if (now - suspected.sinceMs < DIVERGENCE_AFTER_MS) return
    this.#suspected.delete(peer.id)
    this.#copy.counters.divergences++
    this.#startTransfer(peer.id)
  }
}
