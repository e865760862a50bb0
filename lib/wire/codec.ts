import { ProtocolError } from '../errors.js'
import { LIMITS, named, readHeartbeat, readMember, readText, wholeMs, writeHeartbeat, writeMember } from './fields.js'
import { PREFIX_BYTES } from './frame.js'
import { decodeMessage, encodeMessage, readPlainMessage } from './hot-frames.js'
import type { ConnectionPurpose, Frame, RefusalReason } from './messages.js'
import { encodePlainAck, readPlainAck } from './plain-ack.js'
import { FieldReader, MessageFields, nestedFields, readId } from './protobuf-reader.js'
import { FieldWriter } from './protobuf-writer.js'

/** The protocol versions of this build. Two members use the highest version that both know. */
export const PROTOCOL_VERSIONS = { min: 1, max: 2 } as const

const PURPOSES: readonly ConnectionPurpose[] = ['control', 'data', 'bulk', 'probe']
const REFUSALS: readonly RefusalReason[] = ['group', 'protocol', 'clock', 'self', 'stopping', 'superseded', 'limit']
const EXCEPTIONS = ['rejected', 'deferred'] as const
const MESSAGE_FIELD = 8

type FrameOf<Kind extends Frame['kind']> = Extract<Frame, { kind: Kind }>

/** How frames of one kind are written and read. */
interface FrameCodec<One extends Frame> {
  /** The field of `Frame` in `tribeline.proto`. */
  readonly field: number
  readonly limitBytes: number
  write(writer: FieldWriter, frame: One): void
  read(fields: MessageFields): One
}

/** Every frame but `message`, with the field numbers of `tribeline.proto`. */
const CODECS: { readonly [Kind in Exclude<Frame['kind'], 'message'>]: FrameCodec<FrameOf<Kind>> } = {
  hello: {
    field: 1,
    limitBytes: 2_048,
    write: (writer, hello) => {
      writer.uint(1, hello.protocolMin)
      writer.uint(2, hello.protocolMax)
      writer.text(3, hello.group)
      writer.uint(4, PURPOSES.indexOf(hello.purpose))
      writeMember(writer, 5, hello.member)
      writer.uint(6, hello.incarnation)
      writer.uint(7, wholeMs(hello.clusterTime))
      writer.flag(8, hello.clockSettled)
      writer.flag(9, hello.hasMembers)
    },
    read: fields => ({
      kind: 'hello',
      protocolMin: fields.number(1),
      protocolMax: fields.number(2),
      group: readText(fields, 3, LIMITS.groupBytes, 'The group'),
      purpose: named(PURPOSES, fields.number(4), 'The purpose'),
      member: fields.only(5, readMember),
      incarnation: fields.number(6),
      clusterTime: fields.number(7),
      clockSettled: fields.flag(8),
      ...(fields.flag(9) && { hasMembers: true }),
    }),
  },
  welcome: {
    field: 2,
    limitBytes: 524_288,
    write: (writer, welcome) => {
      writer.uint(1, welcome.protocol)
      writeMember(writer, 2, welcome.member)
      writer.uint(3, welcome.incarnation)
      writer.uint(4, wholeMs(welcome.clusterTime))
      writer.flag(5, welcome.clockSettled)
      for (const { member, absent } of welcome.known) {
        writer.nested(6, () => {
          writeMember(writer, 1, member)
          writer.flag(2, absent)
        })
      }
    },
    read: fields => ({
      kind: 'welcome',
      protocol: fields.number(1),
      member: fields.only(2, readMember),
      incarnation: fields.number(3),
      clusterTime: fields.number(4),
      clockSettled: fields.flag(5),
      known: fields.list(6, readKnown, LIMITS.knownMembers),
    }),
  },
  refused: {
    field: 3,
    limitBytes: 512,
    write: (writer, { reason, detail }) => {
      writer.uint(1, REFUSALS.indexOf(reason))
      writer.text(2, detail)
    },
    read: fields => ({
      kind: 'refused',
      reason: named(REFUSALS, fields.number(1), 'The reason'),
      detail: fields.optional(2, reader => reader.text(LIMITS.detailBytes)) ?? '',
    }),
  },
  echo: {
    field: 4,
    limitBytes: 64,
    write: (writer, { nonce }) => writer.uint(1, nonce),
    read: fields => ({ kind: 'echo', nonce: fields.number(1) }),
  },
  echoReply: {
    field: 5,
    limitBytes: 64,
    write: (writer, { nonce, clusterTime }) => {
      writer.uint(1, nonce)
      writer.uint(2, wholeMs(clusterTime))
    },
    read: fields => ({ kind: 'echoReply', nonce: fields.number(1), clusterTime: fields.number(2) }),
  },
  heartbeat: {
    field: 6,
    limitBytes: 16_384,
    write: (writer, { heartbeat }) => writeHeartbeat(writer, heartbeat),
    read: fields => ({ kind: 'heartbeat', heartbeat: readHeartbeat(fields) }),
  },
  goodbye: {
    field: 7,
    limitBytes: 64,
    write: (writer, { member }) => writer.id(1, member),
    read: fields => ({ kind: 'goodbye', member: fields.only(1, readId) }),
  },
  ack: {
    field: 9,
    limitBytes: Infinity,
    write: (writer, { received, applied, exceptions }) => {
      writer.listed(1, received)
      writer.listed(2, applied)
      for (const { number, reason } of exceptions) {
        writer.nested(3, () => {
          writer.listed(1, number)
          writer.listed(2, EXCEPTIONS.indexOf(reason))
        })
      }
    },
    read: fields => ({
      kind: 'ack',
      received: fields.number(1),
      applied: fields.number(2),
      exceptions: fields.list(3, readException, LIMITS.ackExceptions),
    }),
  },
}

