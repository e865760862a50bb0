import type { MemberId } from '../../channel/membership/member.js'
import { FieldReader, IDS, NAMES } from '../../channel/wire/protobuf-reader.js'
import { ID_FIELD_BYTES, textBytes } from '../../channel/wire/protobuf-writer.js'
import { decodeNumber } from '../../channel/wire/text.js'
import type { Context } from '../model/delta.js'
import type { Stamp } from '../model/stamp.js'
import { AttributeReader, NO_VALUE, readApplied } from './attribute-reader.js'

/** The first byte of each of these fields. */
const ORIGIN = 0x12
const ATTRIBUTE = 0x1a
const APPLIED = 0x22
const VALUE = 0x32
const LARGE = 0x38
/** This field of an attribute exists only in memory. It replaces the value by its place in a `LargeList`. */
export const LARGE_FIELD: number = LARGE >> 3

/** One of 32 bits, by the length and the last byte of a name. All bits if that byte is not known without encoding the name. */
export function nameBit(name: string): number {
  const last = name.charCodeAt(name.length - 1)
  return last < 128 ? 1 << (textBytes(name) + last) : -1
}

/**
 * Moves over the attributes of a packed record, and decodes only what is asked for. The record must be one that `RecordMerge` has
 * written or `summarize` has accepted, because the cursor relies on the order of the fields and checks nothing.
 */
export class AttributeCursor {
  readonly bytes: Uint8Array
  /** The field of the present attribute lies between these, and its content begins at `contentAt`. */
  start = 0
  contentAt = 0
  end: number
  /** Set by {@link findValue}: where the field of the value begins, where its bytes do, and its place if it is a large one. */
  valueFieldAt = 0
  valueAt: number = NO_VALUE
  large = -1
  /** Where the record and its list of origins begin. */
  readonly recordAt: number
  readonly originsAt: number
  readonly #attributesAt: number
  readonly #recordEnd: number
  #origins: MemberId[] | undefined
  #nameAt = 0
  #nameEnd = 0
  /** The end of the varint that was read last. */
  #at = 0

  constructor(bytes: Uint8Array, start: number, end: number) {
    let at = (this.originsAt = start + 2 + bytes[start + 1]!)
    while (at < end && bytes[at] === ORIGIN) at += ID_FIELD_BYTES
    this.bytes = bytes
    this.recordAt = start
    this.end = this.#attributesAt = at
    this.#recordEnd = end
  }

  /** Goes to the next attribute. Returns false after the last one. `bits`: it may skip names whose {@link nameBit} is not among them. */
  next(bits = -1): boolean {
    const { bytes } = this
    for (let start = this.end; start < this.#recordEnd && bytes[start] === ATTRIBUTE; start = this.end) {
      let at = start + 1
      let length = 0
      for (let shift = 0, byte = 128; byte > 127; shift += 7) length |= ((byte = bytes[at++]!) & 127) << shift
      this.end = at + (length >>> 0)
      const short = bytes[at + 1]!
      if (short < 128 ? ((bits >>> (short + bytes[at + 1 + short]!)) & 1) === 0 : bits === 0) continue
      this.start = start
      this.contentAt = at
      const nameLength = this.#varint(at + 1)
      this.#nameAt = this.#at
      this.#nameEnd = this.#at + nameLength
      return true
    }
    return false
  }

  /** Goes back to before the first attribute. */
  rewind(): this {
    this.end = this.#attributesAt
    return this
  }

  /** Goes to the attribute with this name, if there is one. */
  seek(name: string): boolean {
    this.end = this.#attributesAt
    for (const bits = nameBit(name); this.next(bits);) if (this.hasName(name)) return true
    return false
  }

  /** Makes no string for an ASCII name. */
  hasName(name: string): boolean {
    const { bytes, nameLength } = this
    for (let at = 0; at < nameLength; at++) {
      const byte = bytes[this.#nameAt + at]!
      if (byte > 127) return this.name === name.toWellFormed()
      if (byte !== name.charCodeAt(at)) return false
    }
    return nameLength === name.length
  }

  get nameLength(): number {
    return this.#nameEnd - this.#nameAt
  }

  get name(): string {
    return NAMES.utf8(this.bytes, this.#nameAt, this.#nameEnd)
  }

  get stamp(): Stamp {
    const reader = new FieldReader(this.bytes, this.start)
    reader.next(this.end)
    return new AttributeReader(reader, this.origins).read().stamp
  }

  /** Returns false if the attribute was removed. The bytes of a value end with the attribute. */
  findValue(): boolean {
    const { bytes, end } = this
    let at = this.#nameEnd
    // The fields of the stamp are varints.
    while (at < end && bytes[at]! < VALUE) for (at++; bytes[at++]! > 127;);
    const number = at < end ? this.#varint(at + 1) : 0
    this.valueFieldAt = at
    this.valueAt = at < end && bytes[at] === VALUE ? this.#at : NO_VALUE
    this.large = at < end && bytes[at] === LARGE ? number : -1
    return at < end
  }

  /** The number that an attribute holds as text, or 0 without the attribute. */
  number(name: string): number {
    if (!this.seek(name) || !this.findValue()) return 0
    return this.large === -1 ? decodeNumber(this.bytes, this.valueAt, this.end) : Number.NaN
  }

  /** The members to which the stamps and the context refer by place. */
  get origins(): readonly MemberId[] {
    if (this.#origins !== undefined) return this.#origins
    const origins = new Array<MemberId>((this.#attributesAt - this.originsAt) / ID_FIELD_BYTES)
    for (let place = 0; place < origins.length; place++)
      origins[place] = IDS.at(this.bytes, this.originsAt + place * ID_FIELD_BYTES + 2)
    return (this.#origins = origins)
  }

  /** Reads the context, which follows the attributes, and leaves `end` behind it. */
  context(): Context {
    this.next(0)
    const reader = new FieldReader(this.bytes, this.end)
    // It usually has each origin. An array that grows by `push` would reserve 17 places.
    const context = new Array<[MemberId, number]>(this.origins.length)
    let count = 0
    for (; this.end < this.#recordEnd && this.bytes[this.end] === APPLIED; this.end = reader.at) {
      reader.next(this.#recordEnd)
      context[count] = readApplied(reader, this.origins, count++)
    }
    context.length = count
    return context
  }

  #varint(start: number): number {
    let value = 0
    let byte = 128
    let at = start
    for (let shift = 0; byte > 127; shift += 7) value |= ((byte = this.bytes[at++]!) & 127) << shift
    this.#at = at
    return value >>> 0
  }
}
