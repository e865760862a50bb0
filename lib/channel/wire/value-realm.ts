/**
 * Jest runs code in a sandbox with its own built-in classes. msgpackr does not recognize what Node makes outside of it, such as
 * the result of `structuredClone`: a Map would be stored as an empty object.
 */
import { types } from 'node:util'

/** Whether this code has other built-in classes than Node itself. */
export const IS_SANDBOXED: boolean = !(types instanceof Object)

/** Copies a value with the classes that msgpackr knows. */
export function inOwnRealm(value: unknown, copies: Map<object, object> = new Map()): unknown {
  if (typeof value !== 'object' || value === null || types.isAnyArrayBuffer(value)) return value
  const known = copies.get(value)
  if (known !== undefined) return known
  if (types.isDate(value)) return value instanceof Date ? value : new Date((value as Date).getTime())
  // msgpackr recognizes typed arrays through `Uint8Array`, which Jest takes from outside.
  if (types.isTypedArray(value))
    return value instanceof Object.getPrototypeOf(Uint8Array) ? value : structuredClone(value)
  // `toJSON` may read private fields, which a copy would not have.
  if (types.isDataView(value) || typeof Reflect.get(value, 'toJSON') === 'function') return value
  const copy = emptyLike(value)
  if (copy === undefined) return value
  copies.set(value, copy)
  const own = (part: unknown): unknown => inOwnRealm(part, copies)
  if (copy instanceof Map) for (const [key, part] of value as typeof copy) copy.set(own(key), own(part))
  if (copy instanceof Set) for (const part of value as typeof copy) copy.add(own(part))
  const names = Object.keys(value)
  for (const name of copy instanceof Error ? ['name', 'message', 'cause', ...names] : names) {
    // A getter, so that a field that throws does so where the encoder expects it.
    const get = (): unknown => own(Reflect.get(value, name))
    Object.defineProperty(copy, name, {
      // Data named `toJSON` becomes a method that changes nothing, and that is itself encoded as the data.
      get: name === 'toJSON' ? () => Object.assign(() => copy, { toJSON: get }) : get,
      enumerable: Object.prototype.propertyIsEnumerable.call(value, name),
      configurable: true,
    })
  }
  return copy
}

function emptyLike(value: object): object | undefined {
  if (Array.isArray(value)) return new Array(value.length)
  // msgpackr encodes a subclass of Map as an object.
  if (types.isMap(value) && value.constructor.name === 'Map') return new Map()
  if (types.isSet(value)) return new Set()
  if (types.isRegExp(value)) return new RegExp(value.source, value.flags)
  if (value instanceof Error || types.isNativeError(value)) return new Error()
  // A class of the application may have its own extension in msgpackr.
  return value instanceof Object && Object.getPrototypeOf(value) !== Object.prototype ? undefined : {}
}
