/** Gives texts small numbers. The number of a text is free again once the text was released as often as it was taken. */
export class CountedStrings {
  readonly #numbers = new Map<string, number>()
  readonly #texts: string[] = []
  readonly #counts: number[] = []
  readonly #free: number[] = []

  /** The number of a text. Counts one more use. */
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

  /** Ends one use of a number. */
  release(number: number): void {
    if (--this.#counts[number]! > 0) return
    this.#numbers.delete(this.#texts[number]!)
    this.#texts[number] = ''
    this.#free.push(number)
  }
}
