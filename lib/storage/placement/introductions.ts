import type { InvalidOptionError } from '../../base/errors.js'
import type { MemberId } from '../../channel/membership/member.js'
import type { Topic } from '../../channel/topic.js'
import type { Announcement, Announcements } from './announcements.js'
import type { PlacementOptions } from './placement.js'
import { differenceOf } from './placement-options.js'

/** Knows which present members have announced themselves, and whether they can work together. */
export class Introductions {
  readonly #topic: Topic
  readonly #announcements: Announcements
  readonly #options: PlacementOptions
  /** Present members that have announced themselves. What was known of them before may be old. */
  readonly #heard = new Set<MemberId>()
  /** Present members that refuse announcements, because they have no partitions. They may have only just started. */
  readonly #without = new Set<MemberId>()
  #difference: InvalidOptionError | undefined

  constructor(topic: Topic, announcements: Announcements, options: PlacementOptions) {
    this.#topic = topic
    this.#announcements = announcements
    this.#options = options
  }

  /** Whether each present member has announced its partitions since it joined. */
  get isComplete(): boolean {
    return this.#topic.members.every(({ id }) => this.knows(id))
  }

  /** Members that have not announced themselves. */
  get missing(): MemberId[] {
    return this.#topic.members.map(({ id }) => id).filter(id => !this.#heard.has(id))
  }

  /** What this member and the other present ones have announced. */
  get present(): Announcement[] {
    const all = [this.#topic.local, ...this.#topic.members].map(({ id }) => this.#announcements.get(id))
    return all.filter(one => one !== undefined)
  }

  /** Whether all members partition new records. */
  get doAllPlace(): boolean {
    return this.missing.length === 0 && this.present.every(({ place }) => place.holdsAll !== true)
  }

  /** Whether a member partitions new records, or still has partitioned ones. */
  get areUsing(): boolean {
    return this.present.some(({ isUsing }) => isUsing)
  }

  /** Set if this member has other options than those that were there before it. Then it must not stay. */
  get difference(): InvalidOptionError | undefined {
    return this.#difference
  }

  /** Whether a present member has announced its partitions, or that it has no partitions. */
  knows(id: MemberId): boolean {
    return this.#heard.has(id) || this.#without.has(id)
  }

  heard(id: MemberId): void {
    this.#heard.add(id)
  }

  refused(id: MemberId): void {
    this.#without.add(id)
  }

  disappeared(id: MemberId): void {
    this.#heard.delete(id)
    this.#without.delete(id)
  }

  /** Whether a member has the same options. If not, the one that came later must go. Until then the others ignore it. */
  agrees({ id, options, open }: Announcement): boolean {
    const difference = differenceOf(this.#options, options)
    const isEarlier = id < this.#topic.local.id || [...open.values()].some(({ isComplete }) => isComplete)
    if (isEarlier) this.#difference ??= difference
    return difference === undefined
  }
}
