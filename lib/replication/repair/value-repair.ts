import type { MemberId } from '../../channel/membership/member.js'
import type { LocalCopy } from '../copy/local-copy.js'
import type { Peer, Peers } from '../copy/peers.js'
import { AWAITED_MS } from './awaited-disks.js'

/**
 * Gets values back that a disk has lost. The seen-set does not show that they are missing, so this member compares its records
 * with those of each peer, by a state transfer.
 */
export class ValueRepair {
  readonly #copy: LocalCopy
  readonly #peers: Peers
  readonly #transfers: { readonly running: boolean; start(donor: MemberId): void }
  readonly #compared = new Set<MemberId>()
  #donor: MemberId | undefined
  #untilMs = -Infinity

  constructor(copy: LocalCopy, peers: Peers, transfers: { readonly running: boolean; start(donor: MemberId): void }) {
    this.#copy = copy
    this.#peers = peers
    this.#transfers = transfers
  }

  get isPending(): boolean {
    return this.#next() !== undefined
  }

  begin(): void {
    this.#compared.clear()
    this.#donor = undefined
    this.#untilMs = this.#copy.now() + AWAITED_MS
  }

  tick(): void {
    if (this.#transfers.running) return
    this.#donor = this.#next()?.id
    if (this.#donor !== undefined) this.#transfers.start(this.#donor)
  }

  /** Call at the end of a state transfer. `claimed`: it was complete. */
  transferred(claimed: boolean): void {
    if (claimed && this.#donor !== undefined) this.#compared.add(this.#donor)
    this.#donor = undefined
  }

  #next(): Peer | undefined {
    if (this.#copy.lastNow >= this.#untilMs) return undefined
    return this.#peers.ready().find(({ id }) => !this.#compared.has(id))
  }
}
