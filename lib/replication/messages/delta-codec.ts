import type { Buffer } from 'node:buffer'
import { SmallMap } from '../../base/collections/small-map.js'
import { ProtocolError } from '../../base/errors.js'
import type { MemberId } from '../../channel/membership/member.js'
import type { AckMode } from '../../channel/topic.js'
import { FrameBuffer } from '../../channel/wire/frame-space.js'
import { APART_BYTES } from '../../channel/wire/hot-frames.js'
import type { FieldReader } from '../../channel/wire/protobuf-reader.js'
import {
  ID_FIELD_BYTES,
  nest,
  nestedBytes,
  textBytes,
  uintBytes,
  writeBytes,
  writeId,
  writeText,
  writeUint,
} from '../../channel/wire/protobuf-writer.js'
import { varintBytes, writeVarint } from '../../channel/wire/varint.js'
import type { Delta, DeltaKind } from '../model/delta.js'
import { type RecordKey, seqOf } from '../model/record-key.js'
import { type AccessStamp, isTime } from '../model/stamp.js'
import { checkedKey, readAccess, readGivenDot } from '../records/field-codec.js'
import { NAME_BYTES_MAX, VALUE_BYTES_MAX } from '../records/limits.js'
import { CONTEXT_MAX } from '../records/record.js'
import { accessBytes, packAccess } from '../records/record-packer.js'

/** The place of a kind is its number on the wire. */
const KINDS: readonly DeltaKind[] = ['create', 'write', 'renew', 'invalidate', 'expire']
/** Largest number of attributes in a received delta. */
const ATTRIBUTES_MAX = 65_536

/** Returns memory for a message of `length` bytes that will be sent with this acknowledgement. */
type RoomFor = (length: number, ack: AckMode) => FrameBuffer

/**
 * Encodes a delta as a message. If it ends with a large value, that is not copied but returned as a second piece.
 *
 * Every write of a session makes a delta, so it is encoded by hand: the length first, then each byte once. To encode and
 * decode a write is 1.9 times as fast as with protobufjs, and a creation 1.5 times (`npm run bench -- codec`).
 */
export function encodeDelta(delta: Delta, roomFor: RoomFor = ownRoom, ack: AckMode = 'none'): readonly Uint8Array[] {
  const { isOwn, seq } = knownKey(delta.key, delta.stamp.origin)
  const bodyBytes = deltaBytes(delta, isOwn, seq)
  const apart = valueApart(delta)
  const length = 3 + varintBytes(bodyBytes) + bodyBytes - (apart === undefined ? 0 : apart.length)
  const room = roomFor(length, ack)
  const { bytes, at } = room
  // The kind of the message, then the field of the delta.
  bytes[at] = 1 << 3
  bytes[at + 1] = 1
  bytes[at + 2] = (2 << 3) | 2
  const end = writeDelta(bytes, writeVarint(bytes, at + 3, bodyBytes), delta, isOwn, seq, apart)
  if (end !== at + length) throw new RangeError(`A delta of ${length} bytes came out as ${end - at}`)
  const written = room.view(length)
  return apart === undefined ? [written] : [written, apart]
}

/** Memory for this message only. */
export function ownRoom(length: number): FrameBuffer {
  return new FrameBuffer(length)
}

/** The value at the end of the message, if it is too large to be copied. */
function valueApart({ writes, limit, idleMs }: Delta): Uint8Array | undefined {
  if (writes.size === 0 || limit !== undefined || idleMs !== undefined) return undefined
  const last = writes.valueAt(writes.size - 1)
  return last !== undefined && last.length >= APART_BYTES ? last : undefined
}

function deltaBytes({ kind, stamp, deps, writes, limit, idleMs = 0 }: Delta, isOwn: boolean, keySeq: number): number {
  const { seq, wallMs, counter } = stamp
  let bytes = (kind === 'create' ? 0 : 2) + ID_FIELD_BYTES + uintBytes(seq) + uintBytes(wallMs) + uintBytes(counter)
  if (!isOwn) bytes += ID_FIELD_BYTES + uintBytes(keySeq)
  else if (keySeq !== seq) bytes += uintBytes(keySeq)
  for (const dep of deps) bytes += nestedBytes(ID_FIELD_BYTES + uintBytes(dep[1]))
  for (let place = 0; place < writes.size; place++) {
    bytes += nestedBytes(pairBytes(writes.nameAt(place), writes.valueAt(place)))
  }
  return limit === undefined ? bytes + uintBytes(idleMs) : bytes + nestedBytes(accessBytes(limit))
}

function pairBytes(name: string, value: Uint8Array | undefined): number {
  return nestedBytes(textBytes(name)) + (value === undefined ? 0 : nestedBytes(value.length))
}

