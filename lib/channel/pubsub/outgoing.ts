import type { Backlog } from './backlog.js'
import { encodeNote, type Position } from './notes.js'

/** So much can be on its way to one member, so that a burst fills no queue of the transport. */
const WINDOW_BYTES = 2 ** 20
/** A probe without a response is repeated after this. */
const PROBE_AGAIN_MS = 1_000
/** A publisher does not wait for a member that has confirmed nothing for this long. */
const STALLED_MS = 5_000

interface OutgoingDeps {
  readonly backlog: Backlog
  now(): number
  send(note: Uint8Array, isProbe: boolean): void
}

/**
 * Sends this publisher's batches to one member (Go-Back-N). Batches are not acknowledged one by one. A probe follows them now and then,
 * and if the response shows a loss, they are sent again from there.
 */
export class Outgoing {
  readonly #deps: OutgoingDeps
  /** See `Probe` in `pubsub.proto`. */
  #start = 0
  #sent = 0
  #round = 0
  /** The member has all batches before this one, or knows that it has missed them. 0 before it has said so. */
  #confirmed = 0
  /** Undefined if no probe awaits its response. */
  #probedAtMs: number | undefined
  /** Counted in ticks, so that a pause of this process is not taken for one of the member. */
  #stalledMs = 0

  constructor(deps: OutgoingDeps) {
    this.#deps = deps
  }

  get hasResponded(): boolean {
    return this.#start > 0
  }

  get isConfirmed(): boolean {
    return this.#confirmed === this.#deps.backlog.end
  }

  get isStalled(): boolean {
    return this.#stalledMs >= STALLED_MS
  }

  /** The first batch that the member may still need. 0 before it has responded. */
  get firstNeeded(): number {
    return Math.max(this.#start, this.#confirmed)
  }

  /** False if the member is known to have opened the name after this batch. */
  isMeantFor(batch: number): boolean {
    return this.#start <= batch
  }

  /** Whether it may lack a batch before this one. */
  lacks(end: number): boolean {
    return Math.max(1, this.#confirmed) < end
  }

  /** Sends new batches, as far as the window allows. */
  send(): void {
    const { backlog } = this.#deps
    if (!this.hasResponded) return
    const unconfirmed = (): number => backlog.bytesBetween(this.firstNeeded, this.#sent)
    while (this.#sent < backlog.end && unconfirmed() < WINDOW_BYTES) this.#deps.send(backlog.get(this.#sent++), false)
    if (this.#probedAtMs === undefined && unconfirmed() >= WINDOW_BYTES / 2) this.probe()
  }

  /** Call while it has not confirmed everything. */
  tick(tickMs: number): void {
    this.#stalledMs += tickMs
    this.ask()
  }

  /** Asks for a confirmation, unless there is nothing to confirm, or a recent probe awaits its response. */
  ask(): void {
    if (!this.isConfirmed && this.#deps.now() - (this.#probedAtMs ?? -Infinity) >= PROBE_AGAIN_MS) this.probe()
  }

  /** `isLast`: this publisher stops. */
  probe(isLast = false): void {
    const { oldest, end } = this.#deps.backlog
    const nowMs = (this.#probedAtMs = this.#deps.now())
    const probe = { nowMs, oldest, start: this.#start, sent: this.#sent, round: this.#round, end: isLast ? end : 0 }
    this.#deps.send(encodeNote({ probe }), true)
  }

  responded({ next, sinceMs, sent, round }: Position): void {
    const { backlog } = this.#deps
    // The response to an earlier round shows a loss that is being repaired.
    if (round !== this.#round || next > backlog.end) return
    this.#probedAtMs = undefined
    this.#start ||= next || Math.max(1, backlog.firstSince(sinceMs))
    if (next > this.#confirmed) this.#stalledMs = 0
    this.#confirmed = Math.max(this.#confirmed, next)
    const wanted = this.firstNeeded
    if (wanted < sent || wanted > this.#sent || wanted < backlog.oldest) {
      // The probe tells the member where to begin, and what it has missed for good.
      this.#sent = Math.max(wanted, backlog.oldest)
      this.#round++
      this.probe()
      // Once it knows its own position, the window need not wait for batches that are gone.
      if (next > 0) this.#start = this.#sent
    }
    this.send()
  }
}
