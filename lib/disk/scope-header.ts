import { Buffer } from 'node:buffer'
import { readKnown } from '../replication/messages/entry-codec.js'
import { FieldReader, MessageFields } from '../wire/protobuf-reader.js'
import { FieldWriter } from '../wire/protobuf-writer.js'

/** Before the name of a scope, the key of its header. */
export const HEADERS = '='

const TIME_BYTES = 8
/** Fields behind those of the copy. Earlier releases skip them, and write headers without them. */
const HAD_PEERS_FIELD = 61
const RECORDS_FIELD = 62

/** What the file says about one scope. */
export interface ScopeHeader {
  /** The group's time when it was made. */
  readonly atMs: number
  /** See `KeptCopy.header`. */
  readonly copy: Uint8Array
  /** The file has at least so many records, or it is damaged. Undefined in the headers of earlier releases. */
  readonly records: number | undefined
  /** Whether a process with this file has ever met another server. */
  readonly hadPeers: boolean
}

/** A header as bytes. */
export function encodeHeader({ atMs, copy, records, hadPeers }: ScopeHeader): Buffer {
  const time = Buffer.alloc(TIME_BYTES)
  time.writeDoubleLE(atMs)
  const writer = new FieldWriter()
  if (records !== undefined) {
    writer.listed(HAD_PEERS_FIELD, Number(hadPeers))
    writer.listed(RECORDS_FIELD, records)
  }
  return Buffer.concat([time, copy, writer.finish()])
}

/** @throws {ProtocolError} */
export function decodeHeader(bytes: Buffer): ScopeHeader {
  const copy = bytes.subarray(TIME_BYTES)
  const fields = new MessageFields(new FieldReader(copy))
  // A header that was read and written again has these fields twice.
  const last = (field: number): number | undefined => fields.list(field, reader => reader.uint53()).at(-1)
  const peers = last(HAD_PEERS_FIELD) ?? new Set(readKnown(fields).members.map(({ name }) => name)).size - 1
  return { atMs: bytes.readDoubleLE(), copy, records: last(RECORDS_FIELD), hadPeers: peers > 0 }
}
