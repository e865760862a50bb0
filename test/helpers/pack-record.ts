import type { Buffer } from 'node:buffer'
import { ZERO_HASH } from '../../lib/base/collections/hash64.js'
import { LooseRecord } from '../../lib/replication/records/record-packer.js'

/** Packs a record without its age. */
export function packRecord(record: ConstructorParameters<typeof LooseRecord>[0]): Buffer {
  return new LooseRecord(record, 0, ZERO_HASH).bytes
}
