import { Buffer } from 'node:buffer'
import type { Hash64 } from '../../base/collections/hash64.js'
import type { MemberId } from '../../channel/membership/member.js'
import { APART_BYTES } from '../../channel/wire/hot-frames.js'
import {
  ID_FIELD_BYTES,
  nest,
  nestedBytes,
  textBytes,
  uintBytes,
  writeId,
  writeText,
  writeUint,
} from '../../channel/wire/protobuf-writer.js'
import type { AttributeState, RecordSnapshot } from '../model/delta.js'
import { type RecordKey, seqOf } from '../model/record-key.js'
import { type AccessStamp, NEVER } from '../model/stamp.js'
import { PackedRecord } from './packed-record.js'

/** Up to so many origins are searched one by one. Above this, a Map finds them. */
const LISTED_MAX = 8

interface Packable {
  readonly key: RecordKey
  readonly attributes: { readonly cells: readonly ({ readonly name: string } & AttributeState)[] }
  readonly context: Iterable<readonly [origin: MemberId, seq: number]>
  readonly access: AccessStamp
  readonly limit: AccessStamp
}

/** Writes a record as a `Record` of `replication.proto`. Adds up the length first, so that each byte is written once. */
export class RecordPacker {
  readonly #record: Packable
  readonly #ageMs: number
  /** The origins in this record. Attributes and context refer to them by place. */
  readonly #origins: MemberId[] = []
  /** For each origin, its place. Only if there are many. */
  #places: Map<MemberId, number> | undefined
  /** The origin of the last lookup. Most records have only one. */
  #last: MemberId = ''
  #lastIndex = 0
  readonly #sizes: number[] = []
  readonly length: number
  /** How many of these bytes are large values, which need not be copied. */
  apartBytes = 0

  /** `ageMs` is the time since the last access, in milliseconds. If it is 0, it is left out. */
  constructor(record: Packable, ageMs = 0) {
    this.#record = record
    this.#ageMs = ageMs
    this.length = this.#measure()
  }

  /** See `RecordSummary.accessLength`. */
  get accessLength(): number {
    const { access, limit } = this.#record
    return access === NEVER || limit !== NEVER || this.#ageMs > 0 ? 0 : nestedBytes(accessBytes(access))
  }

