import { hashText, mixNumber } from '../../base/collections/hash64.js'
import type { Member } from './member.js'

const seeds = new WeakMap<Member, number>()

/**
 * The owner of a key, by rendezvous hashing: members with the same candidates choose the same one, and a change of the candidates moves
 * only the keys of those that came or went. Undefined without a candidate.
 */
export function ownerOf(key: string, candidates: Iterable<Member>): Member | undefined {
  const hash = hashText(key, 0)
  let owner: Member | undefined
  let best = -Infinity
  for (const member of candidates) {
    const rank = mixNumber(seedOf(member), hash)
    if (rank < best || (rank === best && member.id > owner!.id)) continue
    owner = member
    best = rank
  }
  return owner
}

function seedOf(member: Member): number {
  let seed = seeds.get(member)
  if (seed === undefined) seeds.set(member, (seed = hashText(member.id, 0)))
  return seed
}
