import { Buffer } from 'node:buffer'
import { decodeFields, encodeFields, readKnown } from '../../../replication/messages/entry-codec.js'

/** Before the name of a scope, the key of its header. */
export const HEADERS = '='

const TIME_BYTES = 8

/** What the file says about one scope. */
export interface ScopeHeader {
  /** The group's time when it was made. */
  readonly atMs: number
  /** See `PersistedCopy.header`. */
  readonly copy: Uint8Array
  /** The file has at least so many records, or it is damaged. Undefined in the headers of earlier releases. */
  readonly records: number | undefined
  /** Whether a process with this file has ever met another server. */
  readonly hadPeers: boolean
  /** Whether its writer has kept the journals of the folder, so that they build on this file. */
  readonly hasJournals: boolean
}

/** A header as bytes. */
export function encodeHeader({ atMs, copy, records, hadPeers, hasJournals }: ScopeHeader): Buffer {
  const time = Buffer.alloc(TIME_BYTES)
  time.writeDoubleLE(atMs)
  // These fields follow those of the copy. Earlier releases skip them, and write headers without them.
  const fields = records === undefined ? {} : { hasJournals, hadPeers, recordCount: records }
  return Buffer.concat([time, copy, encodeFields(fields)])
}

/** @throws {ProtocolError} */
export function decodeHeader(bytes: Buffer): ScopeHeader {
  const copy = bytes.subarray(TIME_BYTES)
  const fields = decodeFields(copy)
  const hadPeers = fields.hadPeers ?? new Set(readKnown(fields).members.map(({ name }) => name)).size > 1
  return {
    atMs: bytes.readDoubleLE(),
    copy,
    records: fields.recordCount ?? undefined,
    hadPeers,
    hasJournals: fields.hasJournals,
  }
}
