import type { MemberId } from '../../channel/membership/member.js'
import { creationDot, type RecordKey } from '../../replication/model/record-key.js'

/** This bit is set in the last four digits of an origin that writes to a partition. The ids of members do not have it. */
export const PARTITION_MARK = 0x8000

/** Whether a write was made in a partition or an external store, and not in the scope that all members share. */
export function isOfPartition(origin: MemberId): boolean {
  return Number.parseInt(origin.slice(-4), 16) >= PARTITION_MARK
}

/** The same for a record. */
export function isPartitioned(key: RecordKey): boolean {
  return isOfPartition(creationDot(key).origin)
}
