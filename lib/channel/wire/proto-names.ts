import { Buffer } from 'node:buffer'

/** msgpackr renames a property `__proto__` to this when it decodes an object. */
const RENAMED = '__proto_'
const NAME: Buffer = Buffer.from('__proto__')
const PREFIX: Buffer = Buffer.from(RENAMED)

/**
 * Whether `bytes` contain objects with a property `__proto__`, as `JSON.parse` can make them. False if they also
 * contain msgpackr's name for it, because the two could not be told apart.
 */
export function hasProtoNames(bytes: Buffer): boolean {
  let at = bytes.indexOf(NAME)
  if (at === -1) return false
  for (at = bytes.indexOf(PREFIX); at !== -1; at = bytes.indexOf(PREFIX, at + NAME.length)) {
    if (bytes[at + PREFIX.length] !== NAME[PREFIX.length]) return false
  }
  return true
}

/** Renames these properties back, in `value` and in everything it contains. */
export function restoreProtoNames(value: unknown, seen: Set<object> = new Set()): void {
  if (typeof value !== 'object' || value === null || ArrayBuffer.isView(value) || seen.has(value)) return
  seen.add(value)
  if (value instanceof Map || value instanceof Set) {
    for (const [key, one] of value.entries()) {
      restoreProtoNames(key, seen)
      restoreProtoNames(one, seen)
    }
    return
  }
  if (Object.hasOwn(value, RENAMED)) rename(value as Record<string, unknown>)
  for (const one of Object.values(value)) restoreProtoNames(one, seen)
}

/** Sets all properties again, so that they keep their order. */
function rename(object: Record<string, unknown>): void {
  for (const [name, value] of Object.entries(object)) {
    delete object[name]
    // An assignment would change the prototype.
    Object.defineProperty(object, name === RENAMED ? '__proto__' : name, {
      value,
      writable: true,
      enumerable: true,
      configurable: true,
    })
  }
}
