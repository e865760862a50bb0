/** A value, a promise of it, or a function that returns it when it is first needed. */
export type Lazy<T extends object> = T | Promise<T> | (() => T | Promise<T>)

/** Whether the value is there already. */
export function isReady<T extends object>(source: Lazy<T>): source is T {
  return typeof source !== 'function' && typeof (source as Partial<Promise<T>> | undefined)?.then !== 'function'
}
