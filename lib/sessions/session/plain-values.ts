import { POOLED_BYTES_MAX } from '../../channel/wire/value-memory.js'
import { isOwnCodec, type SessionCodec } from './session-codec.js'

/*
 * A request that reads an object would decode it, and encode it again to detect changes. For plain data it is much cheaper to copy
 * the object from a cached original, and to compare it with that.
 */

type Plain = Record<string, unknown>

/** The cache starts anew after this many encoded bytes. */
const CACHED_BYTES_MAX = 2 ** 20
const ENTRY_BYTES = 32

/** By the identity of the stored bytes, so an entry ends with its value. The application never gets an original. */
let originals = new WeakMap<Uint8Array, object>()
let cachedBytes = 0

/** As `codec.decode`. */
export function decodeCached(codec: SessionCodec, bytes: Uint8Array): unknown {
  const original = originals.get(bytes)
  if (original !== undefined) return copyOf(original)
  const value = codec.decode(bytes)
  // A few large values would fill the cache, and an application's codec may depend on more than the bytes.
  const mayCache = bytes.length <= POOLED_BYTES_MAX && isOwnCodec(codec)
  if (!isObject(value) || !mayCache || !isPlain(value, new Set())) return value
  cachedBytes += bytes.length + ENTRY_BYTES
  if (cachedBytes > CACHED_BYTES_MAX) [originals, cachedBytes] = [new WeakMap(), 0]
  originals.set(bytes, value)
  return copyOf(value)
}

/** Whether a value is known to equal what these bytes decode to. If not, only its encoding can tell. */
export function isUnchanged(value: unknown, bytes: Uint8Array): boolean {
  const original = originals.get(bytes)
  return original !== undefined && equals(value, original)
}

/** Functions do not count. */
export function isObject(value: unknown): value is object {
  return typeof value === 'object' && value !== null
}

/** Whether it consists of object literals, arrays and dates, each of which occurs once. */
function isPlain(value: unknown, met: Set<object>): boolean {
  if (!isObject(value)) return true
  if (met.has(value)) return false
  met.add(value)
  const prototype = Object.getPrototypeOf(value)
  if (prototype !== Object.prototype && prototype !== Array.prototype) return prototype === Date.prototype
  return Object.values(value).every(one => isPlain(one, met))
}

function copyOf(original: unknown): unknown {
  if (!isObject(original)) return original
  if (Array.isArray(original)) return original.map(copyOf)
  if (original instanceof Date) return new Date(original)
  const copy: Plain = { ...original }
  for (const name of Object.keys(copy)) if (isObject(copy[name])) copy[name] = copyOf(copy[name])
  return copy
}

function equals(value: unknown, original: unknown): boolean {
  if (!isObject(original) || !isObject(value)) return Object.is(value, original)
  if (Object.getPrototypeOf(value) !== Object.getPrototypeOf(original)) return false
  if (original instanceof Date) return original.getTime() === (value as Date).getTime()
  if (Array.isArray(original)) {
    const items = value as unknown[]
    return items.length === original.length && original.every((one, at) => equals(items[at], one))
  }
  const names = Object.keys(original)
  let at = 0
  for (const name in value)
    if (name !== names[at++] || !equals((value as Plain)[name], (original as Plain)[name])) return false
  return at === names.length
}
