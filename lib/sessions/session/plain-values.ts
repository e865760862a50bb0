type Plain = Record<string, unknown>

/** Deeper values are compared by their encoding. This also ends a cycle. */
const DEPTH_MAX = 32

/**
 * Whether a value is known to equal a decoded one. For object literals, arrays and dates, that is much cheaper to find out than by an
 * encoding. `bytes`: the encoded length of `decoded`. It bounds the work, because a value with references can be far larger as a tree.
 */
export function isSameValue(value: unknown, decoded: unknown, bytes: number): boolean {
  return compare(value, decoded, bytes, DEPTH_MAX) >= 0
}

/** Functions do not count. */
export function isObject(value: unknown): value is object {
  return typeof value === 'object' && value !== null
}

/** Returns how many of the steps are left. Negative if the values differ, or the steps do not suffice. */
function compare(value: unknown, decoded: unknown, steps: number, depth: number): number {
  if (typeof decoded !== 'object' || decoded === null) return Object.is(value, decoded) ? steps - 1 : -1
  const prototype = Object.getPrototypeOf(decoded)
  if (depth === 0 || !isObject(value) || Object.getPrototypeOf(value) !== prototype) return -1
  let left = steps - 1
  if (prototype === Date.prototype) return (decoded as Date).getTime() === (value as Date).getTime() ? left : -1
  if (prototype === Array.prototype) {
    const items = decoded as unknown[]
    if ((value as unknown[]).length !== items.length) return -1
    for (let at = 0; at < items.length && left >= 0; at++)
      left = compare((value as unknown[])[at], items[at], left, depth - 1)
    return left
  }
  if (prototype !== Object.prototype) return -1
  const names = Object.keys(decoded)
  let at = 0
  for (const name in value) {
    if (name !== names[at++] || left < 0) return -1
    left = compare((value as Plain)[name], (decoded as Plain)[name], left, depth - 1)
  }
  return at === names.length ? left : -1
}
