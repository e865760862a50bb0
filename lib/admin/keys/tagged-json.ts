import { Buffer } from 'node:buffer'
import { types } from 'node:util'

/** A value can refer to the same object again and again, so its JSON can be far larger than it is. */
const ITEMS_MAX = 200_000
const DEPTH_MAX = 100

/**
 * A value as JSON with the same structure. What JSON lacks becomes an object with one field, such as `{ "$date": "…" }`. Undefined if it
 * is too large or too deep.
 */
export function taggedJsonOf(root: unknown): string | undefined {
  const ancestors = new Set<unknown>()
  let items = 0
  const convert = (value: unknown): unknown => {
    if (++items > ITEMS_MAX || ancestors.size > DEPTH_MAX) throw new RangeError('The value is too large')
    if (typeof value !== 'object' || value === null) return primitiveOf(value)
    if (ancestors.has(value)) return { $circular: true }
    ancestors.add(value)
    const converted = objectOf(value, convert)
    ancestors.delete(value)
    return converted
  }
  try {
    return JSON.stringify(convert(root))
  } catch (error) {
    if (error instanceof RangeError) return undefined
    throw error
  }
}

function primitiveOf(value: unknown): unknown {
  if (value === undefined) return { $undefined: true }
  if (typeof value === 'bigint') return { $bigint: String(value) }
  return typeof value === 'number' && !Number.isFinite(value) ? { $number: String(value) } : value
}

function objectOf(value: object, convert: (value: unknown) => unknown): unknown {
  if (Array.isArray(value)) return Array.from(value, convert)
  if (types.isDate(value)) return { $date: value.toJSON() }
  if (types.isMap(value)) return { $map: Array.from(value, convert) }
  if (types.isSet(value)) return { $set: Array.from(value, convert) }
  if (types.isRegExp(value)) return { $regexp: String(value) }
  if (types.isNativeError(value)) return { $error: `${value.name}: ${value.message}` }
  if (types.isArrayBuffer(value)) return { $base64: Buffer.from(value).toString('base64') }
  if (types.isUint8Array(value) || types.isDataView(value))
    return { $base64: Buffer.from(value.buffer, value.byteOffset, value.byteLength).toString('base64') }
  if (types.isTypedArray(value)) return Array.from(value as Iterable<unknown>, convert)
  return Object.fromEntries(Object.entries(value).map(([name, field]) => [name, convert(field)]))
}
