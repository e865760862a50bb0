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

/** Finds the fields that msgpackr leaves out. It visits the objects that msgpackr does, and those in the fields. */
export function fieldsIn(root: unknown, isWanted?: (owner: object, name: string) => boolean): Field[] {
  const fields: Field[] = []
  const seen = new Set<object>()
  function visit(value: unknown): void {
    if (typeof value !== 'object' || value === null || isLeaf(value) || seen.has(value)) return
    seen.add(value)
    const json = jsonOf(value)
    if (json !== value) return visit(json)
    const content = contentOf(value)
    for (const part of content ?? Object.values(value)) visit(part)
    if (content === undefined) return
    for (const name of Object.keys(value)) {
      if ((name === 'name' && value instanceof Error) || isWanted?.(value, name) === false) continue
      const field: unknown = Reflect.get(value, name)
      // A function would come back as undefined, and hide a method such as `toString`.
      if (typeof field === 'function') continue
      fields.push([value, name, field])
      visit(field)
    }
  }
  visit(root)
  return fields
}

/** Most objects contain no others, and remembering them would be the main cost of the search. */
function isLeaf(value: object): boolean {
  if (value.constructor !== Object) return value instanceof Date || ArrayBuffer.isView(value)
  for (const name in value) if (typeof (value as Record<string, unknown>)[name] === 'object') return false
  return true
}

const WITHOUT_TO_JSON: readonly unknown[] = [Object, Map, Set, Error, RegExp]

/** What msgpackr encodes in place of an object. */
function jsonOf(value: { toJSON?: unknown }): unknown {
  if (typeof value.toJSON !== 'function' || Array.isArray(value)) return value
  return WITHOUT_TO_JSON.includes(value.constructor) ? value : value.toJSON()
}

/** What msgpackr encodes instead of an object's fields. Undefined if it encodes the fields, as for a subclass of Map. */
function contentOf(value: object): Iterable<unknown> | undefined {
  if (value instanceof Set) return value
  if (value instanceof Error) return [value.cause]
  if (value instanceof RegExp) return []
  if (value.constructor !== Map) return undefined
  const parts: unknown[] = []
  for (const [key, one] of value as Map<unknown, unknown>) parts.push(key, one)
  return parts
}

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
