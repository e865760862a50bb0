/** A value, a promise of it, or a function that returns it when it is first needed. */
export type Lazy<T extends object> = T | Promise<T> | (() => T | Promise<T>)

/** Whether the value is there already. */
export function isReady<T extends object>(source: Lazy<T>): source is T {
  return typeof source !== 'function' && typeof (source as Partial<Promise<T>> | undefined)?.then !== 'function'
}

/** Makes something from a value: now, or at the first call if the value is lazy. After a failure the next call tries again. */
export function derive<T extends object, R>(source: Lazy<T>, make: (value: T) => R): () => Promise<R> {
  let made: Promise<R> | undefined = isReady(source) ? Promise.resolve(make(source)) : undefined
  const makeLate = async (): Promise<R> => make(await (typeof source === 'function' ? source() : source))
  return () => {
    made ??= makeLate().catch(error => {
      made = undefined
      throw error
    })
    return made
  }
}
