import { keyText } from '../../../lib/replication/model/record-key.js'
import type { SimNode } from '../sim-node.js'
import { type Checker, Violation } from '../world.js'

/** Invariant 7: a receipt that says met is backed by so many other lives that had applied. A new record may wait for an image. */
export function honestEvidence(): Checker {
  return {
    invariant: '7 honest evidence',
    settled({ dot, key }, { outcome, wanted }, writer, world) {
      if (outcome !== 'met' || wanted === 0) return
      const isCreation = key === keyText(dot.origin, dot.seq)
      const hasIt = ({ replica }: SimNode): boolean =>
        isCreation ? replica.keeps(dot) : replica.seen(dot.origin, dot.seq)
      const applied = world.nodes.filter(node => node !== writer && hasIt(node)).length
      if (applied < wanted)
        throw new Violation(
          '7 honest evidence',
          `${applied} instead of ${wanted} had applied delta ${dot.seq} on ${key}`,
        )
    },
  }
}
