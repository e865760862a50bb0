import { Buffer } from 'node:buffer'
import protobuf from 'protobufjs/minimal.js'
import { ProtocolError } from '../../base/errors.js'
import type { MemberId } from '../membership/member.js'
import { ID_BYTES } from './id-table.js'
import { IDS } from './protobuf-reader.js'

/** A message as protobufjs decodes it: a missing field has its default, or is null if it is a message or `optional`. */
export type Decoded<T> = T extends Scalar
  ? T
  : { readonly [Key in keyof T]-?: DecodedField<Exclude<T[Key], undefined>> }
type DecodedField<T> = T extends Scalar ? T : T extends readonly (infer Entry)[] ? Decoded<Entry>[] : Decoded<T> | null
type Scalar = Uint8Array | string | number | boolean | null

/** What protobufjs has compiled for a message of a `.proto` file. */
interface MessageType<Fields> {
  encode(fields: Fields, writer?: protobuf.Writer): protobuf.Writer
  decode(reader: protobuf.Reader): unknown
}

/** Largest number of entries in a list. */
const ENTRIES_MAX = 65_536
/** Two bytes can make an object. So the number of fields, nested ones included, limits the memory for a message. */
const FIELDS_MAX = 1_048_576

class BoundedReader extends protobuf.BufferReader {
  fieldsLeft = FIELDS_MAX
  override discardUnknown = true

  override tag(): number {
    if (this.fieldsLeft-- === 0) throw new ProtocolError('A message has too many fields')
    return super.tag()
  }

  override uint64(): protobuf.Long {
    const read = super.uint64() as protobuf.Long | number
    const value = typeof read === 'number' ? read : (read.high >>> 0) * 2 ** 32 + (read.low >>> 0)
    if (value > Number.MAX_SAFE_INTEGER) throw new ProtocolError('A number is too large')
    return value as unknown as protobuf.Long
  }

  /** A `Hash64`, whether or not the application has given protobufjs its `Long`. */
  override fixed64(): protobuf.Long {
    return { low: this.fixed32(), high: this.fixed32() } as protobuf.Long
  }

  /** Bytes that are not UTF-8 become U+FFFD. */
  override stringVerify(): string {
    return this.string()
  }

  override uint32s = refusePacked
  override uint64s = refusePacked
  override fixed64s = refusePacked
}

/** No member packs a list, and its entries would not be counted. */
function refusePacked(): never {
  throw new ProtocolError('A field has the wrong type')
}

/** Decodes a message. Its byte fields are views of `bytes`. It throws nothing but ProtocolError. */
export function decode<Fields>(
  type: MessageType<Fields>,
  bytes: Uint8Array,
  fieldsMax: number = FIELDS_MAX,
): Decoded<Fields> {
  const reader = new BoundedReader(Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length))
  reader.fieldsLeft = fieldsMax
  try {
    return type.decode(reader) as Decoded<Fields>
  } catch (error) {
    throw error instanceof ProtocolError ? error : new ProtocolError(`Unreadable message: ${(error as Error).message}`)
  }
}

/** Encodes one message. Within each part, the fields are in the order of their numbers. */
export function encode<Fields>(type: MessageType<Fields>, ...parts: NoInfer<Fields>[]): Buffer {
  const writer = protobuf.Writer.create()
  for (const part of parts) type.encode(part, writer)
  return writer.finish() as Buffer
}

/** @throws {ProtocolError} if the field is missing */
export function given<T>(field: T | null): T {
  if (field === null) throw new ProtocolError('A message lacks its content')
  return field
}

/** @throws {ProtocolError} if a list has more than `limit` entries, or a string or value more bytes */
export function atMost<T extends { readonly length: number }>(field: T, limit: number = ENTRIES_MAX): T {
  const length = typeof field === 'string' ? Buffer.byteLength(field) : field.length
  if (length <= limit) return field
  throw new ProtocolError(Array.isArray(field) ? 'A list is too long' : `${length} bytes where ${limit} are allowed`)
}

/** @throws {ProtocolError} if the bytes are no id */
export function readId(bytes: Uint8Array): MemberId {
  if (bytes.length !== ID_BYTES) throw new ProtocolError('A member id has 16 bytes')
  return IDS.at(bytes, 0)
}
