/** The rest of the work on an object or array. It yields after each part that may have begun further work. */
export type Rest = Generator<undefined, void>

/** Works through nested objects without recursion, because Java's objects can be nested deeper than our call stack allows. */
export class Nesting {
  readonly #open: Rest[] = []

  /** The work goes on when the step that calls this has yielded. */
  begin(rest: Rest): void {
    this.#open.push(rest)
  }

  /** Calls `start`, and then finishes all work that it has begun. */
  finish<T>(start: () => T): T {
    const open = this.#open
    const { length } = open
    try {
      const result = start()
      while (open.length > length) if ((open.at(-1) as Rest).next().done === true) open.pop()
      return result
    } finally {
      if (open.length > length) open.length = length
    }
  }
}