  /**
   * Writes the record at `start` and returns where it ends. If `leave` is given, large values are not copied: `leave`
   * is called with each of them and the place where it belongs.
   */
  write(bytes: Buffer, start: number, leave?: (value: Uint8Array, at: number) => void): number {
    const { key, attributes, context, access, limit } = this.#record
    const seq = seqOf(key)
    let at = nest(bytes, start, 1, ID_FIELD_BYTES + uintBytes(seq))
    at = writeUint(bytes, writeId(bytes, at, 1, key), 2, seq)
    for (const origin of this.#origins) at = writeId(bytes, at, 2, origin)
    let index = 0
    for (const { name, stamp, value } of attributes.cells) {
      at = nest(bytes, at, 3, this.#sizes[index++]!)
      bytes[at++] = (1 << 3) | 2
      at = writeText(bytes, at, name)
      at = writeUint(bytes, at, 2, this.#indexOf(stamp.origin))
      at = writeUint(bytes, at, 3, stamp.wallMs)
      at = writeUint(bytes, at, 4, stamp.counter)
      at = writeUint(bytes, at, 5, stamp.seq)
      if (value === undefined) continue
      at = nest(bytes, at, 6, value.length)
      if (leave !== undefined && value.length >= APART_BYTES) {
        leave(value, at)
        continue
      }
      bytes.set(value, at)
      at += value.length
    }
    for (const [origin, last] of context) {
      const place = this.#indexOf(origin)
      at = nest(bytes, at, 4, uintBytes(place) + uintBytes(last))
      at = writeUint(bytes, writeUint(bytes, at, 1, place), 2, last)
    }
    at = writeUint(bytes, packAccess(bytes, at, 5, access), 6, this.#ageMs)
    if (limit !== NEVER) at = packAccess(bytes, at, 7, limit)
    const length = leave === undefined ? this.length : this.length - this.apartBytes
    if (at !== start + length) throw new RangeError(`A record of ${length} bytes came out as ${at - start}`)
    return at
  }

  #measure(): number {
    const { key, attributes, context, access, limit } = this.#record
    let bytes = nestedBytes(ID_FIELD_BYTES + uintBytes(seqOf(key)))
    for (const { stamp } of attributes.cells) this.#list(stamp.origin)
    for (const [origin] of context) this.#list(origin)
    bytes += this.#origins.length * ID_FIELD_BYTES
    for (const cell of attributes.cells) {
      const size = this.#attributeBytes(cell)
      this.#sizes.push(size)
      bytes += nestedBytes(size)
    }
    for (const [origin, seq] of context) bytes += nestedBytes(uintBytes(this.#indexOf(origin)) + uintBytes(seq))
    bytes += nestedBytes(accessBytes(access)) + uintBytes(this.#ageMs)
    return limit === NEVER ? bytes : bytes + nestedBytes(accessBytes(limit))
  }

  #list(origin: MemberId): void {
    if (origin === this.#last || this.#indexOf(origin) !== -1) return
    const origins = this.#origins
    this.#last = origin
    this.#lastIndex = origins.length
    origins.push(origin)
    if (this.#places !== undefined) this.#places.set(origin, this.#lastIndex)
    else if (origins.length > LISTED_MAX) this.#places = new Map(origins.map((each, place) => [each, place]))
  }

  #indexOf(origin: MemberId): number {
    if (origin === this.#last) return this.#lastIndex
    const place = this.#places === undefined ? this.#origins.indexOf(origin) : (this.#places.get(origin) ?? -1)
    if (place !== -1) {
      this.#last = origin
      this.#lastIndex = place
    }
    return place
  }

  #attributeBytes({ name, stamp, value }: { readonly name: string } & AttributeState): number {
    const { origin, wallMs, counter, seq } = stamp
    const numbers = uintBytes(this.#indexOf(origin)) + uintBytes(wallMs) + uintBytes(counter) + uintBytes(seq)
    const bytes = nestedBytes(textBytes(name)) + numbers
    if (value !== undefined && value.length >= APART_BYTES) this.apartBytes += value.length
    return value === undefined ? bytes : bytes + nestedBytes(value.length)
  }
}

/** Packs a snapshot of a record with its age. */
export function packSnapshot({ attributes, ageMs, ...record }: RecordSnapshot): Buffer {
  const cells = attributes.map(([name, state]) => ({ name, ...state }))
  return bytesOf(new RecordPacker({ ...record, attributes: { cells } }, ageMs))
}

function bytesOf(packer: RecordPacker): Buffer {
  const bytes = Buffer.allocUnsafe(packer.length)
  packer.write(bytes, 0)
  return bytes
}

/** A record that is packed only when it is written into a message, without copying its large values. Write it at once. */
export class LooseRecord extends PackedRecord {
  readonly #packer: RecordPacker

  constructor(record: Packable, ageMs: number, hash: Hash64) {
    super(NOTHING, ageMs, hash)
    this.#packer = new RecordPacker(record)
  }

  override get length(): number {
    return this.#packer.length
  }

  override get apartBytes(): number {
    return this.#packer.apartBytes
  }

  override get bytes(): Buffer {
    return bytesOf(this.#packer)
  }

  override write(bytes: Buffer, start: number, leave: (piece: Uint8Array, at: number) => void): number {
    return this.#packer.write(bytes, start, leave)
  }
}

const NOTHING: Buffer = Buffer.alloc(0)

/** Length of a last access. */
export function accessBytes({ origin, wallMs, counter }: AccessStamp): number {
  return (origin === '' ? 0 : ID_FIELD_BYTES) + uintBytes(wallMs) + uintBytes(counter)
}

/** Writes the field of a last access. */
export function packAccess(bytes: Buffer, start: number, field: number, access: AccessStamp): number {
  let at = nest(bytes, start, field, accessBytes(access))
  if (access.origin !== '') at = writeId(bytes, at, 1, access.origin)
  at = writeUint(bytes, at, 2, access.wallMs)
  return writeUint(bytes, at, 3, access.counter)
}
