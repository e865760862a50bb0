/**
 * Rows as bytes, in messages and in files. The code is hand-written, so that a row goes from a message into the table without an object.
 *
 * A row is its number (4 bytes), its time (8), its end (8), the length of its block (4), and the block. A block is the length of the id
 * (4), the id, and the value. The number 0 is followed by an origin (16) instead, which holds for the next rows. All are little-endian.
 */
import { Buffer } from 'node:buffer'
import { ProtocolError } from '../../base/errors.js'
import { VALUE_BYTES_MAX } from '../../replication/records/limits.js'
import { type OriginId, SEQ_MAX } from './version-vector.js'

/** The end of a tombstone. */
export const REMOVED = -1
/** The time of a tombstone that beats every write. Up to here, a float has room for 1,024 times in each millisecond. */
export const FINAL: number = 2 ** 43
/** The length of the id comes first in a block. */
export const ID_AT = 4

const HEAD_BYTES = 24
const ORIGIN_BYTES = 20
const FIRST_BYTES = 1_024
/** A larger buffer is not kept for the next use. */
const KEPT_BYTES = 131_072

/** One write of a row. */
export interface RowVersion {
  readonly origin: OriginId
  readonly seq: number
  /** By the group's clock. The later time wins. */
  readonly time: number
  /** By the group's clock, or Infinity, or {@link REMOVED}. */
  readonly end: number
  /** The memory with its block. */
  readonly bytes: Buffer
  readonly at: number
  readonly length: number
}

/** What all rows of a table have in common. */
export interface RowShape {
  /** An id is a key and so many more bytes. Rows with the same key are found together. */
  readonly tailBytes: number
  /** Only if all values have the same length. */
  readonly valueBytes?: number
}

/** Builds the block of one row. It is valid until the next `begin`. */
export class Block {
  bytes: Buffer = Buffer.allocUnsafeSlow(FIRST_BYTES)
  length = 0
  valueAt = 0

  /** Writes the key, and leaves room for the tail and the value. */
  begin(key: string, tailBytes = 0, valueBytes = 0): this {
    const room = Math.max(FIRST_BYTES, ID_AT + 3 * key.length + tailBytes + valueBytes)
    if (room > this.bytes.length || this.bytes.length > Math.max(KEPT_BYTES, room))
      this.bytes = Buffer.allocUnsafeSlow(room)
    const { bytes } = this
    // Most keys are short and ASCII, and this loop is then faster than a call into Node.js.
    let keyBytes = 0
    for (let code = 0; keyBytes < key.length && (code = key.charCodeAt(keyBytes)) < 128;)
      bytes[ID_AT + keyBytes++] = code
    if (keyBytes < key.length) keyBytes = bytes.write(key, ID_AT)
    bytes.writeUInt32LE(keyBytes + tailBytes)
    this.valueAt = ID_AT + keyBytes + tailBytes
    this.length = this.valueAt + valueBytes
    return this
  }

  /** The block of a row without a tail. */
  of(key: string, value: Uint8Array): this {
    this.begin(key, 0, value.length).bytes.set(value, this.valueAt)
    return this
  }
}

/** Collects rows as bytes. */
export class RowWriter {
  length = 0
  #bytes = Buffer.allocUnsafeSlow(FIRST_BYTES)
  #origin: OriginId | undefined

  add({ origin, seq, time, end, bytes: block, at: from, length }: RowVersion): void {
    const room = this.length + ORIGIN_BYTES + HEAD_BYTES + length
    if (room > this.#bytes.length) this.#bytes = Buffer.concat([this.#bytes.subarray(0, this.length)], 2 * room)
    const bytes = this.#bytes
    let at = this.length
    if (origin !== this.#origin) {
      bytes.write(origin, bytes.writeUInt32LE(0, at), 'hex')
      at += ORIGIN_BYTES
      this.#origin = origin
    }
    bytes.writeUInt32LE(seq, at)
    bytes.writeDoubleLE(time, at + 4)
    bytes.writeDoubleLE(end, at + 12)
    bytes.writeUInt32LE(length, at + 20)
    copyBlock(block, from, bytes, at + HEAD_BYTES, length)
    this.length = at + HEAD_BYTES + length
  }

  /** The rows since an earlier call, at which `length` was `from`. They are valid until `clear`. */
  since(from: number): Buffer {
    this.#origin = undefined
    return this.#bytes.subarray(from, this.length)
  }

  clear(): void {
    this.length = 0
    this.#origin = undefined
    if (this.#bytes.length > KEPT_BYTES) this.#bytes = Buffer.allocUnsafeSlow(FIRST_BYTES)
  }
}

/** Reads and validates one row after the other. Its fields describe the row of the last `next`. */
export class RowReader implements RowVersion {
  readonly bytes: Buffer
  origin: OriginId = ''
  seq = 0
  time = 0
  end = 0
  at = 0
  length = 0
  readonly #shape: RowShape

  constructor(bytes: Buffer, shape: RowShape) {
    this.bytes = bytes
    this.#shape = shape
  }

  /** Returns false after the last row. @throws {ProtocolError} */
  next(): boolean {
    const { bytes } = this
    let at = this.at + this.length
    if (at === bytes.length) return false
    if (at + ORIGIN_BYTES <= bytes.length && bytes.readUInt32LE(at) === 0) {
      this.origin = bytes.toString('hex', at + 4, at + ORIGIN_BYTES)
      at += ORIGIN_BYTES
    }
    if (at + HEAD_BYTES + ID_AT > bytes.length) throw new ProtocolError('A row is incomplete')
    this.seq = bytes.readUInt32LE(at)
    this.time = bytes.readDoubleLE(at + 4)
    this.end = bytes.readDoubleLE(at + 12)
    this.length = bytes.readUInt32LE(at + 20)
    this.at = at + HEAD_BYTES
    if (!this.#hasValidHead() || !this.#hasValidBlock()) throw new ProtocolError('A row is malformed')
    return true
  }

  #hasValidHead(): boolean {
    const { origin, seq, time, end } = this
    if (origin === '' || seq < 1 || seq > SEQ_MAX || !(time >= 0)) return false
    return end === REMOVED
      ? time <= FINAL
      : time < FINAL - 1 && (end === Infinity || (Number.isSafeInteger(end) && end >= 0))
  }

  #hasValidBlock(): boolean {
    const { tailBytes, valueBytes: wanted } = this.#shape
    const idBytes = this.bytes.readUInt32LE(this.at)
    const valueBytes = this.length - ID_AT - idBytes
    if (this.at + this.length > this.bytes.length || idBytes < tailBytes || idBytes > VALUE_BYTES_MAX) return false
    if (this.end === REMOVED) return valueBytes === 0
    return wanted === undefined ? valueBytes >= 0 && valueBytes <= VALUE_BYTES_MAX : valueBytes === wanted
  }
}

/** Whether one of these rows is a tombstone. @throws {ProtocolError} */
export function hasRemoval(rows: Buffer, shape: RowShape): boolean {
  for (const row = new RowReader(rows, shape); row.next();) if (row.end === REMOVED) return true
  return false
}

/** Most blocks are so short that a loop is faster than a call into Node.js. */
export function copyBlock(from: Buffer, at: number, to: Buffer, toAt: number, length: number): void {
  if (length > 64) from.copy(to, toAt, at, at + length)
  else for (let done = 0; done < length; done++) to[toAt + done] = from[at + done]!
}
