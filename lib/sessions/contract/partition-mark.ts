import type { MemberId } from '../../channel/membership/member.js'
import type { RecordKey } from '../../replication/model/record-key.js'

/** This bit is set in the last four digits of an origin that writes to a partition. The ids of members do not have it. */
export const PARTITION_MARK = 0x8000

/** Whether a write or a record was made in a partition or an external store, and not in the scope that all members share. */
export function isOfPartition(originOrKey: MemberId | RecordKey): boolean {
  return markOf(originOrKey) >= PARTITION_MARK
}

/** The number in the last four digits of an origin, also within a key. One request asks many times, so it makes no strings. */
export function markOf(text: MemberId | RecordKey): number {
  const cut = text.indexOf('#')
  const end = cut === -1 ? text.length : cut
  let mark = 0
  for (let at = Math.max(0, end - 4); at < end; at++) {
    const code = text.charCodeAt(at)
    mark = mark * 16 + (code <= 57 ? code - 48 : (code | 32) - 87)
  }
  return mark
}
