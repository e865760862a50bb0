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
  /** The last result. The next string is often the same, so it is compared first. */
  #last = ''

  /** `size` must be a power of two. */
  constructor(size: number) {
    this.#texts = new Array<string>(size).fill('')
    this.#mask = size - 1
  }

  /** The UTF-8 string from `start` to `end`. Both must be within `bytes`. */
  utf8(bytes: Uint8Array, start: number, end: number): string {
    if (isText(this.#last, bytes, start, end)) return this.#last
    if (end - start > LENGTH_MAX) return bufferOf(bytes, start, end).toString('utf8')
    let hash = 0x811c9dc5
    for (let at = start; at < end; at++) {
      const byte = bytes[at] as number
      if (byte > 127) return bufferOf(bytes, start, end).toString('utf8')
      hash = Math.imul(hash ^ byte, 0x01000193)
    }
    const slot = (hash ^ (hash >>> 15)) & this.#mask
    const known = this.#texts[slot] as string
    if (isText(known, bytes, start, end)) return (this.#last = known)
    const text = bufferOf(bytes, start, end).toString('latin1')
    this.#texts[slot] = text
    return (this.#last = text)
  }
}

/** Whether these bytes are the given string. Always false if the string is not ASCII. */
function isText(text: string, bytes: Uint8Array, start: number, end: number): boolean {
  if (text.length !== end - start) return false
  for (let i = 0; i < text.length; i++) {
    const byte = bytes[start + i]!
    if (byte > 127 || text.charCodeAt(i) !== byte) return false
  }
  return true
}

function bufferOf(bytes: Uint8Array, start: number, end: number): Buffer {
  return Buffer.from(bytes.buffer, bytes.byteOffset + start, end - start)
}
