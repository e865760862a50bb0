/** A value, or a function that returns it when it is first needed. */
export type Lazy<T extends object> = T | (() => T | Promise<T>)

/** Makes something from a value: now, or at the first call if the value is lazy. After a failure the next call tries again. */
export function derive<T extends object, R>(source: Lazy<T>, make: (value: T) => R): () => Promise<R> {
  let made: Promise<R> | undefined = typeof source === 'function' ? undefined : Promise.resolve(make(source))
  const makeLate = async (): Promise<R> => make(await (source as () => T | Promise<T>)())
  return () => {
    made ??= makeLate().catch(error => {
      made = undefined
      throw error
    })
    return made
  }
}
