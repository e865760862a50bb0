import type { MemberId } from '../../../channel/membership/member.js'
import type { Announcement } from './announcements.js'

/** PM2 stops two processes within about this time. */
const TOGETHER_MS = 300
const LAST_COPIES_MS = 2_000

/**
 * The partitions that `self` must copy at once, because only members that are leaving have them. These may be killed before the
 * view is steady and the planned owners have started, so a member that already runs takes them first.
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
  const staying = present.filter(({ isLeaving, place }) => !isLeaving && place.weight > 0)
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
 * wait: briefly after a member begins to leave, in case a second one does, and then while last copies are moving.
 */
export class TransferPriority {
  #leaving = 0
  #sinceMs = -Infinity

  /** Call in every tick. */
  mustOthersWait(present: readonly Announcement[], nowMs: number): boolean {
    const leaving = present.filter(({ isLeaving, open }) => isLeaving && open.size > 0)
    if (leaving.length > this.#leaving) this.#sinceMs = nowMs
    this.#leaving = leaving.length
    const isKept = (partition: number): boolean =>
      present.some(({ isLeaving, open }) => !isLeaving && open.get(partition)?.isComplete)
    return nowMs - this.#sinceMs < (leaving.flatMap(completeOf).every(isKept) ? TOGETHER_MS : LAST_COPIES_MS)
  }
}

function completeOf({ open }: Announcement): number[] {
  return [...open].flatMap(([partition, { isComplete }]) => (isComplete ? partition : []))
}
