import type { LocalCopy } from '../copy/local-copy.js'
import type { Peers } from '../copy/peers.js'
import type { ReplicationMessage } from '../messages/messages.js'

/** Asks for a digest. In a large group, the response lists the members only if the two know different ones. */
export function digestRequest({ env }: LocalCopy, peers: Peers, round?: number): ReplicationMessage {
  return {
    kind: 'askDigest',
    ...(round !== undefined && { round }),
    ...(env.group?.isLargeGroup === true && { membersHash: peers.hash }),
  }
}
