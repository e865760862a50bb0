import type { SendReceipt } from '../../channel/topic.js'
import type { WriteOptions } from '../../replication/model/record-store.js'
import type { Clock } from '../../runtime/runtime.js'
import type { Peer } from '../tribes/peer.js'
import type { Peers } from '../tribes/peers.js'
import { encodeMessage, type SessionMessage } from './messages.js'

/** A message about one session. By default it has the present time. */
export type Outgoing = Pick<SessionMessage, 'kind' | 'fullId' | 'data'> &
  Partial<Pick<SessionMessage, 'atMs' | 'label'>>

/** Sends this member's changes to all members that hold the context. */
export class Broadcast {
  /** Changes that some member has not acknowledged yet. */
  pending = 0
  readonly #clock: Clock
  readonly #peers: Peers
  readonly #context: string

  constructor(clock: Clock, peers: Peers, context: string) {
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
  send(lane: number, messages: readonly Outgoing[], options: WriteOptions = {}): number {
    const base = { context: this.#context, atMs: this.#clock.wall(), label: 'tribeline' }
    const encoded = messages.map(message => encodeMessage({ ...base, ...message }))
    const { receivers } = this
    const answered = this.#track(receivers, options)
    for (const peer of receivers) {
      for (const bytes of encoded) {
        peer.lane(lane).send(bytes, bytes === encoded.at(-1) ? isApplied => answered(peer, isApplied) : undefined)
      }
    }
    return encoded.reduce((sum, { length }) => sum + length, 0)
  }

  #track(receivers: readonly Peer[], options: WriteOptions): (peer: Peer, isApplied: boolean) => void {
    const { ack = 'none', copies = 1, timeoutMs = 1_000 } = options
    const wanted = ack === 'none' ? 0 : copies === 'all' ? Math.max(1, receivers.length) : copies
    const open = new Set(receivers)
    const awaited = new Set(wanted === 0 ? [] : receivers.filter(peer => !this.#peers.isSilent(peer)))
    let { settled } = options
    let applied = 0
    const settle = (): void => {
      const outcome: SendReceipt['outcome'] =
        wanted > 0 && open.size > 0 ? 'unknown' : applied >= wanted ? 'met' : 'short'
      const tell = settled
      settled = undefined
      timer?.cancel()
      tell?.({ outcome, wanted, received: applied, applied, faulty: [] })
    }
    const timer = awaited.size > 0 ? this.#clock.setTimer(timeoutMs, settle) : undefined
    if (awaited.size === 0) settle()
    if (open.size > 0) this.pending++
    return (peer, isApplied) => {
      if (isApplied) applied++
      if (open.delete(peer) && open.size === 0) this.pending--
      if (awaited.delete(peer) && awaited.size === 0) settle()
    }
  }
}
