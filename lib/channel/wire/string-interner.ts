import { Buffer } from 'node:buffer'

/** Longer strings are not stored. */
const LENGTH_MAX = 64

/**
 * Finds short strings, such as names of attributes, by their bytes. Holds the strings used last.
 *
 * A call into the engine's string decoder would cost more than the rest of a small message. And a Map need not hash the
 * same string again.
 */
export class StringInterner {
  readonly #texts: string[]
  readonly #mask: number
  /** The bytes of each string. They compare faster than its characters. */
  readonly #bytes: Uint8Array
  /** For each slot, the one that was asked for after it. The names of most records come in the same order, so it is compared first. */
  readonly #next: Int32Array
  #last = 0

  /** `size` must be a power of two. */
  constructor(size: number) {
    this.#texts = new Array<string>(size).fill('')
    this.#mask = size - 1
    this.#bytes = new Uint8Array(size * LENGTH_MAX)
    this.#next = new Int32Array(size)
  }

  /** The UTF-8 string from `start` to `end`. Both must be within `bytes`. */
  utf8(bytes: Uint8Array, start: number, end: number): string {
    let slot = this.#next[this.#last]!
    if (!this.#holds(slot, bytes, start, end)) {
      slot = this.#slotFor(bytes, start, end)
      if (slot === -1) return bufferOf(bytes, start, end).toString('utf8')
      this.#next[this.#last] = slot
    }
    this.#last = slot
    return this.#texts[slot]!
  }

  /** Stores the string if it is new. Returns -1 if it is too long, or not ASCII. */
  #slotFor(bytes: Uint8Array, start: number, end: number): number {
    if (end - start > LENGTH_MAX) return -1
    let hash = 0x811c9dc5
    for (let at = start; at < end; at++) {
      const byte = bytes[at] as number
      if (byte > 127) return -1
      hash = Math.imul(hash ^ byte, 0x01000193)
    }
    const slot = (hash ^ (hash >>> 15)) & this.#mask
    if (this.#holds(slot, bytes, start, end)) return slot
    const text = bufferOf(bytes, start, end)
    this.#texts[slot] = text.toString('latin1')
    this.#bytes.set(text, slot * LENGTH_MAX)
    return slot
  }

  #holds(slot: number, bytes: Uint8Array, start: number, end: number): boolean {
    if (this.#texts[slot]!.length !== end - start) return false
    const known = this.#bytes
    for (let at = start, place = slot * LENGTH_MAX; at < end; at++, place++)
      if (bytes[at] !== known[place]) return false
    return true
  }
}

function bufferOf(bytes: Uint8Array, start: number, end: number): Buffer {
  return Buffer.from(bytes.buffer, bytes.byteOffset + start, end - start)
}
