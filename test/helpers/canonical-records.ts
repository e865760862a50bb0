import type { ReplicaRecord } from '../../lib/replication/records/record.js'
import type { Replica } from '../../lib/replication/replica.js'
/** A record as text, equal on all members that have merged the same writes. Context and last access may differ. */
export function canonicalRecord({ key, attributes }: ReplicaRecord): string {
  const cells = [...attributes.cells].sort((a, b) => (a.name < b.name ? -1 : 1))
  const parts = cells.map(({ name, stamp, value }) => {
    const bytes = value === undefined ? '-' : Buffer.from(value).toString('hex')
    return `${JSON.stringify(name)}=${stamp.wallMs}.${stamp.counter}@${stamp.origin}#${stamp.seq}:${bytes}`
  })
  return `${key} ${parts.join(' ')}`
}

/** All records as sorted strings. They are equal on all members once their copies are equal. */
export function canonicalRecords(replica: Replica): string[] {
  return [...replica.keys()].sort().map(key => canonicalRecord(replica.inspect(key)!))
}
