import type { MemberId } from './membership/member.js'

/** What the membership knows of the whole group. The coordinator provides it, and every topic hands it on. */
export interface GroupView {
  /** Whether most members' heartbeats come seldom. */
  readonly isOnRing: boolean
  /** Whether the group is so large that messages for all must be rare and short; see `membership.ringAbove`. */
  readonly isLargeGroup: boolean
  /** 1 to 6: how many times as long responses may take, because this process gets too little CPU. */
  readonly slowdown: number
  /** How far `clusterTime` is ahead at the start, while it is still this host's own time. Infinity: unknown. */
  readonly clockLeadMs: number
  /** The members that have owed a response for a second or more, and for how many milliseconds. */
  readonly silent: ReadonlyMap<MemberId, number>
  /** Whether the process of a member that is gone has certainly ended. Otherwise it may only be isolated. */
  hasEnded(id: MemberId): boolean
  /** Exchanges heartbeats with all members now and for a while, unless the group is large. */
  endCalm(): void
  /**
   * The names and addresses behind which a member may be that has not responded yet. Call it again and again while you wait for
   * them: they are then dialled more often than usual.
   */
  pollDiscovery(): readonly string[]
  /** Why names and addresses have not led to members. They are checked again for as long as you keep calling this. */
  pollFailures(): readonly DiscoveryFailure[]
  /** Likewise, `name at address` of each running session owner, this one included, whose address does not work. */
  pollUnreachable(): readonly string[]
}

/** Why a name or an address has not led to a member. */
export interface DiscoveryFailure {
  /** `refused`: nothing listens there. With `rejected` and `handshake timeout`, a process is running. */
  readonly reason: 'dns failure' | 'refused' | 'rejected' | 'handshake timeout'
  readonly peer: string
  /** With `dns failure`: the members to which the other names and addresses have led. */
  readonly found?: readonly MemberId[]
}
