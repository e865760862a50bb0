import type { MemberId } from '../../../channel/membership/member.js'
import type { HandOverReport } from '../../../replication/repair/hand-over.js'
import { isOpeningOf } from './opening-id.js'
import type { PartitionedStore } from './partitioned-store.js'

/**
 * Gives all partitions to members that stay, and counts what they may lack afterwards. `until` waits for a condition, or for
 * the end of the time.
 */
export async function handOverPartitions(
  store: PartitionedStore,
  until: (isDone: () => boolean) => Promise<void>,
): Promise<HandOverReport[]> {
  const { partitions } = store
  const { copies, introductions, topic } = partitions
  const lostBefore = store.unacknowledged.lost
  const canMove = (): boolean =>
    [...copies].some(
      ([each, copy]) => partitions.wanted(each).length > 0 && (introductions.doAllPlace || !copy.isEmpty),
    )
  partitions.leaveNow()
  await until(() => !canMove() && store.unacknowledged.pending === 0)
  const { pending, lost } = store.unacknowledged
  const reports: HandOverReport[] = [{ undelivered: pending + lost - lostBefore, behind: [] }]
  const isLeaving = (opening: MemberId): boolean =>
    topic.members.some(({ id }) => isOpeningOf(id, opening) && partitions.isLeaving(id))
  // Without time to wait, each copy reports at once.
  for (const { replica } of copies.values()) replica.handOver.start(0, report => reports.push(report), isLeaving)
  return reports
}
