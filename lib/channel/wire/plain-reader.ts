import { StringInterner } from './string-interner.js'
import { BUFFER } from './text.js'

/** The result for bytes that hold anything but object literals, arrays, strings, numbers, booleans and null. */
export const NOT_PLAIN: unique symbol = Symbol('not plain')

/** The property names used last. */
const NAMES = new StringInterner(1_024)
const FLOAT = new DataView(new ArrayBuffer(8))
/** msgpackr defines the names of an object with this extension, and then refers to them by a byte from `FIRST_SHAPE` to 127. */
const SHAPE_EXTENSION = 0x72
const FIRST_SHAPE = 0x40

/** Reads small plain values in msgpackr's format. msgpackr takes long to start, and compiles a function for each shape in each value. */
export class PlainReader {
  readonly #bytes: Uint8Array
  #shapes: (readonly string[] | undefined)[] | undefined
  #at = 0

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes
  }

  read(): unknown {
    const value = this.#value()
    return this.#at === this.#bytes.length ? value : NOT_PLAIN
  }

  #value(): unknown {
    const head = this.#bytes[this.#at++]!
    if (head < FIRST_SHAPE) return head
    if (head < 0x80) return this.#object(this.#shapes?.[head - FIRST_SHAPE])
    if (head >= 0xa0 && head < 0xc0) return this.#text(head - 0xa0)
    if (head >= 0x90 && head < 0xa0) return this.#array(head - 0x90)
    if (head === 0xd4) return this.#object(this.#shape())
    if (head >= 0xe0) return head - 0x100
    if (head === 0xc0) return null
    if (head === 0xc2 || head === 0xc3) return head === 0xc3
    if (head >= 0xcc && head <= 0xce) return this.#uint(1 << (head - 0xcc))
    if (head === 0xd9 || head === 0xda) return this.#text(this.#uint(head - 0xd8))
    if (head === 0xdc) return this.#array(this.#uint(2))
    if (head !== 0xcb) return this.#giveUp()
    for (let place = 0; place < 8; place++) FLOAT.setUint8(place, this.#bytes[this.#at++]!)
    return FLOAT.getFloat64(0)
  }

  #object(names: readonly string[] | undefined): unknown {
    if (names === undefined) return this.#giveUp()
    const object: Record<string, unknown> = {}
    for (let place = 0; place < names.length; place++) object[names[place]!] = this.#value()
    return object
  }

  #array(length: number): unknown {
    if (length > this.#bytes.length - this.#at) return this.#giveUp()
    const items: unknown[] = []
    while (items.length < length && this.#at < this.#bytes.length) items.push(this.#value())
    return items.length === length ? items : this.#giveUp()
  }

  /** Reads the definition of a shape. */
  #shape(): readonly string[] | undefined {
    const bytes = this.#bytes
    const number = bytes[this.#at + 1]! - FIRST_SHAPE
    const head = bytes[this.#at + 2]!
    if (bytes[this.#at] !== SHAPE_EXTENSION || !(number >= 0 && number < 0x40)) return undefined
    this.#at += 3
    const names: string[] = []
    const count = head === 0xdc ? this.#uint(2) : head >= 0x90 && head < 0xa0 ? head - 0x90 : Number.NaN
    while (names.length < count) {
      const length = bytes[this.#at++]! - 0xa0
      if (!(length >= 0 && length < 32 && this.#at + length <= bytes.length)) return undefined
      const name = NAMES.utf8(bytes, this.#at, (this.#at += length))
      if (name === '__proto__') return undefined
      names.push(name)
    }
    this.#shapes ??= []
    return names.length === count ? (this.#shapes[number] = names) : undefined
  }

  #text(length: number): unknown {
    if (!(this.#at + length <= this.#bytes.length)) return this.#giveUp()
    return BUFFER.utf8Slice.call(this.#bytes, this.#at, (this.#at += length))
  }

  #uint(length: number): number {
    let number = 0
    for (const end = this.#at + length; this.#at < end; this.#at++) number = number * 256 + this.#bytes[this.#at]!
    return number
  }

  /** Every further read fails too, because it begins behind the bytes. */
  #giveUp(): typeof NOT_PLAIN {
    this.#at = this.#bytes.length + 1
    return NOT_PLAIN
  }
}
