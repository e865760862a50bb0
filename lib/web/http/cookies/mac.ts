import { Buffer } from 'node:buffer'
import { hash } from 'node:crypto'

/** Bytes that SHA-256 takes at once. The key is filled up to this length. */
const BLOCK_BYTES = 64
const DIGEST_BYTES = 32

/**
 * HMAC with SHA-256 (RFC 2104) for many short strings and one key. Node's `createHmac` makes an object outside of the heap for each
 * string. With that, a saturated server needs about 3 % more CPU for a write.
 */
export class Mac {
  /** Input of the first digest: a block with the key, then the message. */
  #inner: Buffer
  /** Input of the second digest: a block with the key, then the first digest. */
  readonly #outer: Buffer

  constructor(secret: string) {
    const whole = Buffer.from(secret)
    const key = whole.length > BLOCK_BYTES ? hash('sha256', whole, 'buffer') : whole
    this.#inner = padded(key, 0x36, 0)
    this.#outer = padded(key, 0x5c, DIGEST_BYTES)
  }

  /** In base64url. */
  of(text: string): string {
    const length = BLOCK_BYTES + Buffer.byteLength(text)
    if (length > this.#inner.length) this.#inner = Buffer.concat([this.#inner], length)
    this.#inner.write(text, BLOCK_BYTES)
    // Node gives a digest faster as a string than as a Buffer.
    this.#outer.write(hash('sha256', this.#inner.subarray(0, length), 'binary'), BLOCK_BYTES, 'binary')
    return hash('sha256', this.#outer, 'base64url')
  }
}

function padded(key: Buffer, pad: number, more: number): Buffer {
  const block = Buffer.alloc(BLOCK_BYTES + more, pad)
  for (const [at, byte] of key.entries()) block[at] = byte ^ pad
  return block
}
