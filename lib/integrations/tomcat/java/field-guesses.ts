/**
 * After how many of its own values a class may write its fields, in the order in which they are tried. Infinity: at the first byte that
 * can begin no value, or never.
 */
const PLACES = [0, Infinity, 1, 2, 3]
/** Each try reads the stream again. */
const TRIES_MAX = 40
/** A wrong guess shows soon, so only the last classes before a failure are suspects. */
const SUSPECTS_MAX = 3

type Places = ReadonlyMap<string, number>

/**
 * A `writeObject` should write the fields first, but some do it later or never. The stream does not say so, and primitive fields have no
 * mark. So a reader assumes the usual place. If the stream makes no sense, it changes one guess of the try that has come farthest.
 */
export class FieldGuesses {
  /** The last classes whose data began with a byte that could also begin a value of their own, the latest first. */
  #suspects: string[] = []
  #places: Places | undefined
  #untried: Places[] = []
  #farthest = -1
  #count = 0

  /** The class that has probably caused a failure. */
  get suspect(): string | undefined {
    return this.#suspects[0]
  }

  placeIn(className: string): number {
    if (className !== this.suspect)
      this.#suspects = [className, ...this.#suspects.filter(name => name !== className)].slice(0, SUSPECTS_MAX)
    return this.#places?.get(className) ?? 0
  }

  /** Call it if a try has failed at this byte. Returns false if there is nothing left to try. */
  next(failedAt: number): boolean {
    const places: Places = this.#places ?? new Map()
    if (failedAt > this.#farthest) {
      this.#farthest = failedAt
      const others = (name: string): Places[] =>
        PLACES.filter(place => place !== (places.get(name) ?? 0)).map(place => new Map(places).set(name, place))
      this.#untried.unshift(...this.#suspects.flatMap(others))
    }
    this.#places = this.#untried.shift()
    this.#suspects = []
    return this.#places !== undefined && ++this.#count <= TRIES_MAX
  }
}
