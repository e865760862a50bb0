import { hashText } from '../../lib/base/collections/hash64.js'

/** The `membership` options of a seed. Half of the seeds use the ring from three members on, with one neighbour each. */
export function membershipOf(seed: number | string): { readonly ringAbove?: number } {
  // A hash, because some simulations choose their set-up by the remainder of the seed.
  return hashText(String(seed), 0) & 0x100 ? { ringAbove: 2 } : {}
}
