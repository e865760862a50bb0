import { type Hash64, hashText, mixNumber } from '../../base/collections/hash64.js'
import type { AccessStamp, Stamp } from '../model/stamp.js'

/**
 * Adds up the hash of a record, or the amount by which it changes. It is the XOR of parts, so to add a part a second time removes it.
 * The last access is not part of it, because accesses are announced late.
 */
export class RecordHash {
  readonly #key: string
  /** The key's share of all parts but the first. */
  readonly #keyHigh: number
  readonly #keyLow: number
  #high = 0
  #low = 0

  constructor(key: string) {
    this.#key = key
    this.#keyHigh = hashText(key, 0x2545f491)
    this.#keyLow = hashText(key, 0x1b873593)
  }

  /** The parts so far, together with `base`. Without that, with the part that every record has, even without attributes. */
  total(base?: Hash64): Hash64 {
    const high = base?.high ?? hashText(this.#key, 0x7feb352d)
    const low = base?.low ?? hashText(this.#key, 0x68bc21eb)
    return { high: (high ^ this.#high) >>> 0, low: (low ^ this.#low) >>> 0 }
  }

  /** The part of an attribute depends on its name and its stamp. */
  attribute(name: string, stamp: Stamp): void {
    this.#high ^= lane(this.#keyHigh, name, stamp)
    this.#low ^= lane(this.#keyLow, name, stamp)
  }

  /** The part of an expiry, if there was one. */
  limit({ wallMs, counter, origin }: AccessStamp): void {
    if (wallMs !== 0) this.attribute('', { wallMs, counter, origin, seq: 0 })
  }
}

function lane(key: number, name: string, stamp: Stamp): number {
  let hash = hashText(name, key)
  hash = mixNumber(mixNumber(hash, stamp.wallMs), stamp.counter)
  return mixNumber(hashText(stamp.origin, hash), stamp.seq)
}
