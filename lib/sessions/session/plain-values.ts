/*
 * A request that reads an object would have to encode it again to detect changes. For object literals, arrays and dates it is much
 * cheaper to note their content when they are decoded, and to compare with that.
 */

/** The names and primitive values in an object, in their order, with marks for its structure. */
export type Content = readonly unknown[]

const [OBJECT, ARRAY, DATE, END] = [Symbol('object'), Symbol('array'), Symbol('date'), Symbol('end')]
/** Deeper values are compared by their encoding. This also ends a cycle. */
const DEPTH_MAX = 32

/** Undefined if the value is not plain, or if the result would be longer than `lengthMax`. References can make it huge. */
export function contentOf(value: unknown, lengthMax: number): Content | undefined {
  const content: unknown[] = []
  return add(value, content, lengthMax, DEPTH_MAX) ? content : undefined
}

/** Whether a value has this content. */
export function hasContent(value: unknown, content: Content): boolean {
  const now = contentOf(value, content.length)
  if (now?.length !== content.length) return false
  for (let at = 0; at < now.length; at++) if (!Object.is(now[at], content[at])) return false
  return true
}

/** Functions do not count. */
export function isObject(value: unknown): value is object {
  return typeof value === 'object' && value !== null
}

function add(value: unknown, content: unknown[], lengthMax: number, depth: number): boolean {
  if (typeof value !== 'object' || value === null) return content.push(value) <= lengthMax
  const prototype = depth > 0 && Object.getPrototypeOf(value)
  if (prototype === Date.prototype) content.push(DATE, (value as Date).getTime())
  else if (prototype === Array.prototype) {
    const items = value as unknown[]
    content.push(ARRAY)
    for (let at = 0; at < items.length; at++) if (!add(items[at], content, lengthMax, depth - 1)) return false
  } else if (prototype === Object.prototype) {
    content.push(OBJECT)
    for (const name in value) {
      content.push(name)
      if (!add(value[name as keyof object], content, lengthMax, depth - 1)) return false
    }
  } else return false
  return content.push(END) <= lengthMax
}
