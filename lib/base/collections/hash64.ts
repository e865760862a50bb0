/** A 64-bit hash as two unsigned halves. */
export interface Hash64 {
  readonly high: number
  readonly low: number
}

/** The hash of nothing. */
export const ZERO_HASH: Hash64 = { high: 0, low: 0 }

/** A hash from its halves. Most buckets of a partition are empty, so those share one object. */
export function hashOf(high: number, low: number): Hash64 {
  return high === 0 && low === 0 ? ZERO_HASH : { high, low }
}

/** 32-bit hash of a string: it multiplies and rotates for each character, and ends with murmur3's last step. */
export function hashText(text: string, seed: number): number {
  let hash = seed | 0
  for (let i = 0; i < text.length; i++) {
    hash = Math.imul(hash ^ text.charCodeAt(i), 0xcc9e2d51)
    hash = (hash << 15) | (hash >>> 17)
  }
  return finish(hash ^ text.length)
}

/** Mixes a safe integer into a 32-bit hash. */
export function mixNumber(hash: number, value: number): number {
  const low = value | 0
  const high = Math.floor(value / 4_294_967_296) | 0
  return finish(Math.imul(finish(Math.imul(hash, 31) ^ low), 31) ^ high)
}

/** Combines two hashes. Combining with the same hash a second time removes it again. */
export function xor(a: Hash64, b: Hash64): Hash64 {
  return { high: (a.high ^ b.high) >>> 0, low: (a.low ^ b.low) >>> 0 }
}

/** Whether two hashes are equal. */
export function sameHash(a: Hash64, b: Hash64): boolean {
  return a.high === b.high && a.low === b.low
}

/** 32 bits as 8 hex digits. */
export function hexWord(word: number): string {
  return (word >>> 0).toString(16).padStart(8, '0')
}

function finish(value: number): number {
  let hash = value
  hash ^= hash >>> 16
  hash = Math.imul(hash, 0x85ebca6b)
  hash ^= hash >>> 13
  hash = Math.imul(hash, 0xc2b2ae35)
  return hash ^ (hash >>> 16)
}
