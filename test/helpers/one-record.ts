import { extended, NO_CONTEXT, type RecordSnapshot } from '../../lib/replication/model/delta.js'
import type { RecordBlock } from '../../lib/replication/records/record-block.js'
import { editOf } from '../../lib/replication/records/record-merge.js'
import { RecordTable } from '../../lib/replication/records/record-table.js'

/** Merges a whole record into a table, as a member does. Returns the names of the changed attributes. */
export function join(table: RecordTable, snapshot: RecordSnapshot, nowMs = 0): string[] {
  const known = table.get(snapshot.key)
  let context = known?.context ?? NO_CONTEXT
  for (const [origin, seq] of snapshot.context) context = extended(context, origin, seq)
  const { record, names } = table.merge(known, editOf(snapshot, context), nowMs)
  record.use(snapshot.access, nowMs - snapshot.ageMs)
  return names
}

const TABLE = new RecordTable()

/** The record that these snapshots of one key make. It is valid until the next call. */
export function recordOf(...snapshots: RecordSnapshot[]): RecordBlock {
  TABLE.clear()
  for (const snapshot of snapshots) join(TABLE, snapshot)
  return TABLE.recordView(snapshots[0]!.key)!
}
