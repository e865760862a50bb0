import { PER_TURN } from '../../base/runtime/in-turns.js'
import type { ReplicaOptions } from '../model/options.js'
import type { ObjectBudget } from '../records/table-memory.js'
import { TableMemory } from '../records/table-memory.js'
import { RecentDeltas } from './recent-deltas.js'

/** What a copy counts for the limits of its process. */
export interface LimitedCopy {
  /** Invalidations and expired records that it remembers. */
  readonly remembered: number
  /** Records that it is fetching. */
  readonly fetches: { readonly size: number }
  /** The members that get a state transfer from it. */
  readonly receivers: { values(): Iterable<{ readonly name: string }> }
  /** Forgets one of the invalidations and expired records. */
  forgetOldest(): void
}

/** Counts what several copies of one process use, so that a limit holds for all of them together. */
export class SharedLimits {
  readonly recentDeltas: RecentDeltas
  readonly records: TableMemory
  readonly copies: Set<LimitedCopy> = new Set()
  #reads = 0
  /** `records.diskBytes` at the first call of {@link mayReadMore} in this turn. */
  #diskBytesBefore: number | undefined

  /** `objectBudget`: see `TableMemory`. */
  constructor({ ringBytes }: Pick<ReplicaOptions, 'ringBytes'>, objectBudget?: ObjectBudget) {
    this.records = new TableMemory(objectBudget)
    this.recentDeltas = new RecentDeltas(ringBytes)
  }

  /** Counts a passivated record that background work wants to read. False if that must wait for the next turn. */
  takeRead(soon: (run: () => void) => void): boolean {
    if (this.#reads === 0) soon(() => (this.#reads = 0))
    return ++this.#reads <= PER_TURN.sessions
  }

  /** Whether this turn has time for more disk reads. For work that runs only once in a tick, and must keep up with small records. */
  mayReadMore(soon?: (run: () => void) => void): boolean {
    const { diskBytes } = this.records
    if (diskBytes === 0 || soon === undefined) return true
    if (this.#diskBytesBefore === undefined) soon(() => (this.#diskBytesBefore = undefined))
    this.#diskBytesBefore ??= diskBytes
    return diskBytes - this.#diskBytesBefore < PER_TURN.diskBytes
  }

  get fetching(): number {
    let sum = 0
    for (const { fetches } of this.copies) sum += fetches.size
    return sum
  }

  /** The names of all members that get a state transfer. One that joins gets many copies at the same time. */
  get receivers(): ReadonlySet<string> {
    const names = new Set<string>()
    for (const { receivers } of this.copies) for (const { name } of receivers.values()) names.add(name)
    return names
  }

  /** Forgets the oldest invalidations and expired records if there are too many, first those of the copy with the most. */
  keepRemembered(max: number): void {
    for (;;) {
      let sum = 0
      let fullest: LimitedCopy | undefined
      for (const copy of this.copies) {
        sum += copy.remembered
        if (copy.remembered > (fullest?.remembered ?? 0)) fullest = copy
      }
      if (sum <= max || fullest === undefined) return
      fullest.forgetOldest()
    }
  }
}
