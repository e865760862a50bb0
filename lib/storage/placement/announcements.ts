import { hashText } from '../../base/collections/hash64.js'
import type { Member, MemberId } from '../../channel/membership/member.js'
import { surplusOf } from '../../channel/membership/past-members.js'
import { AWAITED_MS } from '../../replication/repair/awaited-disks.js'
import { isOpeningOf } from './opening-id.js'
import type { Place, PlacementOptions } from './placement.js'

/** One partition that a member has open. */
export interface OpenPartition {
  readonly openedAtMs: number
  readonly isComplete: boolean
  /** The copy comes from the disk of an earlier process. */
  readonly isRestored: boolean
}

interface AnnouncedDisk {
  /** Whether the member has opened the partitions that are on it. */
  readonly isOpen: boolean
  /** The name of the process that had it before. */
  readonly formerName: string | undefined
}

/** A member's description of itself. Other members pass it on to members that do not see the first one. */
export interface Announcement {
  readonly id: MemberId
  readonly place: Place
  /** Must be equal on all members. */
  readonly options: PlacementOptions
  readonly version: number
  /** It is about to stop, and takes no partitions any more. */
  readonly isLeaving: boolean
  /** `createCluster` has not resolved, so a signal would end it without a drain. */
  readonly isStarting?: boolean
  /** It serves requests of clients. */
  readonly isServing: boolean
  /** It creates partitioned records, or still has some. While no member does, the partitions can be closed. */
  readonly isUsing: boolean
  readonly open: ReadonlyMap<number, OpenPartition>
  readonly disk: AnnouncedDisk | undefined
  /** Partitions for which it awaits a disk. */
  readonly orphans: ReadonlySet<number>
  /** If another member passes it on: how long that one has not heard of it. */
  readonly awayMs: number
}

interface Known {
  readonly announcement: Announcement
  /** Of its id and version. */
  readonly hash: number
  /** When this member learned that the process has ended. */
  overAtMs?: number
  /** When it was last heard of or seen. Counts only while it is unreachable. */
  lostAtMs: number
}

/** After this, no member awaits a process that is out of view, and so none passes its announcement on. */
export const PASSED_ON_MS: number = 2 * AWAITED_MS

/** Keeps the newest announcement of each member, also of members that are unreachable or have ended. */
export class Announcements {
  readonly #known = new Map<MemberId, Known>()
  readonly #present: Set<MemberId>

  constructor(self: MemberId) {
    this.#present = new Set([self])
  }

  get(id: MemberId): Announcement | undefined {
    return this.#known.get(id)?.announcement
  }

  /** Returns whether it is newer than the one that was known. */
  learn(announcement: Announcement, nowMs: number): boolean {
    const known = this.#known.get(announcement.id)
    if (known !== undefined && (known.overAtMs !== undefined || known.announcement.version >= announcement.version))
      return false
    this.#known.delete(announcement.id)
    const hash = hashText(`${announcement.id} ${announcement.version}`, 0)
    this.#known.set(announcement.id, { announcement, hash, lostAtMs: nowMs - announcement.awayMs })
    return true
  }

