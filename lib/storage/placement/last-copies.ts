import type { MemberId } from '../../channel/membership/member.js'
import { NO_PROGRESS_MS } from '../../replication/repair/hand-over.js'
import type { Announcement } from './announcements.js'

/** PM2 stops two processes within about this time. */
const TOGETHER_MS = 300

function stayingOf(present: readonly Announcement[]): Announcement[] {
  return present.filter(({ isLeaving, place }) => !isLeaving && place.weight > 0)
}

/** The members on which a leaving one relies. A rollback kills starting members, so they count only if no other owner stays. */
function keepersOf(present: readonly Announcement[]): Announcement[] {
  const staying = stayingOf(present)
  const started = staying.filter(({ isStarting }) => isStarting !== true)
  return started.length > 0 ? started : staying
}

/** Whether a partition would outlast the members that are leaving. */
export function isKept(partition: number, present: readonly Announcement[]): boolean {
  return isAt(keepersOf(present), partition)
}

function isAt(members: readonly Announcement[], partition: number): boolean {
  return members.some(({ open }) => open.get(partition)?.isComplete)
}

/**
 * The partitions that `self` must copy at once, because only members that are leaving have them. These may be killed before the
 * view is steady and the planned owners have started, so a member that already runs takes them first. When they have all moved, the
 * members that have started also take those that only starting ones have.
 *
 * @param wanted the planned owners of a partition
 */
export function lastCopiesFor(
  self: MemberId,
  present: readonly Announcement[],
  wanted: (partition: number) => readonly MemberId[],
): number[] {
  const leaving = new Set(present.flatMap(one => (one.isLeaving ? completeOf(one) : [])))
  if (leaving.size === 0) return []
  const haveMoved = [...leaving].every(partition => isAt(stayingOf(present), partition))
  const staying = haveMoved ? keepersOf(present) : stayingOf(present)
  const running = staying.filter(one => completeOf(one).length > 0)
  const takers = running.length > 0 ? running : staying
  const ids = takers.map(({ id }) => id).sort()
  const takerOf = (partition: number): MemberId | undefined =>
    wanted(partition).find(id => ids.includes(id)) ?? ids[partition % ids.length]
  return [...leaving].filter(
    partition => !takers.some(({ open }) => open.has(partition)) && takerOf(partition) === self,
  )
}

/**
 * Last copies must move before a supervisor kills their members. On a busy host they need all the CPU for that, so other transfers
 * wait: briefly after a member begins to leave, in case a second one does, and then while last copies advance.
 */
export class TransferPriority {
  /** The partitions that must move first. A member announces itself again while its copies of them advance. */
  lastCopies: readonly number[] = []
  #leaving = 0
  #sinceMs = -Infinity
  #progress = { versions: '', atMs: -Infinity }

  /** Call in every tick. */
  mustOthersWait(present: readonly Announcement[], nowMs: number): boolean {
    const leaving = present.filter(({ isLeaving, open }) => isLeaving && open.size > 0)
    if (leaving.length > this.#leaving) this.#sinceMs = nowMs
    this.#leaving = leaving.length
    const staying = stayingOf(present)
    this.lastCopies = leaving.flatMap(completeOf).filter(partition => !isAt(staying, partition))
    if (this.lastCopies.length === 0) return nowMs - this.#sinceMs < TOGETHER_MS
    const takers = staying.filter(({ open }) => this.lastCopies.some(partition => open.has(partition)))
    const versions = takers.map(({ version }) => version).join()
    if (versions !== this.#progress.versions) this.#progress = { versions, atMs: nowMs }
    return nowMs - Math.max(this.#sinceMs, this.#progress.atMs) < NO_PROGRESS_MS
  }
}

function completeOf({ open }: Announcement): number[] {
  return [...open].flatMap(([partition, { isComplete }]) => (isComplete ? partition : []))
}