function readKnown(reader: FieldReader): FrameOf<'welcome'>['known'][number] {
  const known = nestedFields(reader)
  return { member: known.only(1, readMember), absent: known.flag(2) }
}

function readException(reader: FieldReader): FrameOf<'ack'>['exceptions'][number] {
  const exception = nestedFields(reader)
  return { number: exception.number(1), reason: named(EXCEPTIONS, exception.number(2), 'The reason') }
}

const BY_FIELD = new Map<number, Pick<FrameCodec<Frame>, 'limitBytes' | 'read'>>(
  Object.values(CODECS).map(each => [each.field, each]),
)

/** Encodes a frame with its length, to be written to any number of connections. @throws {ProtocolError} */
export function encodeFrame(frame: Frame): Uint8Array {
  if (frame.kind === 'message') return encodeMessage(frame.topic, frame.ack, frame.payload)
  const ack = frame.kind === 'ack' ? encodePlainAck(frame) : undefined
  if (ack !== undefined) return ack
  const codec = CODECS[frame.kind] as FrameCodec<Frame>
  const writer = new FieldWriter(true)
  writer.nested(codec.field, () => codec.write(writer, frame))
  const bytes = writer.finish()
  bytes.writeUInt32BE(bytes.length - PREFIX_BYTES)
  // This throws if the other members would refuse the frame.
  if (frame.kind === 'hello' || frame.kind === 'heartbeat' || frame.kind === 'refused') decodeFrame(bytes, PREFIX_BYTES)
  return bytes
}

/**
 * Decodes the frame between `start` and `end`, without its length. Returns undefined for a kind that this version does
 * not know. Byte fields are views of `bytes`. It throws nothing but ProtocolError.
 */
export function decodeFrame(bytes: Uint8Array, start = 0, end: number = bytes.length): Frame | undefined {
  const plain = readPlainMessage(bytes, start, end) ?? readPlainAck(bytes, start, end)
  if (plain !== undefined) return plain
  const reader = new FieldReader(bytes.subarray(start, end))
  let frame: Frame | undefined
  for (let field = reader.next(reader.length); field !== 0; field = reader.next(reader.length)) {
    const codec = BY_FIELD.get(field)
    if (codec === undefined && field !== MESSAGE_FIELD) {
      reader.skip()
      continue
    }
    if (frame !== undefined) throw new ProtocolError('Two kinds in one frame')
    const body = reader.view(codec?.limitBytes ?? Infinity)
    frame = codec === undefined ? decodeMessage(body) : codec.read(new MessageFields(new FieldReader(body)))
  }
  return frame
}
