import { Buffer } from 'node:buffer'
import { type Hash64, hashOf } from '../../base/collections/hash64.js'
import { ProtocolError } from '../../base/errors.js'
import { tribeline as proto } from '../../channel/wire/generated/schema.js'
import { atMost, type Decoded, encode } from '../../channel/wire/protobuf.js'
import { varintBytes, writeVarint } from '../../channel/wire/varint.js'
import { BUCKETS } from '../records/bucket-index.js'
import { PackedRecord } from '../records/packed-record.js'
import { encodeFields, keyFields, readKey, readTombstone, tombstoneFields } from './entry-codec.js'
import type { BucketPart, ReplicationMessage } from './messages.js'

type ChunkMessage = Extract<ReplicationMessage, { kind: 'reconcileChunk' }>
type PieceMessage = Extract<ReplicationMessage, { kind: 'imagePiece' }>

/**
 * Encodes one message of a state transfer. Large records become pieces of their own without a copy. With small records it is 1.3
 * times as fast as protobufjs (`npm run bench -- codec`).
 */
export function encodeChunk({ parts, ...chunk }: Omit<ChunkMessage, 'kind'>, kind: number): Uint8Array[] {
  const heads = parts.map(headOf)
  const sizes = parts.map(({ records }, index) => records.reduce(addRecordBytes, heads[index]!.length))
  const [first, last] = [
    encodeFields({ kind, id: chunk.id }),
    encodeFields({ last: chunk.last }, { round: chunk.number }),
  ]
  let length = first.length + last.length
  for (const size of sizes) length += 2 + varintBytes(size) + size
  for (const { records } of parts) for (const { apartBytes } of records) length -= apartBytes
  const pieces: Uint8Array[] = []
  const bytes = Buffer.allocUnsafeSlow(length)
  bytes.set(first)
  let from = 0
  const leave = (piece: Uint8Array, at: number): void => {
    pieces.push(bytes.subarray(from, at), piece)
    from = at
  }
  let at = first.length
  for (const [index, { records }] of parts.entries()) {
    at = writeVarint(bytes, writeVarint(bytes, at, (18 << 3) | 2), sizes[index]!)
    bytes.set(heads[index]!, at)
    at += heads[index]!.length
    for (const record of records) {
      at = record.write(bytes, writePackedHead(bytes, at, record), leave)
      bytes[at] = 7 << 3
      at = writeVarint(bytes, at + 1, record.ageMs)
    }
  }
  bytes.set(last, at)
  pieces.push(from === 0 ? bytes : bytes.subarray(from))
  return pieces
}

/** Encodes a piece of an image, without a copy of its bytes. */
export function encodeImagePiece({ id, number, offset, bytes }: PieceMessage, kind: number): Uint8Array[] {
  const head = encodeFields({ kind, id, round: number, offset })
  if (bytes.length === 0) return [head]
  const prefix = Buffer.allocUnsafe(2 + varintBytes(bytes.length))
  writeVarint(prefix, writeVarint(prefix, 0, (40 << 3) | 2), bytes.length)
  return [Buffer.concat([head, prefix]), bytes]
}

/** The fields of a part except its records. */
function headOf({ bucket, after, upTo, keys, tombstones }: BucketPart): Uint8Array {
  return encode(proto.replication.BucketPart, {
    bucket,
    ...(after !== undefined && { after: keyFields(after) }),
    ...(upTo !== undefined && { upTo: keyFields(upTo) }),
    keys: keys.map(keyFields),
    tombstones: tombstones.map(([key, dot]) => tombstoneFields(key, dot)),
  })
}

function addRecordBytes(sum: number, { length, ageMs, hash }: PackedRecord): number {
  const prefix = hash === undefined ? 1 : 10
  return sum + prefix + varintBytes(length) + length + 1 + varintBytes(ageMs)
}

/** Writes the fields before a packed record: its hash, so that the receiver need not make it, and its length. */
function writePackedHead(bytes: Buffer, start: number, record: PackedRecord): number {
  const { hash, length } = record
  let at = start
  if (hash !== undefined) {
    bytes[at] = (8 << 3) | 1
    bytes.writeUInt32LE(hash.low, at + 1)
    bytes.writeUInt32LE(hash.high, at + 5)
    at += 9
  }
  bytes[at] = (6 << 3) | 2
  return writeVarint(bytes, at + 1, length)
}

/** Reads a part of a bucket. */
export function readPart(part: Decoded<proto.replication.BucketPart.$Properties>): BucketPart {
  const { agesMs, hashes } = part
  if (agesMs.length !== part.records.length) throw new ProtocolError('Every record has an age')
  const records = atMost(part.records).map((bytes, index) => {
    // If some records have no hash, it is not known which. `decode` reads a fixed64 as two halves.
    const hash = hashes.length === agesMs.length ? (hashes[index] as unknown as Hash64) : undefined
    const record = new PackedRecord(bytes as Buffer, agesMs[index]!, hash)
    // This checks the record now. So a message is either merged completely or refused.
    void record.summary
    return record
  })
  return {
    bucket: readBucket(part.bucket),
    after: part.after === null ? undefined : readKey(part.after),
    upTo: part.upTo === null ? undefined : readKey(part.upTo),
    keys: atMost(part.keys).map(readKey),
    tombstones: atMost(part.tombstones).map(readTombstone),
    records,
  }
}

/** Reads the number of a bucket. @throws {ProtocolError} if there is no such bucket */
export function readBucket(bucket: number): number {
  if (bucket >= BUCKETS) throw new ProtocolError('No such bucket')
  return bucket
}

/** Encodes the hashes of all buckets, 8 bytes each. */
export function packHashes(hashes: readonly Hash64[]): Uint8Array {
  const bytes = new Uint8Array(BUCKETS * 8)
  const view = new DataView(bytes.buffer)
  hashes.forEach(({ high, low }, index) => {
    view.setUint32(index * 8, high)
    view.setUint32(index * 8 + 4, low)
  })
  return bytes
}

/** Decodes the hashes of all buckets. */
export function unpackHashes(bytes: Uint8Array): Hash64[] {
  if (bytes.length !== BUCKETS * 8) throw new ProtocolError('Bucket hashes have another size')
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength)
  return new Array(BUCKETS).fill(0).map((_, index) => hashOf(view.getUint32(index * 8), view.getUint32(index * 8 + 4)))
}

/** Encodes a list of buckets, with one bit for each bucket. */
export function packBits(buckets: readonly number[]): Uint8Array {
  const bytes = new Uint8Array(BUCKETS / 8)
  for (const bucket of buckets) bytes[bucket >> 3]! |= 1 << (bucket & 7)
  return bytes
}

/** Decodes a list of buckets. */
export function unpackBits(bytes: Uint8Array): number[] {
  if (bytes.length !== BUCKETS / 8) throw new ProtocolError('Bucket marks have another size')
  const result: number[] = []
  for (let bucket = 0; bucket < BUCKETS; bucket++) if ((bytes[bucket >> 3]! >> (bucket & 7)) & 1) result.push(bucket)
  return result
}
