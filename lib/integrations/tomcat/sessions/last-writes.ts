import type { Clock } from '../../../base/runtime/runtime.js'
import type { Dot } from '../../../replication/model/stamp.js'
import type { Peer } from '../tribes/peer.js'
import { readLabel, writeLabel } from './label.js'
import { encodeMessage, type SessionMessage } from './messages.js'

/** In place of a session id. */
export const GREETING = 'tribeline-greeting'

/**
 * Knows the latest write of each Node member, and so whether one that a client's cookie names is still on its way.
 * Each member greets the others with its latest write, because they get the earlier ones by the state transfer.
 */
export class LastWrites {
  readonly #clock: Clock
  readonly #context: string
  readonly #own: () => Dot
  readonly #dots = new WeakMap<Peer, Dot>()
  readonly #greeted = new WeakSet<Peer>()

  /** `own` names this member's latest write. */
  constructor(clock: Clock, context: string, own: () => Dot) {
    this.#clock = clock
    this.#context = context
    this.#own = own
  }

  /** Call it whenever a member is heard. */
  greet(peer: Peer): void {
    const context = this.#context
    if (peer.node?.context !== context || this.#greeted.has(peer)) return
    this.#greeted.add(peer)
    const label = writeLabel({ dot: this.#own() })
    const atMs = this.#clock.wall()
    peer.lane('control').send(encodeMessage({ kind: 'accessed', context, fullId: GREETING, atMs, label }))
  }

  /** Notes the write that a message names. Returns false for a greeting, which says nothing else. */
  note({ label, fullId }: SessionMessage, from: Peer): boolean {
    const dot = readLabel(label)?.dot
    const known = this.#dots.get(from)
    if (dot !== undefined && (dot.origin !== known?.origin || dot.seq > known.seq)) this.#dots.set(from, dot)
    return fullId !== GREETING
  }

  isBehind(peer: Peer, { origin, seq }: Dot): boolean {
    const latest = this.#dots.get(peer)
    return latest?.origin === origin && latest.seq < seq
  }
}
