import { Buffer } from 'node:buffer'
import type { MemberId } from '../membership/member.js'
import { ID_BYTES } from './id-table.js'
import { varintBytes, writeVarint } from './varint.js'

/** These functions write the fields of deltas and records directly into memory. Each returns the place behind them. */

/** Length of an id with its field number and its length. */
export const ID_FIELD_BYTES: number = 2 + ID_BYTES

/** Length of a number's field. A number 0 is left out. */
export function uintBytes(value: number): number {
  return value === 0 ? 0 : 1 + varintBytes(value)
}

/** Writes the field of a number, unless the number is 0. */
export function writeUint(bytes: Uint8Array, at: number, field: number, value: number): number {
  if (value === 0) return at
  bytes[at] = field << 3
  return writeVarint(bytes, at + 1, value)
}

/** Length of a field with so many bytes of content. */
export function nestedBytes(length: number): number {
  return 1 + varintBytes(length) + length
}

/** Writes the field number and the length of such a field. The content must follow. */
export function nest(bytes: Uint8Array, start: number, field: number, length: number): number {
  bytes[start] = (field << 3) | 2
  return writeVarint(bytes, start + 1, length)
}

/** Writes the field of an id. `text` is the id, or begins with it. */
export function writeId(bytes: Uint8Array, start: number, field: number, text: string): number {
  bytes[start] = (field << 3) | 2
  bytes[start + 1] = ID_BYTES
  if (text.length > 2 * ID_BYTES) readHex(text, bytes, start + 2)
  else {
    const id = idBytes(text)
    for (let i = 0; i < ID_BYTES; i++) bytes[start + 2 + i] = id[i] as number
  }
  return start + ID_FIELD_BYTES
}

/** The bytes of the ids used last. There are few members, and every delta contains an id. */
const knownIds = new Map<MemberId, Uint8Array>()
const KNOWN_IDS_MAX = 1_024
let lastId: MemberId = ''
let lastIdBytes: Uint8Array = new Uint8Array(ID_BYTES)

/** The 16 bytes of an id. They are shared, and must not be changed. */
export function idBytes(id: MemberId): Uint8Array {
  if (id === lastId) return lastIdBytes
  let bytes = knownIds.get(id)
  if (bytes === undefined) {
    bytes = new Uint8Array(ID_BYTES)
    readHex(id, bytes, 0)
    if (knownIds.size >= KNOWN_IDS_MAX) knownIds.clear()
    knownIds.set(id, bytes)
  }
  lastId = id
  lastIdBytes = bytes
  return bytes
}

/** Decodes the first 32 hex digits of a string. */
function readHex(text: string, bytes: Uint8Array, at: number): void {
  for (let i = 0; i < ID_BYTES; i++) {
    bytes[at + i] = (digit(text.charCodeAt(2 * i)) << 4) | digit(text.charCodeAt(2 * i + 1))
  }
}

/** The value of a hex digit. Letters must be in lower case. */
function digit(code: number): number {
  return code < 58 ? code - 48 : code - 87
}

/** Writes the length of a string, and the string. */
export function writeText(bytes: Buffer, start: number, text: string): number {
  const length = textBytes(text)
  const at = writeVarint(bytes, start, length)
  if (length === text.length && length <= SHORT_TEXT) {
    for (let i = 0; i < length; i++) bytes[at + i] = text.charCodeAt(i)
  } else bytes.write(text, at, length, 'utf8')
  return at + length
}

/** Up to this length, a loop over the characters is faster than a call into the engine. */
const SHORT_TEXT = 32

/** Up to this length, copying byte by byte is faster than `set`. */
const SHORT_VALUE = 12

/** Writes bytes without a length. */
export function writeBytes(bytes: Uint8Array, at: number, value: Uint8Array): number {
  const { length } = value
  if (length > SHORT_VALUE) bytes.set(value, at)
  else for (let i = 0; i < length; i++) bytes[at + i] = value[i] as number
  return at + length
}

/** Length of a string in UTF-8. */
export function textBytes(text: string): number {
  const { length } = text
  if (length > SHORT_TEXT) return Buffer.byteLength(text)
  for (let i = 0; i < length; i++) if (text.charCodeAt(i) > 127) return Buffer.byteLength(text)
  return length
}
