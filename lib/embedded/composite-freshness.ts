import type { Freshness } from '../replication/repair/stall-fence.js'

/** What {@link CompositeFreshness} asks. */
export interface CompositeFreshnessDeps {
  /** The scope that every member has. */
  readonly everywhere: Freshness
  /** While there are none, only that scope counts. */
  hasPartitions(): boolean
  /** How often the process stood still. */
  stalls(): number
  /** The copies of partitions that are open now. */
  copies(): Iterable<Freshness>
  /** Called after a pause. The records that other members hold may be old now. */
  paused(): void
}

/** Tells whether all copies are up to date after a pause of the process. Without a pause it asks none of them. */
export class CompositeFreshness implements Freshness {
  readonly #parts: CompositeFreshnessDeps
  #stalls = 0
  /** Whether some copies may still lack changes. */
  #isBehind = false

  constructor(parts: CompositeFreshnessDeps) {
    this.#parts = parts
  }

  get fresh(): boolean {
    const { everywhere, hasPartitions } = this.#parts
    return hasPartitions() ? this.#late() === undefined : everywhere.fresh
  }

  /** After each pause others may have changed records that are not here, so nobody can say that nothing was changed. */
  get epoch(): number {
    const { everywhere, hasPartitions } = this.#parts
    if (!hasPartitions()) return everywhere.epoch
    this.#notice()
    return this.#stalls
  }

  whenFresh(): Promise<void> | undefined {
    const { everywhere, hasPartitions } = this.#parts
    return hasPartitions() ? this.#late()?.whenFresh() : everywhere.whenFresh()
  }

  #notice(): void {
    const stalls = this.#parts.stalls()
    if (stalls === this.#stalls) return
    this.#stalls = stalls
    this.#isBehind = true
    this.#parts.paused()
  }

  /** A copy that is not up to date. */
  #late(): Freshness | undefined {
    this.#notice()
    if (!this.#isBehind) return undefined
    const { everywhere, copies } = this.#parts
    for (const copy of [everywhere, ...copies()]) if (!copy.fresh) return copy
    this.#isBehind = false
    return undefined
  }
}
