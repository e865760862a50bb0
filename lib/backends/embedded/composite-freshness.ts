import type { Freshness } from '../../replication/repair/stall-fence.js'

/** What {@link CompositeFreshness} asks. */
export interface CompositeFreshnessDeps {
  /** The scope that every member has. */
  readonly replicated: Freshness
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
  readonly #deps: CompositeFreshnessDeps
  #stalls = 0
  /** Whether some copies may still lack changes. */
  #isBehind = false

  constructor(deps: CompositeFreshnessDeps) {
    this.#deps = deps
  }

  get fresh(): boolean {
    const { replicated, hasPartitions } = this.#deps
    return hasPartitions() ? this.#late() === undefined : replicated.fresh
  }

  /** After each pause others may have changed records that are not here, so nobody can say that nothing was changed. */
  get epoch(): number {
    const { replicated, hasPartitions } = this.#deps
    if (!hasPartitions()) return replicated.epoch
    this.#notice()
    return this.#stalls
  }

  whenFresh(): Promise<void> | undefined {
    const { replicated, hasPartitions } = this.#deps
    return hasPartitions() ? this.#late()?.whenFresh() : replicated.whenFresh()
  }

  #notice(): void {
    const stalls = this.#deps.stalls()
    if (stalls === this.#stalls) return
    this.#stalls = stalls
    this.#isBehind = true
    this.#deps.paused()
  }

  /** A copy that is not up to date. */
  #late(): Freshness | undefined {
    this.#notice()
    if (!this.#isBehind) return undefined
    const { replicated, copies } = this.#deps
    for (const copy of [replicated, ...copies()]) if (!copy.fresh) return copy
    this.#isBehind = false
    return undefined
  }
}
