import { Buffer } from 'node:buffer'
import { ByteReader, ByteWriter, UnreadableError } from '../bytes.js'

const START = Buffer.from('FLT2002')
const END = Buffer.from('TLF2003')
const HEAD_BYTES = START.length + 4

/** The bits of a message's options. `applied` only works together with `ack`. */
export const OPTION = { bytes: 1, ack: 2, applied: 4, gzip: 0x100 } as const
/** The body of an acknowledgement. */
export const ACK: Buffer = Buffer.of(6, 2, 3)

/** The body of a frame. */
export interface ChannelData {
  readonly options: number
  /** By the sender's clock. */
  readonly sentAtMs: number
  readonly id: Buffer
  /** A member package. */
  readonly sender: Buffer
  readonly message: Buffer
}

/** Puts a body into a frame. */
export function frameOf(body: Buffer): Buffer {
  return new ByteWriter().bytes(START).sized(body).bytes(END).done()
}

/** Encodes the body of a frame. */
export function encodeData({ options, sentAtMs, id, sender, message }: ChannelData): Buffer {
  return new ByteWriter().int(options).long(sentAtMs).sized(id).sized(sender).sized(message).done()
}

/** Decodes the body of a frame. Throws an UnreadableError. */
export function decodeData(body: Buffer): ChannelData {
  const input = new ByteReader(body)
  return {
    options: input.int(),
    sentAtMs: Number(input.long()),
    id: input.bytes(),
    sender: input.bytes(),
    message: input.bytes(),
  }
}

/** A message exceeds the limit. */
export class TooLargeError extends UnreadableError {}

/** Cuts the bytes of one connection into frames. */
export class FrameSplitter {
  readonly #head = Buffer.alloc(HEAD_BYTES)
  readonly #maxBytes: () => number
  /** The head, or the body with the end mark. */
  #part: Buffer = this.#head
  #filled = 0

  constructor(maxBytes: () => number) {
    this.#maxBytes = maxBytes
  }

  /** The memory of the unfinished frame. */
  get heldBytes(): number {
    return this.#part === this.#head ? 0 : this.#part.length
  }

  /** Calls `onBody` for each frame that these bytes complete. After an UnreadableError the connection is useless. */
  push(bytes: Uint8Array, onBody: (body: Buffer) => void): void {
    for (let at = 0; at < bytes.length;) {
      const part = this.#part
      const piece = bytes.subarray(at, at + part.length - this.#filled)
      part.set(piece, this.#filled)
      at += piece.length
      this.#filled += piece.length
      if (this.#filled < part.length) return
      this.#filled = 0
      this.#part = part === this.#head ? this.#allocate() : this.#head
      if (part === this.#head) continue
      if (!END.equals(part.subarray(-END.length))) throw new UnreadableError('a frame has no end mark')
      onBody(part.subarray(0, -END.length))
    }
  }

  #allocate(): Buffer {
    if (!START.equals(this.#head.subarray(0, START.length))) throw new UnreadableError('it is no frame of Tribes')
    const length = this.#head.readUInt32BE(START.length)
    if (length > this.#maxBytes()) throw new TooLargeError(`a message of ${length} bytes exceeds maxMessageBytes`)
    return Buffer.allocUnsafe(length + END.length)
  }
}
