import { ProtocolError } from '../../base/errors.js'
import type { MemberId } from '../../channel/membership/member.js'
import type { FieldReader } from '../../channel/wire/protobuf-reader.js'
import type { RecordKey } from '../model/record-key.js'
import { type AccessStamp, type Dot, isTime } from '../model/stamp.js'

/** Reads the key of a record. */
export function readKey(reader: FieldReader): RecordKey {
  const { origin, seq } = readDot(reader)
  return checkedKey(origin, seq)
}

/** Reads an origin and a number. Missing parts are `''` and 0. */
export function readDot(reader: FieldReader): Dot {
  const end = reader.nested()
  let origin = ''
  let seq = 0
  for (let field = reader.next(end); field !== 0; field = reader.next(end)) {
    if (field === 1) origin = reader.id()
    else if (field === 2) seq = reader.uint53()
    else reader.skip()
  }
  return { origin, seq }
}

/** Makes the key of a record from its two parts. @throws {ProtocolError} if one is missing */
export function checkedKey(origin: MemberId, seq: number): RecordKey {
  if (origin === '' || seq === 0) throw new ProtocolError('A record key is incomplete')
  const slot = seq & (RECENT_KEYS - 1)
  const recent = recentKeys[slot]
  if (recent !== undefined && recent.seq === seq && recent.origin === origin) return recent.key
  const key = `${origin}#${seq}`
  recentKeys[slot] = { origin, seq, key }
  return key
}

/** A power of two. */
const RECENT_KEYS = 4_096
/** The last keys that were made. A new string for each write of a session would have to be joined and hashed again. */
const recentKeys: ({ readonly origin: MemberId; readonly seq: number; readonly key: RecordKey } | undefined)[] =
  new Array(RECENT_KEYS).fill(undefined)

/** The longest field of an access: its tag and length, a member's id, 48 bits of time and 16 bits of counter. */
export const ACCESS_BYTES_MAX = 32

/** Reads when a record was last accessed, and by which member. */
export function readAccess(reader: FieldReader): AccessStamp {
  const end = reader.nested()
  let origin = ''
  let wallMs = 0
  let counter = 0
  for (let field = reader.next(end); field !== 0; field = reader.next(end)) {
    if (field === 1) origin = reader.id()
    else if (field === 2) wallMs = reader.uint53()
    else if (field === 3) counter = reader.uint32()
    else reader.skip()
  }
  if (!isTime(wallMs, counter)) throw new ProtocolError('A stamp is out of range')
  return { wallMs, counter, origin }
}

/** Reads an origin and the number of one of its deltas. @throws {ProtocolError} if one is missing */
export function readGivenDot(reader: FieldReader): Dot {
  const dot = readDot(reader)
  if (dot.origin === '' || dot.seq === 0) throw new ProtocolError('A dot is incomplete')
  return dot
}
