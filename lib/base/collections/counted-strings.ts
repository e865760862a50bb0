/** Gives strings small numbers. The number of a string is free again once the string was released as often as it was taken. */
export class CountedStrings {
  readonly #numbers = new Map<string, number>()
  readonly #texts: string[] = []
  readonly #counts: number[] = []
  readonly #free: number[] = []

  /** The number of a string. Counts one more reference. */
  take(text: string): number {
    let number = this.#numbers.get(text)
    if (number === undefined) {
      number = this.#free.pop() ?? this.#texts.length
      this.#numbers.set(text, number)
      this.#texts[number] = text
      this.#counts[number] = 0
    }
    this.#counts[number]!++
    return number
  }

  text(number: number): string {
    return this.#texts[number]!
  }

  /** Removes one reference to a number. */
  release(number: number): void {
    if (--this.#counts[number]! > 0) return
    this.#numbers.delete(this.#texts[number]!)
    this.#texts[number] = ''
    this.#free.push(number)
  }
}
