import { Buffer } from 'node:buffer'

/** Bytes from another member cannot be read, or exceed a limit. The message never has their content. */
export class UnreadableError extends Error {}

/** Reads big-endian values. Throws an UnreadableError beyond the end. */
export class ByteReader {
  readonly source: Buffer
  at = 0

  constructor(source: Buffer) {
    this.source = source
  }

  get left(): number {
    return this.source.length - this.at
  }

  /** Returns where the skipped bytes begin. */
  skip(length: number): number {
    if (!(length >= 0 && length <= this.left)) throw new UnreadableError('the data ends too early')
    this.at += length
    return this.at - length
  }

  byte(): number {
    return this.source[this.skip(1)] as number
  }

  short(): number {
    return this.source.readUInt16BE(this.skip(2))
  }

  int(): number {
    return this.source.readInt32BE(this.skip(4))
  }

  long(): bigint {
    return this.source.readBigInt64BE(this.skip(8))
  }

  /** No copy. By default the length is read first. */
  bytes(length: number = this.int()): Buffer {
    return this.source.subarray(this.skip(length), this.at)
  }
}

/** Writes big-endian values. Throws an UnreadableError above `maxBytes`. */
export class ByteWriter {
  #target = Buffer.allocUnsafe(256)
  #length = 0
  readonly #maxBytes: number

  constructor(maxBytes: number = 2 ** 30) {
    this.#maxBytes = maxBytes
  }

  get length(): number {
    return this.#length
  }

  byte(value: number): this {
    this.#length = this.#room(1).writeUInt8(value, this.#length)
    return this
  }

  short(value: number): this {
    this.#length = this.#room(2).writeUInt16BE(value, this.#length)
    return this
  }

  int(value: number): this {
    this.#length = this.#room(4).writeInt32BE(value, this.#length)
    return this
  }

  long(value: bigint | number): this {
    this.#length = this.#room(8).writeBigInt64BE(
      typeof value === 'bigint' ? value : BigInt(Math.round(value)),
      this.#length,
    )
    return this
  }

  bytes(bytes: Uint8Array): this {
    this.#room(bytes.length).set(bytes, this.#length)
    this.#length += bytes.length
    return this
  }

  latin1(text: string): this {
    this.#length += this.#room(text.length).write(text, this.#length, 'latin1')
    return this
  }

  /** The length, and then the bytes. */
  sized(bytes: Uint8Array): this {
    return this.int(bytes.length).bytes(bytes)
  }

  done(): Buffer {
    return this.#target.subarray(0, this.#length)
  }

  #room(more: number): Buffer {
    const needed = this.#length + more
    if (needed > this.#maxBytes) throw new UnreadableError(`a value has more than ${this.#maxBytes} bytes`)
    if (needed > this.#target.length) {
      const old = this.done()
      this.#target = Buffer.allocUnsafe(Math.max(needed + 64, old.length * 2))
      this.#target.set(old)
    }
    return this.#target
  }
}

/** A name from the network as it may stand in a message for people. */
export function printable(text: string): string {
  return text.slice(0, 200).replace(/[\p{C}]/gu, '?')
}
