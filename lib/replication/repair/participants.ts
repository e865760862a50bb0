import type { MemberId } from '../../channel/membership/member.js'
import type { LocalCopy } from '../copy/local-copy.js'
import type { Peer, Peers } from '../copy/peers.js'
import { digestRequest } from './digest-request.js'

/** A member that has said nothing about the scope for this long is asked whether it still has it. */
const ASK_AFTER_MS = 2_000

/** Finds the members that have not opened an optional scope, or have closed it. Nothing waits for them, and they get no writes. */
export class Participants {
  readonly #copy: LocalCopy
  readonly #peers: Peers
  readonly #lacking: Set<MemberId>
  readonly #askAtMs = new WeakMap<Peer, number>()
  /** The number of each member's last heartbeat when it last spoke of the scope. */
  readonly #heartbeats = new WeakMap<Peer, number | undefined>()
  /** The members that were asked, and have said nothing since. A refusal of any other one is outdated. */
  readonly #asked = new WeakSet<Peer>()

  /** `lacking` is kept equal to the present members without the scope. */
  constructor(copy: LocalCopy, peers: Peers, lacking: Set<MemberId>) {
    this.#copy = copy
    this.#peers = peers
    this.#lacking = lacking
  }

  /** Call for each digest or advertisement of a member. */
  heard(id: MemberId): void {
    const peer = this.#peers.get(id)
    if (peer === undefined) return
    peer.lacksScope = false
    this.#lacking.delete(id)
    this.#asked.delete(peer)
    this.#askAtMs.set(peer, this.#copy.now() + ASK_AFTER_MS)
    this.#heartbeats.set(peer, this.#copy.env.heartbeats?.lastHeartbeat?.(id))
  }

  ask(peer: Peer): void {
    this.heard(peer.id)
    this.#asked.add(peer)
    this.#copy.env.send([peer.id], digestRequest(this.#copy, this.#peers), { ack: 'applied' }, ({ faulty }) => {
      if (faulty[0]?.reason !== 'rejected' || !peer.present || !this.#asked.has(peer)) return
      peer.lacksScope = true
      peer.heard = peer.ready = false
      peer.digest = peer.seen = undefined
      this.#lacking.add(peer.id)
    })
  }

  memberDisappeared(id: MemberId): void {
    this.#lacking.delete(id)
  }

  tick(): void {
    const now = this.#copy.now()
    for (const peer of this.#peers.all()) {
      if (peer.present && !peer.lacksScope && now >= (this.#askAtMs.get(peer) ?? 0) && this.#shouldHaveSpoken(peer))
        this.ask(peer)
    }
  }

  /** On the ring, the silence of a member means nothing until one of its heartbeats comes. */
  #shouldHaveSpoken(peer: Peer): boolean {
    const { heartbeats } = this.#copy.env
    if (heartbeats?.isOnRing !== true || this.#asked.has(peer)) return true
    return heartbeats.lastHeartbeat?.(peer.id) !== this.#heartbeats.get(peer)
  }
}
