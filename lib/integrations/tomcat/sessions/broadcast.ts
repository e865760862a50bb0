import type { Buffer } from 'node:buffer'
import type { Clock } from '../../../base/runtime/runtime.js'
import { TimeLimit } from '../../../base/runtime/time-limit.js'
import type { FaultyMember, SendReceipt } from '../../../channel/topic.js'
import type { WriteOptions } from '../../../replication/model/record-store.js'
import type { Peer } from '../tribes/peer.js'
import type { Peers } from '../tribes/peers.js'
import { encodeMessage, type SessionMessage } from './messages.js'

/** A Tomcat does not say when it fetches the sessions. For this long, a new one may still be deploying its applications. */
const STARTING_MS = 600_000

/** A message about one session. By default it has the present time. */
export type Outgoing = Pick<SessionMessage, 'kind' | 'fullId' | 'data'> &
  Partial<Pick<SessionMessage, 'atMs' | 'label'>> & {
    /** What is still true of the message, if it must be repeated. Undefined: nothing. Default: all of it. */
    readonly current?: () => Partial<SessionMessage> | undefined
  }

interface Change {
  readonly lane: number
  readonly messages: readonly (SessionMessage & Outgoing)[]
  readonly encoded: readonly Buffer[]
  /** The member that a new one would ask for the sessions. */
  readonly donor: Peer | undefined
  responded(peer: Peer, isApplied: boolean): void
}

/**
 * Sends this member's changes to all members that have the context. A member that joins must find each change either in
 * the sessions that it fetches, or in the messages that it keeps meanwhile.
 */
export class Broadcast {
  /** Changes that some member has not acknowledged yet. */
  pending = 0
  readonly #clock: Clock
  readonly #peers: Peers
  readonly #context: string
  readonly #lacksContext: (peer: Peer) => boolean
  /** The changes that their donor has not applied yet, oldest first. */
  readonly #underway = new Set<Change>()
  readonly #known = new WeakSet<Peer>()

  constructor(clock: Clock, peers: Peers, context: string, lacksContext: (peer: Peer) => boolean) {
    this.#lacksContext = lacksContext
    this.#clock = clock
    this.#peers = peers
    this.#context = context
  }

  /** All Tomcats, because they do not say which contexts they have, and the Node members of this context. */
  get receivers(): Peer[] {
    return this.#peers.all.filter(({ node }) => node === undefined || node.context === this.#context)
  }

  /**
   * Sends the messages of one change, and returns their size. The receipt waits for every member, because a Tomcat cannot wait
   * for a change that it lacks.
   */
  send(lane: number, outgoing: readonly Outgoing[], options: WriteOptions = {}): number {
    const base = { context: this.#context, atMs: this.#clock.wall(), label: 'tribeline' }
    const messages = outgoing.map(message => ({ ...base, ...message }))
    const encoded = messages.map(encodeMessage)
    const receivers = this.receivers.sort((a, b) => b.aliveMs - a.aliveMs)
    const donor = receivers.find(peer => this.#peers.isAwaited(peer))
    this.#welcome(receivers)
    const change = { lane, messages, encoded, donor, responded: this.#track(receivers, options) }
    if (donor !== undefined) this.#underway.add(change)
    for (const peer of receivers) this.#queue(change, peer)
    return encoded.reduce((sum, { length }) => sum + length, 0)
  }

  /** New members also get the earlier changes that their donor still lacks. */
  #welcome(receivers: readonly Peer[]): void {
    for (const peer of receivers) {
      if (this.#known.has(peer)) continue
      this.#known.add(peer)
      for (const change of this.#underway) if (this.#awaitsDonor(change)) this.#queue(change, peer)
    }
  }

  #awaitsDonor(change: Change): boolean {
    return this.#underway.has(change) && this.#peers.isAwaited(change.donor as Peer)
  }

  #queue(change: Change, peer: Peer): void {
    const { lane, messages, encoded, donor } = change
    // A starting Tomcat drops what arrives before its request, or has an earlier time than the response. So it comes second.
    const mayBeStarting =
      peer !== donor && peer.node === undefined && this.#clock.monotonic() - peer.knownSinceMs < STARTING_MS
    for (const [at, message] of messages.entries()) {
      const done = (isApplied: boolean): void => this.#responded(change, peer, isApplied)
      const whenDue = (): Buffer | undefined =>
        this.#awaitsDonor(change) ? undefined : encodeMessage({ ...message, atMs: this.#clock.wall() })
      const again = (): Buffer | undefined => {
        const current = message.current === undefined ? {} : message.current()
        const atMs = mayBeStarting ? this.#clock.wall() : message.atMs
        return current && encodeMessage({ ...message, ...current, atMs })
      }
      peer
        .lane(lane)
        .send(
          encoded[at] as Buffer,
          at === messages.length - 1 ? done : undefined,
          mayBeStarting ? whenDue : undefined,
          peer.node === undefined ? again : undefined,
        )
    }
  }

  #responded(change: Change, peer: Peer, isApplied: boolean): void {
    if (peer === change.donor) {
      const { receivers } = this
      this.#welcome(receivers)
      this.#underway.delete(change)
      for (const other of receivers) other.lane(change.lane).resume()
    }
    change.responded(peer, isApplied)
  }

  #track(receivers: readonly Peer[], options: WriteOptions): (peer: Peer, isApplied: boolean) => void {
    const { ack = 'none', copies = 1, timeoutMs = 1_000 } = options
    // Such a Tomcat acknowledges the change and drops it. It is still awaited, because it may have started the application since.
    const lacking = receivers.filter(this.#lacksContext)
    const wanted = ack === 'none' ? 0 : copies === 'all' ? Math.max(1, receivers.length - lacking.length) : copies
    const open = new Set(receivers)
    const awaited = new Set(wanted === 0 ? [] : receivers.filter(peer => this.#peers.isAwaited(peer)))
    let { settled } = options
    let applied = 0
    const failed: FaultyMember[] = []
    const settle = (): void => {
      const outcome: SendReceipt['outcome'] =
        wanted > 0 && open.size > 0 ? 'unknown' : applied >= wanted ? 'met' : 'short'
      const late = outcome === 'unknown' ? [...open].map(peer => peer.fault('timeout')) : []
      const emit = settled
      settled = undefined
      timer?.cancel()
      emit?.({ outcome, wanted, received: applied, applied, faulty: [...failed, ...late] })
    }
    const timer = awaited.size > 0 ? new TimeLimit(this.#clock, timeoutMs, settle) : undefined
    if (awaited.size === 0) settle()
    if (open.size > 0) this.pending++
    return (peer, isApplied) => {
      if (isApplied) applied += Number(!lacking.includes(peer))
      else failed.push(peer.fault(peer.isGone ? 'disappeared' : 'rejected'))
      if (open.delete(peer) && open.size === 0) this.pending--
      if (awaited.delete(peer) && awaited.size === 0) settle()
    }
  }
}
