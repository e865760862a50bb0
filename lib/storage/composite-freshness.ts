import type { Freshness } from '../replication/repair/stall-fence.js'

interface CompositeFreshnessDeps {
  /** The fully replicated scope. */
  readonly replicated: Freshness
  /** Without partitions, only that scope counts. */
  hasPartitions(): boolean
  /** How often the process was paused. */
  stalls(): number
  /** The copies of partitions that are open now. */
  copies(): Iterable<Freshness>
  /** Called after a pause. The records that other members own may be old now. */
  paused(): void
}

/** Whether all copies are up to date after a pause of the process. Without a pause it checks none of them. */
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

  /** Changes with each pause, because other members may have changed records that are not here. */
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
