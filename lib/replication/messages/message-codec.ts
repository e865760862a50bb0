import { ProtocolError } from '../../errors.js'
import { FieldReader, MessageFields, readId, type ValueLease } from '../../wire/protobuf-reader.js'
import { FieldWriter } from '../../wire/protobuf-writer.js'
import { BUCKETS } from '../records/bucket-index.js'
import { readKey, writeKey } from '../records/field-codec.js'
import { packSnapshot } from '../records/record-packer.js'
import { readRecord } from '../records/record-reader.js'
import { encodeDelta, readDeltaMessage } from './delta-codec.js'
import {
  readDigest,
  readKeyHash,
  readKnown,
  readMember,
  readMissing,
  readTombstone,
  readTouch,
  writeDigest,
  writeDots,
  writeKeyHash,
  writeKnown,
  writeMember,
  writeTombstone,
  writeTouch,
} from './entry-codec.js'
import { readPlainDelta } from './fast-delta-reader.js'
import { joined } from './fragments.js'
import type { MessageKind, ReplicationMessage } from './messages.js'
import { encodeChunk, packBits, packHashes, readBucket, readPart, unpackBits, unpackHashes } from './transfer-codec.js'

type MessageOf<Kind extends MessageKind> = Extract<ReplicationMessage, { kind: Kind }>

/** How messages of one kind are written and read. */
interface MessageCodec<Message extends ReplicationMessage> {
  /** Stands for the kind on the wire, as field 1. A number is never reused. */
  readonly number: number
  /** The message in pieces, to be sent one after the other. */
  write(message: Message): readonly Uint8Array[]
  /** Reads what follows the number. */
  read(reader: FieldReader): Message
}

/** The codec of a kind, made of how its fields are written and read. */
function codec<Message extends ReplicationMessage>(
  number: number,
  write: (writer: FieldWriter, message: Message) => void,
  read: (fields: MessageFields) => Message,
): MessageCodec<Message> {
  return {
    number,
    write: message => {
      const writer = new FieldWriter()
      writer.uint(1, number)
      write(writer, message)
      return [writer.finish()]
    },
    read: reader => read(new MessageFields(reader)),
  }
}

