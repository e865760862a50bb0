import { LRUCache } from 'lru-cache'
import { upTo } from '../../../base/collections/up-to.js'
import { pollUntil, stepOf } from '../../../base/runtime/time-limit.js'
import { addressText } from '../../../channel/membership/address-text.js'
import type { LaneDeps } from './lane.js'
import type { TribesMember } from './member-package.js'
import { PauseWatch } from './pause-watch.js'
import { Peer } from './peer.js'
import { PING } from './rpc.js'

const PEERS_MAX = 256
/** Messages wait this long for a silent member, because nothing in Tribes repairs a loss. */
const GIVE_UP_MS = 60_000
const QUEUED_BYTES_MAX = 64 * 2 ** 20

/** What {@link Peers} needs. */
export interface PeersDeps extends Pick<LaneDeps, 'runtime' | 'frame' | 'dropsOld'> {
  readonly dropTime: number
  heard?(peer: Peer): void
  /** A member is here that has been running while it was not known. */
  returned(peer: Peer): void
}

/** The other members, by address. One is removed if it says goodbye, if its port is closed, or after a long silence. */
export class Peers {
  /** Why a message has last arrived only in part. Its sender is not known. */
  lastLoss: string | undefined
  readonly pauses: PauseWatch
  readonly #deps: PeersDeps
  readonly #all = new Map<string, Peer>()
  /** When members were removed, unless they said goodbye. */
  readonly #lostAtMs = new LRUCache<string, number | 'left'>(upTo(PEERS_MAX))
  /** From then on, a member that is older has sessions that this one has not asked for. */
  #joinedAtMs = Infinity
  /** The last pause of this process, without the part that counts as the silence of others. */
  #pause = { ms: 0, endMs: 0 }

  constructor(deps: PeersDeps) {
    const countedMs = stepOf(deps.dropTime)
    this.#deps = deps
    this.pauses = new PauseWatch(deps.runtime.clock)
    this.pauses.on(countedMs, (pauseMs, endMs) => (this.#pause = { ms: pauseMs - countedMs, endMs }))
  }

  get all(): Peer[] {
    return [...this.#all.values()]
  }

  get oldestFirst(): Peer[] {
    return this.all.sort((a, b) => b.aliveMs - a.aliveMs)
  }

  at(address: string): Peer | undefined {
    return this.#all.get(address)
  }

  isSilent(peer: Peer): boolean {
    return peer.silentMs > this.#deps.dropTime
  }

  /** A write does not wait for a silent member, unless only a pause of this process makes it seem silent. */
  isAwaited({ silentMs }: Peer): boolean {
    const isPauseWithin = this.pauses.check() - silentMs < this.#pause.endMs
    return silentMs - (isPauseWithin ? this.#pause.ms : 0) <= this.#deps.dropTime
  }

  joined(): void {
    this.#joinedAtMs = this.#deps.runtime.clock.monotonic()
  }

  /** Notes a heartbeat or a message. */
  heard(member: TribesMember): Peer | undefined {
    const known = this.#all.get(addressText(member))
    const isSame = known?.member.uniqueId === member.uniqueId
    if (known !== undefined && isSame === member.isLeaving) this.remove(known, 'left')
    if (member.isLeaving) return undefined
    if (isSame) known.heard(member)
    const peer = isSame ? known : this.#add(member)
    if (peer !== undefined) this.#deps.heard?.(peer)
    return peer
  }

  tick(): void {
    for (const peer of this.all) {
      // This counts real time, because the other member gives up after the same time.
      if (peer.silentMs > GIVE_UP_MS + this.#deps.dropTime || peer.queuedBytes > QUEUED_BYTES_MAX) this.remove(peer)
      // The attempt tells whether its process has ended.
      else if (this.isSilent(peer)) this.ping(peer)
      peer.tick()
    }
  }

  ping(peer: Peer): void {
    const lane = peer.lane('control')
    if (lane.queuedBytes === 0) lane.send(PING)
  }

  /** Waits until each member has responded or counts as silent. A stalled one neither knows us, nor has the latest changes. */
  async pingAll(): Promise<void> {
    for (const peer of this.all) this.ping(peer)
    const haveResponded = (): boolean => this.all.every(peer => peer.lane('control').queuedBytes === 0)
    await pollUntil(this.#deps.runtime.clock, haveResponded, this.#deps.dropTime)
  }

  remove(peer: Peer, how?: 'left'): void {
    if (peer.isGone) return
    this.#all.delete(peer.address)
    this.#lostAtMs.set(peer.address, how ?? this.#deps.runtime.clock.monotonic())
    peer.close()
  }

  #add(member: TribesMember): Peer | undefined {
    const { runtime, frame, dropTime, returned } = this.#deps
    if (this.#all.size >= PEERS_MAX) return undefined
    const peer: Peer = new Peer(member, {
      runtime,
      frame,
      dropsOld: this.#deps.dropsOld,
      failed: end => end === 'refused' && this.remove(peer),
    })
    this.#all.set(peer.address, peer)
    const nowMs = runtime.clock.monotonic()
    const unknownSinceMs = this.#lostAtMs.get(peer.address) ?? this.#joinedAtMs
    if (unknownSinceMs === 'left') return peer
    // A static member can give the date in place of its age.
    const hasAge = member.aliveMs < runtime.clock.wall() / 2
    const wasRunning = hasAge && member.aliveMs > Math.min(nowMs - unknownSinceMs + dropTime, GIVE_UP_MS)
    // A late heartbeat can follow the end of a process. So the member must prove that it is still there.
    if (wasRunning && nowMs >= this.#joinedAtMs) peer.lane('control').send(PING, isThere => isThere && returned(peer))
    return peer
  }
}
