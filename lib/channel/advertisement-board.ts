import { Buffer } from 'node:buffer'
import type { Advertisement } from './wire/messages.js'

/** Limit for the advertisement of one topic. */
const ADVERTISEMENT_BYTES_MAX = 64

/** Advertisements in one heartbeat; the format allows two more, for the marks of the channel. */
const ADVERTISEMENTS_MAX = 30

/** Rough cost on the wire of one advertisement besides its text and bytes. */
const OVERHEAD_BYTES = 8

interface Advertiser {
  readonly name: string
  advertise(): Uint8Array | undefined
}

/** Chooses what fits into the next heartbeat. If not all fit, they take turns: each heartbeat starts where the last stopped. */
export class AdvertisementBoard {
  readonly #budgetBytes: number
  #next = 0

  constructor(budgetBytes: number) {
    this.#budgetBytes = budgetBytes
  }

  collect(advertisers: readonly Advertiser[]): Advertisement[] {
    const chosen: Advertisement[] = []
    let left = this.#budgetBytes
    const start = advertisers.length === 0 ? 0 : this.#next % advertisers.length
    for (let step = 0; step < advertisers.length; step++) {
      const index = (start + step) % advertisers.length
      const { name } = advertisers[index] as Advertiser
      const bytes = advertisers[index]?.advertise()
      if (bytes === undefined || bytes.length > ADVERTISEMENT_BYTES_MAX) continue
      const cost = Buffer.byteLength(name) + bytes.length + OVERHEAD_BYTES
      if (cost > left || chosen.length >= ADVERTISEMENTS_MAX) {
        this.#next = index
        return chosen
      }
      left -= cost
      chosen.push({ topic: name, bytes })
    }
    return chosen
  }
}
