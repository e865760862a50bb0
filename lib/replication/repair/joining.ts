import type { LocalCopy } from '../copy/local-copy.js'
import type { Peers } from '../copy/peers.js'
import type { TransferClient } from './transfer-client.js'

/** After a failed state transfer a joining member waits this long, and up to as long again, before it tries another. */
const RETRY_MS = 100

/** Gives a new member its first copy, by a state transfer. If no member is ready, one of them starts with an empty copy. */
export class Joining {
  readonly #copy: LocalCopy
  readonly #peers: Peers
  readonly #transferClient: TransferClient
  readonly #done: () => void
  readonly #startedAtMs: number
  #retryAtMs = 0

  /** @param done - called once, when the copy is complete */
  constructor(copy: LocalCopy, peers: Peers, transferClient: TransferClient, done: () => void) {
    this.#copy = copy
    this.#peers = peers
    this.#transferClient = transferClient
    this.#done = done
    this.#startedAtMs = copy.now()
  }

  /** Starts a state transfer from a random ready member, if this member still needs one. */
  try(): void {
    if (this.#copy.ready || this.#transferClient.running || this.#copy.now() < this.#retryAtMs) return
    const donors = this.#peers.ready()
    if (donors.length === 0) return
    this.#transferClient.start(donors[this.#copy.env.random.uint32() % donors.length]!.id)
  }

  /** @param mayStartAlone - false while a member may be there that has not responded yet */
  tick(mayStartAlone: boolean): void {
    if (!this.#copy.ready) this.try()
    if (!this.#copy.ready && mayStartAlone) this.#tryAlone()
  }

  /** Call when messages of a donor were lost: the next try then need not wait. */
  retry(): void {
    this.#retryAtMs = 0
  }

  /** Call at the end of a state transfer. `claimed`: it was complete. */
  transferred(claimed: boolean): void {
    if (!claimed) {
      this.#retryAtMs = this.#copy.now() + RETRY_MS + (this.#copy.env.random.uint32() % RETRY_MS)
    } else if (!this.#copy.ready) this.#done()
  }

  startEmpty(): void {
    this.#copy.counters.startedAlone++
    this.#done()
  }

  #tryAlone(): void {
    if (this.#transferClient.running || this.#peers.ready().length > 0) return
    const waitedMs = this.#copy.now() - this.#startedAtMs
    const { options, env } = this.#copy
    // An optional scope is opened by a member that knows the others already.
    if (waitedMs < options.joinTimeoutMs && env.lacking === undefined) return
    // A member that has said nothing yet may be ready, so this member waits for it, too.
    const { waits } = this.#peers.turn(this.#peers.present(), peer => !peer.heard)
    if (waits > 0 && waitedMs < 3 * options.joinTimeoutMs) return
    this.startEmpty()
  }
}
