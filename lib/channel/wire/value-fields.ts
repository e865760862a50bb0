/**
 * The own fields of Errors, Maps, Sets and RegExps, which msgpackr leaves out. A value that has some is stored like this:
 *
 *     c9 | length (4 bytes) | 69 | list of fields | 00 00 00 00 | value
 *
 * That is msgpackr's extension for giving the next value an id. It takes the id from the last four bytes, and never uses 0.
 * So a release that does not know the list skips it, and reads the value without the fields.
 */
import { Buffer } from 'node:buffer'

const EXT_32 = 0xc9
const ID_TYPE = 0x69
const HEAD_BYTES = 6
const UNUSED_ID = new Uint8Array(4)
const ARRAY_OF_TWO = Uint8Array.of(0x92)

/** One field of an object somewhere in a value. */
export type Field = readonly [owner: object, name: string, value: unknown]

/** Makes the stored form from the two items of an encoded `[value, fields]`. */
export function wrapFields(value: Uint8Array, fields: Uint8Array): Uint8Array {
  const head = Buffer.of(EXT_32, 0, 0, 0, 0, ID_TYPE)
  head.writeUInt32BE(fields.length + UNUSED_ID.length, 1)
  return Buffer.concat([head, fields, UNUSED_ID, value])
}

/** Turns the stored form back into an encoded `[value, fields]`. Undefined if the value has no fields. */
export function unwrapFields(bytes: Buffer): Buffer | undefined {
  if (bytes[0] !== EXT_32 || bytes[HEAD_BYTES - 1] !== ID_TYPE) return undefined
  const valueAt = HEAD_BYTES + bytes.readUInt32BE(1)
  return Buffer.concat([ARRAY_OF_TWO, bytes.subarray(valueAt), bytes.subarray(HEAD_BYTES, valueAt - UNUSED_ID.length)])
}

/** Puts decoded fields on their owners, and returns the value. */
export function restoreFields([root, fields]: readonly [unknown, readonly Field[]]): unknown {
  for (const [owner, name, value] of fields) {
    // An assignment to `__proto__` would change the prototype.
    Reflect.defineProperty(owner, name, { value, writable: true, enumerable: true, configurable: true })
  }
  return root
}
