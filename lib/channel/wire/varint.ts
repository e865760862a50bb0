/** Functions for varints, the numbers of protobuf. The reading ones are for up to four bytes. */

/** The first number that takes more than four bytes. */
export const VARINT_END = 0x1000_0000

/** Length of the varint at this place in bytes, or 0 if it has more than four. Missing bytes count as 0. */
export function lengthBytes(bytes: Uint8Array, at: number): number {
  for (let n = 0; n < 4; n++) if ((bytes[at + n] ?? 0) < 128) return n + 1
  return 0
}

/** The value of the varint at this place, which must have at most four bytes. */
export function lengthAt(bytes: Uint8Array, at: number): number {
  let value = 0
  for (let n = 0; n < 4; n++) {
    const byte = bytes[at + n] ?? 0
    value |= (byte & 127) << (7 * n)
    if (byte < 128) break
  }
  return value
}

/** Writes a whole number from 0 to 2^53 - 1. Returns where it ends. */
export function writeVarint(bytes: Uint8Array, start: number, value: number): number {
  let at = start
  let rest = value
  if (rest > 0x7fff_ffff) {
    // The lower four bytes at once. Above 32 bits, each remainder would be a call into the engine.
    const high = Math.floor(rest / VARINT_END)
    const low = rest - high * VARINT_END
    bytes[at] = (low & 127) | 128
    bytes[at + 1] = ((low >>> 7) & 127) | 128
    bytes[at + 2] = ((low >>> 14) & 127) | 128
    bytes[at + 3] = (low >>> 21) | 128
    at += 4
    rest = high
  }
  for (; rest > 127; rest >>>= 7) bytes[at++] = (rest & 127) | 128
  bytes[at++] = rest
  return at
}

/** Length of a whole number from 0 to 2^53 - 1 in bytes. */
export function varintBytes(value: number): number {
  if (value < 0x80) return 1
  if (value < 0x4000) return 2
  if (value < 0x20_0000) return 3
  if (value < VARINT_END) return 4
  return 4 + varintBytes(Math.floor(value / VARINT_END))
}
