/** Values from this size on are not part of their record's block. A message sends them without a copy, too. */
export const LARGE_BYTES = 8_192

/** The large values of records, each known by a number. They never change, so a read or a small write need not copy them. */
export class LargeValues {
  bytes = 0
  #values: (Uint8Array | undefined)[] = []
  #free: number[] = []

  /** All values at their numbers. The result is a new array. */
  get all(): (Uint8Array | undefined)[] {
    return this.#values.slice()
  }

  set all(values: readonly (Uint8Array | undefined)[]) {
    this.#values = values.slice()
    this.#free = [...values.keys()].filter(number => values[number] === undefined)
    this.bytes = values.reduce((sum, value) => sum + (value?.length ?? 0), 0)
  }

  get(number: number): Uint8Array {
    return this.#values[number]!
  }

  /** Returns the number of the value. It is copied if it is lent, or would keep much other memory alive. */
  add(value: Uint8Array, isLent: boolean): number {
    const number = this.#free.pop() ?? this.#values.length
    this.#values[number] = isLent || 8 * value.length < 7 * value.buffer.byteLength ? new Uint8Array(value) : value
    this.bytes += value.length
    return number
  }

  delete(number: number): void {
    this.bytes -= this.get(number).length
    this.#values[number] = undefined
    this.#free.push(number)
  }
}