function writeDelta(
  bytes: Buffer,
  start: number,
  delta: Delta,
  isOwn: boolean,
  keySeq: number,
  apart: Uint8Array | undefined,
): number {
  const { kind, key, stamp, deps, writes, limit, idleMs = 0 } = delta
  const { origin, seq, wallMs, counter } = stamp
  let at = writeUint(bytes, start, 1, KINDS.indexOf(kind))
  at = writeId(bytes, at, 2, origin)
  at = writeUint(bytes, at, 3, seq)
  at = writeUint(bytes, at, 4, wallMs)
  at = writeUint(bytes, at, 5, counter)
  if (!isOwn) at = writeUint(bytes, writeId(bytes, at, 6, key), 7, keySeq)
  else if (keySeq !== seq) at = writeUint(bytes, at, 7, keySeq)
  for (const dep of deps) {
    at = nest(bytes, at, 8, ID_FIELD_BYTES + uintBytes(dep[1]))
    at = writeUint(bytes, writeId(bytes, at, 1, dep[0]), 2, dep[1])
  }
  for (let place = 0; place < writes.size; place++) {
    const name = writes.nameAt(place)
    const value = writes.valueAt(place)
    at = nest(bytes, at, 9, pairBytes(name, value))
    bytes[at++] = (1 << 3) | 2
    at = writeText(bytes, at, name)
    if (value === undefined) continue
    at = nest(bytes, at, 2, value.length)
    if (value !== apart || place < writes.size - 1) at = writeBytes(bytes, at, value)
  }
  return limit === undefined ? writeUint(bytes, at, 11, idleMs) : packAccess(bytes, at, 10, limit)
}

/** The parts of a record's key, seen from the member that writes the delta. */
interface KnownKey {
  readonly key: RecordKey
  readonly writer: MemberId
  /** Whether the same member created the record. */
  readonly isOwn: boolean
  readonly seq: number
}

/** A power of two. */
const KNOWN_KEYS = 1_024
/** The last keys that were written, because to take a key apart costs more than to write it. */
const knownKeys: (KnownKey | undefined)[] = new Array(KNOWN_KEYS).fill(undefined)

function knownKey(key: RecordKey, writer: MemberId): KnownKey {
  const last = key.length - 1
  const tail = 100 * key.charCodeAt(last) + 10 * key.charCodeAt(last - 1) + key.charCodeAt(last - 2)
  const known = knownKeys[tail & (KNOWN_KEYS - 1)]
  if (known !== undefined && known.key === key && known.writer === writer) return known
  const isOwn = key.charCodeAt(writer.length) === 35 && key.startsWith(writer)
  const made = { key, writer, isOwn, seq: seqOf(key) }
  knownKeys[tail & (KNOWN_KEYS - 1)] = made
  return made
}

/** Reads the delta of a message, after the number of the message's kind. */
export function readDeltaMessage(reader: FieldReader): Delta {
  const end = reader.length
  let delta: Delta | undefined
  for (let field = reader.next(end); field !== 0; field = reader.next(end)) {
    if (field === 2) delta = readDelta(reader)
    else reader.skip()
  }
  if (delta === undefined) throw new ProtocolError('A replication message lacks its content')
  return delta
}

function readDelta(reader: FieldReader): Delta {
  const end = reader.nested()
  let kind = 0
  let origin = ''
  let seq = 0
  let wallMs = 0
  let counter = 0
  let keyOrigin = ''
  let keySeq = 0
  const deps: [MemberId, number][] = []
  const writes = new SmallMap<Uint8Array | undefined>()
  let limit: AccessStamp | undefined
  let idleMs = 0
  for (let field = reader.next(end); field !== 0; field = reader.next(end)) {
    if (field === 1) kind = reader.uint32()
    else if (field === 2) origin = reader.id()
    else if (field === 3) seq = reader.uint53()
    else if (field === 4) wallMs = reader.uint53()
    else if (field === 5) counter = reader.uint32()
    else if (field === 6) keyOrigin = reader.id()
    else if (field === 7) keySeq = reader.uint53()
    else if (field === 8) {
      if (deps.length === CONTEXT_MAX) throw new ProtocolError('Too long a context')
      const dep = readGivenDot(reader)
      deps.push([dep.origin, dep.seq])
    } else if (field === 9) readWrite(reader, writes)
    else if (field === 10) limit = readAccess(reader)
    else if (field === 11) idleMs = reader.uint53()
    else reader.skip()
  }
  const name = KINDS[kind]
  if (name === undefined || (name === 'expire') !== (limit !== undefined)) throw new ProtocolError('Bad delta kind')
  if (origin === '' || seq === 0 || !isTime(wallMs, counter)) throw new ProtocolError('Bad delta stamp')
  const createdBy = keyOrigin || origin
  const createdAs = keySeq || seq
  const isCreation = createdBy === origin && createdAs === seq
  if ((name === 'create') !== isCreation) throw new ProtocolError('Only a creation names its own dot')
  const key = checkedKey(createdBy, createdAs)
  const stamp = { wallMs, counter, origin, seq }
  const isLent = reader.lease === 'lent'
  const delta: Delta = isLent
    ? { kind: name, key, stamp, deps, writes, isLent }
    : { kind: name, key, stamp, deps, writes }
  if (name === 'renew' && idleMs > 0) return { ...delta, idleMs }
  return limit === undefined ? delta : { ...delta, limit }
}

function readWrite(reader: FieldReader, writes: SmallMap<Uint8Array | undefined>): void {
  if (writes.size === ATTRIBUTES_MAX) throw new ProtocolError('Too many attributes')
  const end = reader.nested()
  let name = ''
  let value: Uint8Array | undefined
  for (let field = reader.next(end); field !== 0; field = reader.next(end)) {
    if (field === 1) name = reader.text(NAME_BYTES_MAX)
    else if (field === 2) value = reader.lease === 'lent' ? reader.view(VALUE_BYTES_MAX) : reader.copy(VALUE_BYTES_MAX)
    else reader.skip()
  }
  writes.set(name, value)
}
