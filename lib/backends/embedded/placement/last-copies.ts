import type { MemberId } from '../../../channel/membership/member.js'
import type { Announcement } from './announcements.js'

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

function completeOf({ open }: Announcement): number[] {
  return [...open].flatMap(([partition, { isComplete }]) => (isComplete ? partition : []))
}
