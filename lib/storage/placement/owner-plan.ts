import type { MemberId } from '../../channel/membership/member.js'
import type { Announcement } from './announcements.js'
import { type PlacementOptions, placement } from './placement.js'

/** Who should own each partition. It is only computed again if members or their places have changed. */
export class OwnerPlan {
  readonly #options: PlacementOptions
  readonly #self: MemberId
  /** The announcements of this member and all present ones. */
  readonly #present: () => readonly Announcement[]
  #owners: readonly (readonly MemberId[])[] = []
  #led: ReadonlySet<number> = new Set()
  #held: readonly number[] = []
  #madeFrom = ''
  #mayDiffer = true

  constructor(options: PlacementOptions, self: MemberId, present: () => readonly Announcement[]) {
    this.#options = options
    this.#self = self
    this.#present = present
  }

  /** Call if members or their announcements may have changed. */
  changed(): void {
    this.#mayDiffer = true
  }

  /** The owners of a partition, the primary first. */
  owners(partition: number): readonly MemberId[] {
    this.#make()
    return this.#owners[partition] ?? []
  }

  /** The partitions of which this member should be the primary. */
  get led(): ReadonlySet<number> {
    this.#make()
    return this.#led
  }

  /** The partitions that this member should own, in ascending order. */
  get held(): readonly number[] {
    this.#make()
    return this.#held
  }

  #make(): void {
    if (!this.#mayDiffer) return
    this.#mayDiffer = false
    const able = this.#present().filter(({ isLeaving }) => !isLeaving)
    const from = JSON.stringify(able.map(({ id, place }) => [id, place]))
    if (from === this.#madeFrom) return
    this.#madeFrom = from
    // Of two processes with one name, the later one counts.
    const sorted = able.toSorted((a, b) => (a.id < b.id ? -1 : 1))
    const ids = new Map(sorted.map(({ id, place }) => [place.name, id]))
    const places = sorted.filter(({ id, place }) => ids.get(place.name) === id).map(({ place }) => place)
    this.#owners = placement(places, this.#options).map(names => names.map(name => ids.get(name) as MemberId))
    this.#held = this.#owners.flatMap((ids, partition) => (ids.includes(this.#self) ? [partition] : []))
    this.#led = new Set(this.#held.filter(partition => this.#owners[partition]?.[0] === this.#self))
  }
}
