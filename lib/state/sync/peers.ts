import type { Clock } from '../../base/runtime/runtime.js'
import type { Member, MemberId } from '../../channel/membership/member.js'
import { type CopyState, encodeTableMessage } from '../table/messages.js'
import type { VersionVector } from '../table/version-vector.js'
import type { Link } from './link.js'

/** A little less than the time between two ticks of a sleeping member. */
const ASK_NEIGHBOUR_MS = 400

/** A member or client that has the table open. A new object stands for each time that it opens the table or returns. */
export interface Peer {
  readonly member: Member
  /** What it said last. */
  state: CopyState
  /** Its first response in the latest round that it has answered. */
  response?: { readonly round: number; readonly state: CopyState }
}

interface PeersDeps {
  readonly clock: Clock
  readonly link: Link
  /** The state of this copy. All writes in it must have been sent. */
  state(): CopyState
  /** A member has turned out to have no such table. */
  refused(member: Member): void
  /** `hasFinished`: it has responded to all that it has received. */
  lost(peer: Peer, hasFinished: boolean): void
}

/** Finds out which members and clients have the table open, and what they have of it. */
export class Peers {
  /** The other members, without clients. */
  readonly members: Map<MemberId, Member>
  /** The members among the peers. Only they count as copies. */
  readonly hosts: Map<MemberId, Peer> = new Map()
  readonly clients: Map<MemberId, Peer> = new Map()
  /** A response to an ask of an earlier round may be from before a pause of this process. */
  round = 1
  readonly #deps: PeersDeps
  readonly #lacking = new Set<MemberId>()
  readonly #askedAtMs = new WeakMap<Member, number>()

  constructor(deps: PeersDeps) {
    this.#deps = deps
    this.members = new Map(deps.link.topic.members.map(member => [member.id, member]))
  }

  /** Whether each member has said whether it has the table. */
  get areAllKnown(): boolean {
    return this.hosts.size + this.#lacking.size === this.members.size
  }

  /** A client does not exchange its state with other clients. */
  get haveAllClientsResponded(): boolean {
    const { local, clients = [] } = this.#deps.link.topic
    return local.isClient === true || clients.every(({ id }) => this.clients.has(id))
  }

  /** Who gets this copy's writes. Undefined: everybody. */
  get receivers(): MemberId[] | undefined {
    if (this.#lacking.size === 0) return undefined
    return [...this.members.keys(), ...this.clients.keys()].filter(id => !this.#lacking.has(id))
  }

  get(id: MemberId): Peer | undefined {
    return this.hosts.get(id) ?? this.clients.get(id)
  }

  /** Members come first. */
  all(): Peer[] {
    return [...this.hosts.values(), ...this.clients.values()]
  }

  lacks(id: MemberId): boolean {
    return this.#lacking.has(id)
  }

  /** Forgets that a member lacks the table, so that it is asked again. */
  doubt(id: MemberId): void {
    this.#lacking.delete(id)
  }

  isSilent(id: MemberId): boolean {
    return this.#deps.link.topic.group.silent.has(id)
  }

  /** Tells a member this copy's state, and asks for its own, unless it was asked within `pauseMs`. */
  ask(given: Member, pauseMs = 0): void {
    const { clock, link, state, refused } = this.#deps
    const { id } = given
    const member = this.members.get(id) ?? this.clients.get(id)?.member ?? given
    if (clock.monotonic() < (this.#askedAtMs.get(member) ?? -Infinity) + pauseMs) return
    this.#askedAtMs.set(member, clock.monotonic())
    const peer = this.hosts.get(id)
    const bytes = encodeTableMessage({ kind: 'ask', round: this.round, state: state() })
    link.send(bytes, { to: [id], ack: member.isClient === true ? 'none' : 'applied' }, ({ faulty }) => {
      // The member may have opened the table since it refused.
      if (faulty[0]?.reason !== 'rejected' || this.hosts.get(id) !== peer || !this.members.has(id)) return
      this.closed(id, false)
      refused(member)
    })
  }

  /** Asks the members for which `isWanted` is true, and those that have not said yet whether they have the table. */
  askSome(isWanted: (peer: Peer) => boolean, pauseMs: number): void {
    for (const [id, member] of this.members) {
      const peer = this.hosts.get(id)
      if (peer === undefined ? !this.#lacking.has(id) : isWanted(peer)) this.ask(member, pauseMs)
    }
  }

  /**
   * Heartbeats show a lost write quickly only to the neighbour on the ring, which may lack the table. So the members that have it form a
   * ring of their own, and each asks the next until that one is known to have the writes in `seen`.
   */
  askNeighbour(seen: VersionVector): void {
    const { group, local } = this.#deps.link.topic
    if (this.#lacking.size === 0 || !group.isOnRing) return
    const ids = [...this.hosts.keys()].filter(id => !this.isSilent(id)).sort()
    const next = this.hosts.get(ids.find(id => id > local.id) ?? ids[0] ?? '')
    if (next?.state.seen.covers(seen) === false) this.ask(next.member, ASK_NEIGHBOUR_MS)
  }

  /** Notes the state of a member. `round`: only with a response. Undefined if this copy cannot send to the member. */
  heard({ id }: Member, state: CopyState, round?: number): Peer | undefined {
    const { topic } = this.#deps.link
    const client = topic.local.isClient === true ? undefined : topic.clients.find(one => one.id === id)
    const member = this.members.get(id) ?? client
    if (member === undefined) return undefined
    const peer = this.get(id) ?? { member, state }
    peer.state = state
    if (round === this.round && peer.response?.round !== round) peer.response = { round, state }
    if (member === client) this.clients.set(id, peer)
    else this.hosts.set(id, peer)
    this.#lacking.delete(id)
    return peer
  }

  /** A member or client does not have the table any more. */
  closed(id: MemberId, hasFinished: boolean): void {
    if (this.members.has(id)) this.#lacking.add(id)
    const peer = this.get(id)
    this.hosts.delete(id)
    this.clients.delete(id)
    this.#deps.link.forget(id)
    if (peer !== undefined) this.#deps.lost(peer, hasFinished)
  }

  disappeared(id: MemberId, hasLeft: boolean): void {
    this.members.delete(id)
    this.#lacking.delete(id)
    this.closed(id, hasLeft)
  }

  /** Topics that replicate are not told when a client goes. */
  forgetAbsentClients(): void {
    const { clients = [] } = this.#deps.link.topic
    for (const id of this.clients.keys()) if (!clients.some(one => one.id === id)) this.closed(id, false)
  }
}
