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
  return walk(value, item => content.push(item) <= lengthMax, DEPTH_MAX) ? content : undefined
}

/** Whether a value has this content. */
export function hasContent(value: unknown, content: Content): boolean {
  let at = 0
  return walk(value, item => at < content.length && Object.is(item, content[at++]), DEPTH_MAX)
}

/** Functions do not count. */
export function isObject(value: unknown): value is object {
  return typeof value === 'object' && value !== null
}

/** Passes each item of the content to `take`, until that returns false. Returns whether the value is plain, and all were taken. */
function walk(value: unknown, take: (item: unknown) => boolean, depth: number): boolean {
  if (typeof value !== 'object' || value === null) return take(value)
  const prototype = depth > 0 && Object.getPrototypeOf(value)
  if (prototype === Date.prototype) return take(DATE) && take((value as Date).getTime())
  if (prototype === Array.prototype && take(ARRAY)) {
    const items = value as unknown[]
    for (let at = 0; at < items.length; at++) if (!walk(items[at], take, depth - 1)) return false
  } else if (prototype === Object.prototype && take(OBJECT)) {
    for (const name in value) if (!take(name) || !walk(value[name as keyof object], take, depth - 1)) return false
  } else return false
  return take(END)
}
