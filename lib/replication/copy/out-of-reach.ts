import type { GroupView } from '../../channel/group-view.js'
import type { MemberId } from '../../channel/membership/member.js'
import type { Peers } from './peers.js'

/** After this time, a member that has vanished counts as dead. Otherwise a lost host would lock its users out for good. */
const OUT_OF_REACH_MS = 600_000

/** The origin of a write, and which process it belongs to. */
export interface Writer {
  readonly origin: MemberId
  is(process: MemberId): boolean
}

/**
 * Whether a writer may be running behind a network partition. Only members that this process has lost itself count. Those that
 * it knows from a disk or from another member may have ended long ago.
 */
export function isOutOfReach(writer: Writer, peers: Peers, group: GroupView, nowMs: number): boolean {
  const vanished = group.absent.filter(({ id }) => {
    const peer = peers.get(id)
    return (
      peer?.gone === false && nowMs - peer.awaySinceMs < OUT_OF_REACH_MS && !group.hasEnded(id) && !group.isVacant(id)
    )
  })
  if (vanished.length === 0 || writer.is(group.local.id)) return false
  const known = Array.from(peers.all()).find(({ id }) => writer.is(id))
  // Ids begin with a time. An unknown writer that is newer than a vanished member may have joined that member.
  return vanished.some(({ id }) => (known === undefined ? writer.origin > id : known.id === id))
}
