import { Buffer } from 'node:buffer'

/** Small values share a piece of memory, which is three times faster. The piece is freed only after all of them. */
const POOL_BYTES = 8_192
/** Larger values get memory of their own. */
export const POOLED_BYTES_MAX = 2_048
/** Up to this length, copying byte by byte is faster than to make the view that `set` needs. */
const LOOPED_BYTES_MAX = 24

let pool: Uint8Array = new Uint8Array(POOL_BYTES)
/** The memory of `pool`. It is stored, because to ask a view for its memory costs as much as to make a view. */
let memory: ArrayBufferLike = pool.buffer
let poolUsed = 0

/** Memory that is used for nothing else, with undefined content. Small results are no Buffers, which are slower to make. */
export function memoryFor(length: number): Uint8Array {
  if (length > POOLED_BYTES_MAX) return Buffer.allocUnsafeSlow(length)
  // This can replace `memory`, so it must come first.
  const start = placeFor(length)
  return new Uint8Array(memory, start, length)
}

/** Copies bytes into memory that is used for nothing else. */
export function copyOf(bytes: Uint8Array): Uint8Array {
  const { length } = bytes
  if (length > POOLED_BYTES_MAX) return new Uint8Array(bytes)
  const start = placeFor(length)
  pool.set(bytes, start)
  return new Uint8Array(memory, start, length)
}

/** The same for a part of `bytes`. */
export function copyFrom(bytes: Uint8Array, at: number, length: number): Uint8Array {
  if (length > LOOPED_BYTES_MAX) return copyOf(new Uint8Array(bytes.buffer, bytes.byteOffset + at, length))
  const start = placeFor(length)
  for (let i = 0; i < length; i++) pool[start + i] = bytes[at + i] as number
  // `subarray` would take three times as long.
  return new Uint8Array(memory, start, length)
}

function placeFor(length: number): number {
  if (poolUsed + length > POOL_BYTES) {
    pool = new Uint8Array(POOL_BYTES)
    memory = pool.buffer
    poolUsed = 0
  }
  const start = poolUsed
  poolUsed += length
  return start
}