/** Every message, with the field numbers of `replication.proto`. */
const CODECS: { readonly [Kind in MessageKind]: MessageCodec<MessageOf<Kind>> } = {
  delta: {
    number: 1,
    write: ({ delta, encoded }) => encoded ?? encodeDelta(delta),
    read: reader => ({ kind: 'delta', delta: readDeltaMessage(reader) }),
  },
  fetch: codec(
    2,
    (writer, { key }) => writeKey(writer, 3, key),
    fields => ({ kind: 'fetch', key: fields.only(3, readKey) }),
  ),
  record: codec(
    3,
    (writer, { record }) => writer.bytes(4, packSnapshot(record)),
    fields => ({ kind: 'record', record: fields.only(4, readRecord) }),
  ),
  tombstone: codec(
    4,
    (writer, { key, dot }) => writeTombstone(writer, key, dot),
    fields => {
      const [key, dot] = fields.only(5, readTombstone)
      return { kind: 'tombstone', key, dot }
    },
  ),
  touches: codec(
    5,
    (writer, { entries }) => {
      for (const { key, access, ageMs } of entries) writeTouch(writer, key, access, ageMs)
    },
    fields => ({ kind: 'touches', entries: fields.list(6, readTouch) }),
  ),
  check: codec(
    6,
    (writer, { round, entries }) => {
      writer.uint(7, round)
      for (const { key, access } of entries) writeTouch(writer, key, access, 0)
    },
    fields => {
      const entries = fields.list(6, readTouch).map(({ key, access }) => ({ key, access }))
      return { kind: 'check', round: fields.number(7), entries }
    },
  ),
  checked: codec(
    7,
    (writer, { round, later }) => {
      writer.uint(7, round)
      for (const { key, access, ageMs } of later) writeTouch(writer, key, access, ageMs)
    },
    fields => ({ kind: 'checked', round: fields.number(7), later: fields.list(6, readTouch) }),
  ),
  askDigest: codec(
    8,
    (writer, { round = 0, membersHash = 0 }) => {
      writer.uint(7, round)
      writer.uint(28, membersHash)
    },
    fields => {
      const round = fields.number(7)
      const membersHash = fields.number(28)
      return { kind: 'askDigest', ...(round !== 0 && { round }), ...(membersHash !== 0 && { membersHash }) }
    },
  ),
  digest: codec(
    9,
    (writer, { digest, members, ready, round = 0, fenced, origin, awaitsSeconds = 0, membersHash = 0 }) => {
      writeDigest(writer, digest)
      for (const member of members) writeMember(writer, member)
      writer.flag(10, ready)
      writer.uint(7, round)
      writer.flag(20, fenced)
      if (origin !== undefined) writer.id(24, origin)
      writer.uint(27, awaitsSeconds)
      writer.uint(28, membersHash)
    },
    fields => {
      const round = fields.number(7)
      const origin = fields.optional(24, readId)
      const awaitsSeconds = fields.number(27)
      const membersHash = fields.number(28)
      return {
        kind: 'digest',
        digest: readDigest(fields),
        members: fields.list(9, readMember),
        ready: fields.flag(10),
        ...(origin !== undefined && { origin }),
        ...(round !== 0 && { round, fenced: fields.flag(20) }),
        ...(awaitsSeconds !== 0 && { awaitsSeconds }),
        ...(membersHash !== 0 && { membersHash }),
      }
    },
  ),
  pull: codec(
    10,
    (writer, { missing, hint }) => {
      for (const { origin, ranges } of missing) writeDots(writer, 11, { origin, base: 0, ranges })
      writer.flag(21, hint)
    },
    fields => ({ kind: 'pull', missing: fields.list(11, readMissing), ...(fields.flag(21) && { hint: true }) }),
  ),
  notKept: codec(
    11,
    () => {},
    () => ({ kind: 'notKept' }),
  ),
  reconcileStart: codec(
    12,
    (writer, { id }) => writer.uint(12, id),
    fields => ({ kind: 'reconcileStart', id: fields.number(12) }),
  ),
  reconcileBusy: codec(
    13,
    (writer, { id }) => writer.uint(12, id),
    fields => ({ kind: 'reconcileBusy', id: fields.number(12) }),
  ),
  reconcileHeader: codec(
    14,
    (writer, { id, hashes, buried, ...known }) => {
      writeKnown(writer, known)
      writer.uint(12, id)
      writer.bytes(13, packHashes(hashes))
      writer.bytes(14, packBits(buried))
    },
    fields => ({
      kind: 'reconcileHeader',
      id: fields.number(12),
      ...readKnown(fields),
      hashes: unpackHashes(fields.only(13, reader => reader.view(BUCKETS * 8))),
      buried: unpackBits(fields.only(14, reader => reader.view(BUCKETS / 8))),
    }),
  ),
  reconcileRequest: codec(
    15,
    (writer, { id, buckets, after, have, number, wholeBytes = 0 }) => {
      writer.uint(12, id)
      for (const bucket of buckets) writer.listed(15, bucket)
      if (after !== undefined) writeKey(writer, 16, after)
      for (const held of have) writeKeyHash(writer, held)
      writer.uint(7, number)
      writer.uint(25, wholeBytes)
    },
    fields => {
      const wholeBytes = fields.number(25)
      return {
        kind: 'reconcileRequest',
        id: fields.number(12),
        buckets: fields.list(15, readBucket),
        after: fields.optional(16, readKey),
        have: fields.list(17, readKeyHash),
        number: fields.number(7),
        ...(wholeBytes !== 0 && { wholeBytes }),
      }
    },
  ),
  reconcileChunk: {
    number: 16,
    write: message => encodeChunk(message, 16),
    read: reader => {
      const fields = new MessageFields(reader)
      return {
        kind: 'reconcileChunk',
        id: fields.number(12),
        parts: fields.list(18, readPart),
        last: fields.flag(19),
        number: fields.number(7),
      }
    },
  },
}

const BY_NUMBER = new Map<number, Pick<MessageCodec<ReplicationMessage>, 'read'>>(
  Object.values(CODECS).map(each => [each.number, each]),
)

/** Encodes a message, in pieces to be sent one after the other. Large values are not copied into them. */
export function encodePieces(message: ReplicationMessage): readonly Uint8Array[] {
  return (CODECS[message.kind] as MessageCodec<ReplicationMessage>).write(message)
}

/** Encodes a message in one piece. */
export function encodeMessage(message: ReplicationMessage): Uint8Array {
  return joined(encodePieces(message))
}

/**
 * Reads a message. The packed records of a state transfer stay views of `bytes`; `values` says what becomes of a
 * delta's values. It throws nothing but ProtocolError.
 */
export function decodeMessage(bytes: Uint8Array, values: ValueLease = 'copied'): ReplicationMessage {
  try {
    // Nearly all messages are deltas that can be read by their layout.
    if (values === 'lent' && isDelta(bytes)) {
      const delta = readPlainDelta(bytes)
      if (delta !== undefined) return { kind: 'delta', delta }
    }
    const reader = new FieldReader(bytes, 0, values)
    const number = reader.next(reader.length) === 1 ? reader.uint32() : 0
    const known = BY_NUMBER.get(number)
    if (known === undefined) throw new ProtocolError(`Unknown replication message ${number}`)
    return known.read(reader)
  } catch (error) {
    if (error instanceof ProtocolError) throw error
    throw new ProtocolError(`Unreadable replication message: ${error instanceof Error ? error.message : 'unknown'}`)
  }
}

/** Every message begins with the number of its kind, as field 1. */
const KIND_TAG = 1 << 3

/** Whether a message is a delta. */
export function isDelta(bytes: Uint8Array): boolean {
  return bytes[0] === KIND_TAG && bytes[1] === CODECS.delta.number
}
