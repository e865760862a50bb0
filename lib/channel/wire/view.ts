let made: Uint8Array = new Uint8Array(0)
let madeIn: ArrayBufferLike = made.buffer
let madeAt = 0
let asked: Uint8Array = made
let askedIn: ArrayBufferLike = madeIn
let askedAt = 0

/**
 * Makes a view of `length` bytes. {@link memoryOf} and {@link offsetOf} remember the last one, because to ask a view
 * for them takes the engine longer than to make it.
 */
export function viewOf(memory: ArrayBufferLike, at: number, length: number): Uint8Array {
  made = new Uint8Array(memory, at, length)
  madeIn = memory
  madeAt = at
  return made
}

/** Returns `bytes.buffer`. Fast for the view that was made or asked for last. */
export function memoryOf(bytes: Uint8Array): ArrayBufferLike {
  if (bytes === made) return madeIn
  if (bytes !== asked) ask(bytes)
  return askedIn
}

/** Returns `bytes.byteOffset`. Fast for the view that was made or asked for last. */
export function offsetOf(bytes: Uint8Array): number {
  if (bytes === made) return madeAt
  if (bytes !== asked) ask(bytes)
  return askedAt
}

function ask(bytes: Uint8Array): void {
  askedIn = bytes.buffer
  askedAt = bytes.byteOffset
  asked = bytes
}
