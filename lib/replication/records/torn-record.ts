import { Buffer } from 'node:buffer'
import { ProtocolError } from '../../base/errors.js'
import { FieldReader } from '../../channel/wire/protobuf-reader.js'
import { NEVER } from '../model/stamp.js'
import { readRecord } from './record-reader.js'

const LARGE_BYTES = 8_192
const ATTRIBUTE_FIELD = 3
const VALUE_FIELD = 6

/**
 * An earlier release left no room for large values when it wrote a record to disk: the fields that follow such a value overwrote its
 * beginning. These values are lost, and all other fields are intact.
 *
 * @returns the record without the attributes that are lost. Undefined if it was not written that way
 */
export function salvageTorn(record: Buffer): Buffer | undefined {
  if (record.length < LARGE_BYTES) return undefined
  try {
    const fields: Buffer[] = []
    let end = record.length
    let at = 0
    while (at < end) {
      const reader = new FieldReader(record, at)
      const field = reader.next(record.length)
      const next = reader.nested()
      const lostBytes = field === ATTRIBUTE_FIELD ? largeValueBytes(reader, next) : 0
      if (lostBytes === 0) fields.push(record.subarray(at, next))
      at = next - lostBytes
      end -= lostBytes
    }
    if (at !== end || end === record.length) return undefined
    const rest = Buffer.concat(fields)
    const { context, access } = readRecord(new FieldReader(rest), rest.length)
    return context.length > 0 && access !== NEVER ? rest : undefined
  } catch (error) {
    if (error instanceof ProtocolError) return undefined
    throw error
  }
}

function largeValueBytes(reader: FieldReader, end: number): number {
  for (let field = reader.next(end); field !== 0; field = reader.next(end)) {
    if (field === VALUE_FIELD) {
      const bytes = end - reader.pass(end)
      return bytes >= LARGE_BYTES ? bytes : 0
    }
    reader.skip()
  }
  return 0
}
