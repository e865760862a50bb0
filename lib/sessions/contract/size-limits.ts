import { MessageTooLargeError } from '../../base/errors.js'
import { textBytes } from '../../channel/wire/protobuf-writer.js'
import type { AttributeWrites } from '../../replication/model/record-store.js'
import { ATTRIBUTES_MAX, checkAttribute, RECORD_BYTES_MAX } from '../../replication/records/limits.js'

/** Checks the limits that sessions have everywhere. Returns the size of the write. */
export function checkSize(writes: AttributeWrites, before: ReadonlyMap<string, Uint8Array>): number {
  let written = 0
  let total = 0
  let count = before.size
  for (const [name, value] of before) total += textBytes(name) + value.length
  for (const [name, value] of writes) {
    const nameBytes = checkAttribute(name, value)
    const size = value?.length ?? 0
    const old = before.get(name)
    written += nameBytes + size
    total += (value === undefined ? 0 : nameBytes + size) - (old === undefined ? 0 : nameBytes + old.length)
    count += (value === undefined ? 0 : 1) - (old === undefined ? 0 : 1)
  }
  if (count > ATTRIBUTES_MAX) throw new MessageTooLargeError('A session', count, ATTRIBUTES_MAX, 'attributes')
  if (total > RECORD_BYTES_MAX) throw new MessageTooLargeError('A session', total, RECORD_BYTES_MAX)
  return written
}
