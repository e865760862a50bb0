import type { Clock } from '../../base/runtime/runtime.js'
import type { MemberId } from '../../channel/membership/member.js'
import type { Dot } from '../../replication/model/stamp.js'
import { AWAITED_MS } from '../../replication/repair/awaited-disks.js'
import type { Announcement, Announcements } from './announcements.js'
import type { Introductions } from './introductions.js'
import { isOpeningOf } from './opening-id.js'

/** Owners that disappear within this time have failed together, so each of their disks has the whole partition. */
const TOGETHER_MS = 5_000

/** What a member knows from its start. */
export interface StartKnowledge {
  /** Whether it started without members or disks that may have records of any partition. */
  isInDoubt(): boolean
  /** The name of the process that wrote its disk. */
  formerName(): string | undefined
  /** Names of the members that stopped together with that process. */
  formerOwners(): readonly string[]
}

/** A partition whose records may only be on the disks of these members. */
interface Orphan {
  readonly owners: readonly string[]
  readonly untilMs: number
}

interface DoubtsDeps {
  readonly clock: Clock
  readonly announcements: Announcements
  readonly introductions: Introductions
  readonly start: StartKnowledge | undefined
  /** The list `orphans` has changed. */
  changed(): void
}

/** Decides for each partition whether a member or disk is awaited that may have records which no present owner has. */
export class Doubts {
  readonly #deps: DoubtsDeps
  readonly #orphans = new Map<number, Orphan>()
  readonly #startUntilMs: number
  /** Members that were unreachable at the same time. They may be a group of their own, which owns all partitions. */
  #splitOff: ReadonlySet<MemberId> = new Set()
  /** The doubt of the start lasts until the disks that have returned are read. */
  #awaitsReading = false

  constructor(deps: DoubtsDeps) {
    this.#deps = deps
    this.#startUntilMs = deps.clock.monotonic() + AWAITED_MS
  }

  /** The partitions for which this member awaits a disk. It announces them, because new members cannot know. */
  get orphans(): ReadonlySet<number> {
    return new Set(this.#orphans.keys())
  }

  /** Whether a partition is in doubt. The client's writes, `seen`, only count if a member is awaited anyway. */
  has(partition: number, seen: readonly Dot[]): boolean {
    const { announcements, introductions, start } = this.#deps
    if (!introductions.isComplete || this.#awaitsReading || start?.isInDoubt() === true) return true
    if (this.#orphans.has(partition) || introductions.present.some(({ orphans }) => orphans.has(partition))) return true
    const isUnknown = (origin: MemberId): boolean =>
      !announcements.versions(this.#deps.clock.monotonic()).some(([id]) => isOpeningOf(id, origin))
    // Ids begin with a time. An unknown writer that is newer than a member unreachable may have joined that member.
    const mayHaveOpened = (id: MemberId): boolean =>
      this.#splitOff.has(id) || seen.some(({ origin }) => isOpeningOf(id, origin) || (origin > id && isUnknown(origin)))
    return this.#outOfSight().some(
      ({ id, place, open }) => open.has(partition) || (place.weight > 0 && mayHaveOpened(id)),
    )
  }

  /** Call once, before this member opens its first partitions. `lacking`: those that are not on its disk. */
  started(lacking: readonly number[]): void {
    const owners = this.#deps.start?.formerOwners() ?? []
    this.#awaitsReading ||= owners.length > 0
    for (const partition of lacking) this.#await(partition, { owners, untilMs: this.#startUntilMs })
  }

  memberDisappeared(id: MemberId): void {
    const { announcements, clock } = this.#deps
    const nowMs = clock.monotonic()
    const failed = announcements.goneSince(nowMs - TOGETHER_MS).filter(({ disk }) => disk !== undefined)
    for (const partition of announcements.get(id)?.open.keys() ?? []) {
      const owners = failed.filter(({ open }) => open.has(partition)).map(({ place }) => place.name)
      this.#await(partition, { owners, untilMs: nowMs + AWAITED_MS })
    }
    this.#outOfSight()
  }

  /** Call in each tick, and when announcements have arrived. */
  update(): void {
    const { clock, introductions, start, changed } = this.#deps
    const isStartInDoubt = start?.isInDoubt() === true
    if (!isStartInDoubt && !this.#awaitsReading && this.#orphans.size === 0) return
    const nowMs = clock.monotonic()
    const { present, isComplete } = introductions
    const isUnread = !isComplete || present.some(({ disk }) => disk?.isOpen === false)
    this.#awaitsReading = isStartInDoubt || (this.#awaitsReading && isUnread && nowMs < this.#startUntilMs)
    for (const [partition, { owners, untilMs }] of this.#orphans) {
      const back = owners.map(name =>
        present.find(({ place, disk }) => place.name === name || disk?.formerName === name),
      )
      const isRestored = back.some(owner => owner?.open.get(partition)?.isRestored === true)
      const areAllBack = back.every(owner => owner !== undefined && owner.disk?.isOpen !== false)
      if (!isRestored && !areAllBack && nowMs < untilMs) continue
      this.#orphans.delete(partition)
      changed()
    }
  }

  #await(partition: number, orphan: Orphan): void {
    if (orphan.owners.length === 0 || this.#orphans.has(partition)) return
    if (this.#deps.introductions.present.some(({ open }) => open.get(partition)?.isComplete === true)) return
    this.#orphans.set(partition, orphan)
    this.#deps.changed()
  }

  /** The members that may still run. Also brings `#splitOff` up to date. */
  #outOfSight(): Announcement[] {
    const away = this.#deps.announcements.away(this.#deps.clock.monotonic(), 0)
    this.#splitOff = new Set(away.map(({ id }) => id).filter(id => away.length > 1 || this.#splitOff.has(id)))
    return away
  }
}
