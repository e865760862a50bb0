import { Buffer } from 'node:buffer'
import { SmallMap } from '../../lib/base/collections/small-map.js'
import { decodeBySchema, decodeFrame, encodeBySchema, encodeFrame } from '../../lib/channel/wire/codec.js'
import { PREFIX_BYTES } from '../../lib/channel/wire/frame.js'
import { tribeline as proto } from '../../lib/channel/wire/generated/schema.js'
import type { Frame } from '../../lib/channel/wire/messages.js'
import { decode, encode, readId } from '../../lib/channel/wire/protobuf.js'
import { idBytes } from '../../lib/channel/wire/protobuf-writer.js'
import { decodeFields, encodeFields, keyFields, readKey } from '../../lib/replication/messages/entry-codec.js'
import { decodeMessage, encodeMessage, encodePieces } from '../../lib/replication/messages/message-codec.js'
import type { Delta, RecordSnapshot } from '../../lib/replication/model/delta.js'
import { creationDot } from '../../lib/replication/model/record-key.js'
import { NEVER } from '../../lib/replication/model/stamp.js'
import { PackedRecord } from '../../lib/replication/records/packed-record.js'
import { packSnapshot } from '../../lib/replication/records/record-packer.js'

/** One way to encode and decode something. */
export interface Codec {
  readonly encode: () => Uint8Array
  readonly decode: (bytes: Uint8Array) => unknown
}

/** The same bytes by hand-written code, and by protobufjs. For deltas and records, protobufjs leaves out most checks. */
export type CodecPair = readonly [byHand: Codec, bySchema: Codec]

const origin = '0123456789abcdef0123456789abcdef'
const stamp = { origin, seq: 41, wallMs: 1_790_000_000_000, counter: 3 }
const value = Buffer.alloc(256, 1)
const NAMES = ['user', 'cart', 'cookie', 'flash']
const RECORD: RecordSnapshot = {
  key: `${origin}#7`,
  attributes: NAMES.map(name => [name, { stamp, value }]),
  context: [[origin, 41]],
  access: stamp,
  ageMs: 0,
  limit: NEVER,
}

/** Each message that has hand-written code. */
export const HAND_CODECS: Readonly<Record<string, CodecPair>> = {
  'message frame': framePair({ kind: 'message', topic: '~sessions', ack: 2, payload: value }),
  'ack frame': framePair({ kind: 'ack', received: 1_234, applied: 1_234, exceptions: [] }),
  'delta that writes': deltaPair('write', 7, ['cart']),
  'delta that creates': deltaPair('create', stamp.seq, NAMES),
  record: recordPair(),
  'chunk of 200 records': chunkPair(200),
}

function framePair(frame: Frame): CodecPair {
  return [
    { encode: () => encodeFrame(frame), decode: bytes => decodeFrame(bytes, PREFIX_BYTES) },
    { encode: () => encodeBySchema(frame), decode: bytes => decodeBySchema(bytes.subarray(PREFIX_BYTES)) },
  ]
}

function deltaPair(kind: 'create' | 'write', created: number, names: readonly string[]): CodecPair {
  const key = `${origin}#${created}`
  const delta: Delta = { kind, key, stamp, deps: [], writes: new SmallMap(names.map(name => [name, value])) }
  const { seq, wallMs, counter } = stamp
  const isWrite = kind === 'write'
  const bySchema: Codec = {
    encode: () => {
      const writes = names.map(name => ({ name, value }))
      const keySeq = isWrite ? creationDot(key).seq : 0
      return encodeFields({
        kind: 1,
        delta: { kind: Number(isWrite), origin: idBytes(origin), seq, wallMs, counter, keySeq, writes },
      })
    },
    decode: bytes => {
      const read = decodeFields(bytes).delta!
      return [readId(read.origin), new SmallMap(read.writes.map(write => [write.name, write.value]))]
    },
  }
  return [
    { encode: () => encodeMessage({ kind: 'delta', delta }), decode: bytes => decodeMessage(bytes, 'lent') },
    bySchema,
  ]
}

function recordPair(): CodecPair {
  const { seq, wallMs, counter } = stamp
  const hash = { high: 1, low: 2 }
  const bySchema: Codec = {
    encode: () =>
      encode(proto.replication.Record, {
        key: keyFields(RECORD.key),
        origins: [idBytes(origin)],
        attributes: NAMES.map(name => ({ name, wallMs, counter, seq, value })),
        context: [{ seq }],
        access: { origin: idBytes(origin), wallMs, counter },
      }),
    decode: bytes => readKey(decode(proto.replication.Record, bytes).key),
  }
  return [
    { encode: () => packSnapshot(RECORD), decode: bytes => new PackedRecord(bytes as Buffer, 0, hash).key },
    bySchema,
  ]
}

/** Only its encoder is hand-written. */
function chunkPair(count: number): CodecPair {
  const records = Array.from({ length: count }, () => new PackedRecord(Buffer.from(packSnapshot(RECORD)), 9))
  const parts = [{ bucket: 1, after: undefined, upTo: undefined, keys: [], tombstones: [], records }]
  const part = (): proto.replication.BucketPart.$Properties => ({
    bucket: 1,
    records: records.map(({ bytes }) => bytes),
    agesMs: records.map(({ ageMs }) => ageMs),
  })
  return [
    {
      encode: () => encodePieces({ kind: 'reconcileChunk', id: 1, parts, last: true, number: 1 })[0]!,
      decode: decodeMessage,
    },
    { encode: () => encodeFields({ kind: 16, id: 1, parts: [part()], last: true, round: 1 }), decode: decodeMessage },
  ]
}
