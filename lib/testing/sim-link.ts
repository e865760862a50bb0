import type { SimRandom } from './sim-random.js'

/** How a link behaves, one way. */
export interface LinkQuality {
  /** Least one-way delay, in whole milliseconds; each datagram and each piece of a stream draws its own. Default 1. */
  readonly minDelayMs: number
  /** Greatest one-way delay, in whole milliseconds. Default 2. */
  readonly maxDelayMs: number
  /** Probability, 0 to 1, that a datagram is lost. Default 0. */
  readonly loss: number
  /**
   * If set, `loss` also hits streams, as with TCP. A lost piece is sent again after so many milliseconds, and each next time after
   * twice as long. Linux waits 200. Default: streams lose nothing.
   */
  readonly retransmitMs?: number
  /** Probability that a datagram arrives twice, each copy with a delay of its own. Default 0. */
  readonly duplication: number
  /** Probability that a datagram is held back by up to ten times `maxDelayMs` and so overtaken. Default 0. */
  readonly reordering: number
}

/** A calm local network. */
export const CALM_LINK: LinkQuality = { minDelayMs: 1, maxDelayMs: 2, loss: 0, duplication: 0, reordering: 0 }

const RETRANSMITS_MAX = 15

/** One direction between two hosts. */
export class SimLink {
  quality: LinkQuality
  cut = false
  /** Extra delay, for a clogged link. */
  clogMs = 0

  constructor(quality: LinkQuality) {
    this.quality = quality
  }

  delayMs(random: SimRandom): number {
    const { minDelayMs, maxDelayMs } = this.quality
    return this.clogMs + (maxDelayMs > minDelayMs ? random.between(minDelayMs, maxDelayMs) : minDelayMs)
  }
}

/** Whether a packet of a stream is lost. */
export function losesSegment({ quality }: SimLink, random: SimRandom): boolean {
  return quality.retransmitMs !== undefined && random.chance(quality.loss)
}

/** The delay of a piece of a stream, with its retransmissions. */
export function streamDelayMs(link: SimLink, random: SimRandom): number {
  let losses = 0
  while (losses < RETRANSMITS_MAX && losesSegment(link, random)) losses++
  return link.delayMs(random) + (link.quality.retransmitMs ?? 0) * (2 ** losses - 1)
}
