/**
 * After how many of its own values a class may write its fields, in the order in which they are tried. Infinity: at the first byte that
 * can begin no value, or never.
 */
const PLACES = [0, Infinity, 1, 2, 3]
/** Each try reads the whole stream again. */
const TRIES_MAX = 12

/**
 * A `writeObject` should write the fields first, but some do it later or never. The stream does not say so, and primitive fields have no
 * mark. So a reader assumes the usual place, and tries another one for a class if the stream makes no sense after it.
 */
export class FieldGuesses {
  /** The last class whose data began with a byte that could also begin a value of its own. */
  suspect: string | undefined
  #tries: Map<string, number> | undefined
  #count = 0

  placeIn(className: string): number {
    return PLACES[this.#tries?.get(className) ?? 0] as number
  }

  /** Changes the guess for the suspect. Returns false if there is nothing left to try. */
  next(): boolean {
    const { suspect } = this
    if (suspect === undefined) return false
    const tries = (this.#tries?.get(suspect) ?? 0) + 1
    if (tries >= PLACES.length || ++this.#count > TRIES_MAX) return false
    this.#tries = (this.#tries ?? new Map()).set(suspect, tries)
    this.suspect = undefined
    return true
  }
}
