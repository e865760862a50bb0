import { ProtocolError } from '../../base/errors.js'
import { ID_BYTES, IdTable } from './id-table.js'
import { StringInterner } from './string-interner.js'
import { copyFrom } from './value-memory.js'
import { memoryOf } from './view.js'

/** The attribute names used last. */
const NAMES: StringInterner = new StringInterner(1_024)
/** The member ids used last. */
export const IDS: IdTable = new IdTable(256)

/**
 * What happens to values that are read. `copied`: they get memory of their own. `taken`: a large value may keep the
 * memory of the message. `lent`: they are views that are valid only during the call.
 */
export type ValueLease = 'copied' | 'taken' | 'lent'

/** Reads the fields of deltas and packed records in place. It checks every length, and throws nothing but ProtocolError. */
export class FieldReader {
  readonly #bytes: Uint8Array
  readonly #length: number
  readonly lease: ValueLease
  #at: number
  #wire = 0

  constructor(bytes: Uint8Array, at = 0, lease: ValueLease = 'copied') {
    this.#bytes = bytes
    this.lease = lease
    this.#length = bytes.length
    this.#at = at
  }

  get bytes(): Uint8Array {
    return this.#bytes
  }

  get at(): number {
    return this.#at
  }

  get length(): number {
    return this.#length
  }

  /** The number of the next field before `end`, or 0 if there is none. */
  next(end: number): number {
    if (this.#at >= end) {
      if (this.#at > end) throw new ProtocolError('A field runs over its message')
      return 0
    }
    const tag = this.#varint32()
    const wire = tag & 7
    this.#wire = wire
    const field = tag >>> 3
    if (field === 0 || wire === 3 || wire === 4 || wire > 5) throw new ProtocolError('Bad field tag')
    return field
  }

  uint32(): number {
    if (this.#wire !== 0) throw wrongType()
    return this.#varint32()
  }

  /** A whole number up to 2^53 - 1. */
  uint53(): number {
    if (this.#wire !== 0) throw wrongType()
    let value = 0
    for (let scale = 1; scale < 2 ** 56; scale *= 128) {
      if (this.#at >= this.#length) throw cutOff()
      const byte = this.#bytes[this.#at++]!
      value += (byte & 127) * scale
      if (byte < 128 && value <= Number.MAX_SAFE_INTEGER) return value
      if (byte < 128) break
    }
    throw new ProtocolError('A number is too large')
  }

  view(limit: number): Uint8Array {
    const length = this.#limited(limit)
    const at = this.#advance(length)
    const bytes = this.#bytes
    return new Uint8Array(memoryOf(bytes), bytes.byteOffset + at, length)
  }

  /** A copy of the bytes of a field. A view of a small value would keep the whole message in memory. */
  copy(limit: number): Uint8Array {
    return this.copyOf(this.pass(limit), this.#at)
  }

  /** A copy of bytes that `pass` has skipped. */
  copyOf(start: number, end: number): Uint8Array {
    const bytes = this.#bytes
    const length = end - start
    // A value that is nearly all of its memory can stay where it is.
    const isAlone = this.lease === 'taken' && 8 * length >= 7 * bytes.buffer.byteLength
    return isAlone ? new Uint8Array(bytes.buffer, bytes.byteOffset + start, length) : copyFrom(bytes, start, length)
  }

  /** Skips the bytes of a field. Returns where they begin. They end at `at`. */
  pass(limit: number): number {
    return this.#advance(this.#limited(limit))
  }

  text(limit: number): string {
    const length = this.#limited(limit)
    const at = this.#advance(length)
    return NAMES.utf8(this.#bytes, at, at + length)
  }

  /** A member's id, or `''` if the field is empty. */
  id(): string {
    const length = this.#limited(ID_BYTES)
    const at = this.#advance(length)
    if (length === 0) return ''
    if (length !== ID_BYTES) throw new ProtocolError('A member id has 16 bytes')
    return IDS.at(this.#bytes, at)
  }

  /** Enters a nested message. Returns where it ends. */
  nested(): number {
    const length = this.#lengthOf()
    return this.#at + length
  }

  /** Skips the next bytes if they repeat those between `start` and `end`. Returns whether they do. */
  skipRepeated(start: number, end: number): boolean {
    const bytes = this.#bytes
    let at = this.#at
    if (end - start > this.#length - at) return false
    for (let from = start; from < end; from++) if (bytes[at++] !== bytes[from]) return false
    this.#at = at
    return true
  }

  /** Goes back to an earlier place between two fields. */
  rewind(at: number): void {
    this.#at = at
  }

  /** Skips a field that this version does not know. */
  skip(): void {
    if (this.#wire === 2) this.#advance(this.#lengthOf())
    else if (this.#wire === 0) this.#varint32()
    else this.#advance(this.#wire === 1 ? 8 : 4)
  }

  #limited(limit: number): number {
    const length = this.#lengthOf()
    if (length > limit) throw new ProtocolError(`${length} bytes where ${limit} are allowed`)
    return length
  }

  #lengthOf(): number {
    if (this.#wire !== 2) throw wrongType()
    const length = this.#varint32()
    if (length > this.#length - this.#at) throw new ProtocolError('A length exceeds the message')
    return length
  }

  /** If the number is longer, only its lower 32 bits count, as in protobuf. */
  #varint32(): number {
    let value = 0
    for (let shift = 0; shift < 70; shift += 7) {
      if (this.#at >= this.#length) throw cutOff()
      const byte = this.#bytes[this.#at++]!
      if (shift < 32) value |= (byte & 127) << shift
      if (byte < 128) return value >>> 0
    }
    throw new ProtocolError('A number does not end')
  }

  /** Moves on by `count` bytes. Returns the old place. */
  #advance(count: number): number {
    const at = this.#at
    if (count > this.#length - at) throw cutOff()
    this.#at = at + count
    return at
  }
}

function cutOff(): ProtocolError {
  return new ProtocolError('The message is cut off')
}

function wrongType(): ProtocolError {
  return new ProtocolError('A field has the wrong type')
}
