import { Buffer } from 'node:buffer'

/** Length of a member's id in bytes. */
export const ID_BYTES = 16
const WORDS = ID_BYTES / 4

/** Finds the string of an id (32 hex digits) by its 16 bytes, without a call into the engine. Holds the ids used last. */
export class IdTable {
  readonly #texts: string[]
  readonly #words: Int32Array
  readonly #mask: number

  /** `size` must be a power of two. */
  constructor(size: number) {
    this.#texts = new Array<string>(size).fill('0'.repeat(2 * ID_BYTES))
    this.#words = new Int32Array(WORDS * size)
    this.#mask = size - 1
  }

  /** The id that begins at `start`. All 16 bytes must be there. */
  at(bytes: Uint8Array, start: number): string {
    const first = word(bytes, start)
    const second = word(bytes, start + 4)
    const third = word(bytes, start + 8)
    const fourth = word(bytes, start + 12)
    const slot = (fourth ^ (fourth >>> 16)) & this.#mask
    const words = this.#words
    const at = WORDS * slot
    const known = words[at] === first && words[at + 1] === second && words[at + 2] === third && words[at + 3] === fourth
    if (known) return this.#texts[slot] as string
    const text = Buffer.from(bytes.buffer, bytes.byteOffset + start, ID_BYTES).toString('hex')
    this.#texts[slot] = text
    words[at] = first
    words[at + 1] = second
    words[at + 2] = third
    words[at + 3] = fourth
    return text
  }
}

function word(bytes: Uint8Array, at: number): number {
  return bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16) | (bytes[at + 3]! << 24)
}
