import type { RecordBlock } from '../../lib/replication/records/record-block.js'
import type { Replica } from '../../lib/replication/replica.js'

/** A record as text, equal on all members that have merged the same writes. Context and last access may differ. */
export function canonicalRecord(record: RecordBlock): string {
  const { key, attributes } = record.snapshot(0)
  const cells = [...attributes].sort(([a], [b]) => (a < b ? -1 : 1))
  const parts = cells.map(([name, { stamp, value }]) => {
    const bytes = value === undefined ? '-' : Buffer.from(value).toString('hex')
    return `${JSON.stringify(name)}=${stamp.wallMs}.${stamp.counter}@${stamp.origin}#${stamp.seq}:${bytes}`
  })
  return `${key} ${parts.join(' ')}`
}

/** All records as sorted strings. They are equal on all members once their copies are equal. */
export function canonicalRecords(replica: Replica): string[] {
  return [...replica.keys()].sort().map(key => canonicalRecord(replica.inspect(key)!))
}
