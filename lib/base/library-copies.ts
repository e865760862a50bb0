// Bundlers and hot reloads load this library several times in one process, and the copies pass objects to each other.

/** Returns the value that all copies of the library share under this name. A value with a new shape needs a new name. */
export function processWide<T>(name: string, create: () => T): T {
  const key = Symbol.for(`tribeline.${name}`)
  if (!(key in globalThis)) Object.defineProperty(globalThis, key, { value: create() })
  return Reflect.get(globalThis, key) as T
}

/** Makes `instanceof` accept instances of these classes from every copy, and keeps their names in minified code. */
export function brand(classes: Readonly<Record<string, { readonly prototype: object }>>): void {
  for (const [name, Class] of Object.entries(classes)) {
    const mark = Symbol.for(`tribeline.class.${name}`)
    Object.defineProperty(Class.prototype, mark, { value: true })
    Object.defineProperty(Class, 'name', { value: name })
    Object.defineProperty(Class, Symbol.hasInstance, {
      value(this: object, value: unknown): boolean {
        // A subclass inherits this method, and must not accept every instance of its base class.
        if (this !== Class) return Function.prototype[Symbol.hasInstance].call(this, value)
        return typeof value === 'object' && value !== null && Object.getPrototypeOf(value)?.[mark] === true
      },
    })
  }
}
