import { type Hash64, hashText, mixNumber, ZERO_HASH } from '../../base/collections/hash64.js'
import type { Stamp } from '../model/stamp.js'

/** The key's part of all hashes below. Keep it, because it is most of their work. */
export function keyMix(key: string): Hash64 {
  return { high: hashText(key, 0x2545f491), low: hashText(key, 0x1b873593) }
}

/** An attribute's part of its record's hash. It depends on the name and the stamp. */
export function attributeMix(key: Hash64, name: string, stamp: Stamp): Hash64 {
  return { high: lane(key.high, name, stamp), low: lane(key.low, name, stamp) }
}

/** The part that every record has in its hash, even without attributes. */
export function presenceMix(key: string): Hash64 {
  return { high: hashText(key, 0x7feb352d) >>> 0, low: hashText(key, 0x68bc21eb) >>> 0 }
}

/** The part of an expiry in a record's hash. It is zero without an expiry. */
export function limitMix(key: Hash64, { wallMs, counter, origin }: Omit<Stamp, 'seq'>): Hash64 {
  return wallMs === 0 ? ZERO_HASH : attributeMix(key, '', { wallMs, counter, origin, seq: 0 })
}

function lane(key: number, name: string, stamp: Stamp): number {
  let hash = hashText(name, key)
  hash = mixNumber(mixNumber(hash, stamp.wallMs), stamp.counter)
  return mixNumber(hashText(stamp.origin, hash), stamp.seq) >>> 0
}