  /** Forgets past processes. The last ones that may only be cut off stay, so that a repeated announcement of theirs is no news. */
  forget(nowMs: number): void {
    const past = [...this.#known.values()].filter(known => this.#isPast(known, nowMs))
    const ended = past.filter(({ overAtMs }) => overAtMs !== undefined)
    const lost = past.filter(({ overAtMs }) => overAtMs === undefined)
    for (const { announcement } of [...ended, ...surplusOf(lost, ({ lostAtMs }) => nowMs - lostAtMs)])
      this.#known.delete(announcement.id)
  }

  /** The member that has made an id for one of its openings, unless it has ended or is no longer awaited. */
  running(origin: MemberId, nowMs: number): MemberId | undefined {
    for (const [id, known] of this.#known) if (!this.#isOver(known, nowMs, 0) && isOpeningOf(id, origin)) return id
    return undefined
  }

  /** The process has ended, and its memory with it. */
  end(id: MemberId, nowMs: number): void {
    this.#present.delete(id)
    const known = this.#known.get(id)
    if (known !== undefined) known.overAtMs ??= nowMs
  }

  /** The member is present, so its process runs, even if it was taken for ended. */
  meet(id: MemberId): void {
    this.#present.add(id)
    delete this.#known.get(id)?.overAtMs
  }

  /** Earlier processes with the name of this one. They have ended. */
  before({ id, name }: Member): MemberId[] {
    const all = [...this.#known.values()].map(({ announcement }) => announcement)
    return all.filter(other => other.place.name === name && other.id < id).map(other => other.id)
  }

  /** The process does not respond. It may have ended, or it may be cut off and come back. */
  lose(id: MemberId, nowMs: number): void {
    this.#present.delete(id)
    const known = this.#known.get(id)
    if (known !== undefined) known.lostAtMs = nowMs
  }

  /** The versions of the announcements that others may still pass on. A member that receives this list sends back newer ones. */
  versions(nowMs: number): [MemberId, number][] {
    const current = [...this.#known.values()].filter(known => !this.#isPast(known, nowMs))
    return current.map(({ announcement: { id, version } }) => [id, version])
  }

  /** Equal on two members if neither has an announcement to pass on to the other. */
  hash(nowMs: number): number {
    let hash = 0
    for (const known of this.#known.values()) if (!this.#isOver(known, nowMs, 0)) hash ^= known.hash
    return hash >>> 0
  }

  /** The announcements that are newer than these versions, without those of members that nobody waits for any more. */
  newerThan(versions: ReadonlyMap<MemberId, number>, nowMs: number): Announcement[] {
    const all = [...this.#known.values()].filter(known => !this.#isOver(known, nowMs, 0))
    return all
      .filter(({ announcement: { id, version } }) => version > (versions.get(id) ?? 0))
      .map(({ announcement, lostAtMs }) => ({
        ...announcement,
        awayMs: this.#present.has(announcement.id) ? 0 : Math.ceil(nowMs - lostAtMs),
      }))
  }

  /**
   * Members that are unreachable. A member that does not respond counts for a minute. A member whose process has ended counts
   * for `backMs`, because it may be restarting. If its next process is known, it does not count.
   */
  away(nowMs: number, backMs: number): Announcement[] {
    const all = [...this.#known.values()]
    const isReplaced = ({ id, place }: Announcement): boolean =>
      all.some(({ announcement: other }) => other.place.name === place.name && other.id > id)
    return all
      .filter(known => !this.#present.has(known.announcement.id) && !this.#isOver(known, nowMs, backMs))
      .map(({ announcement }) => announcement)
      .filter(announcement => !isReplaced(announcement))
  }

  /** Whether a partition may have records: the last announcement of a known member names it, or a disk. */
  mayExist(partition: number): boolean {
    for (const { announcement } of this.#known.values())
      if (announcement.open.has(partition) || announcement.disk !== undefined) return true
    return false
  }

  /** Members that have disappeared since this time, for any reason. */
  goneSince(sinceMs: number): Announcement[] {
    return [...this.#known.values()]
      .filter(known => !this.#present.has(known.announcement.id) && (known.overAtMs ?? known.lostAtMs) >= sinceMs)
      .map(({ announcement }) => announcement)
  }

  #isPast({ announcement: { id }, overAtMs, lostAtMs }: Known, nowMs: number): boolean {
    return !this.#present.has(id) && nowMs - (overAtMs ?? lostAtMs) >= PASSED_ON_MS
  }

  #isOver({ announcement: { id }, overAtMs, lostAtMs }: Known, nowMs: number, backMs: number): boolean {
    if (this.#present.has(id)) return false
    return overAtMs === undefined ? nowMs - lostAtMs >= AWAITED_MS : nowMs - overAtMs >= backMs
  }
}
