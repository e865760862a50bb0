import type { Member, MemberId } from './membership/member.js'

/** What the membership knows of the whole group. The coordinator provides it, and every topic hands it on. */
export interface GroupView {
  readonly local: Member
  /** The others, ordered by name. */
  readonly members: readonly Member[]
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
  /** Members that were declared dead and are still remembered. */
  readonly absent: readonly Member[]
  /** The servers that other members have named, and that have not responded to this one yet. */
  readonly unmet: readonly Member[]
  /** `name at address` of each server that is running, but to which this member cannot connect. */
  readonly unreachable: readonly string[]
  /**
   * The listed addresses and names that have failed for a while, each with its response. Unset once this member has met a server
   * of another host, because one peer names the rest.
   */
  readonly unmetPeers: string | undefined
  /** Unset without `membership.members`, and once this member has left. */
  readonly listedHosts: ListedHostsReport | undefined
  /** Set if this member has guessed the wrong address, or cannot announce it by multicast: a sentence without its name. */
  readonly addressProblem: string | undefined
  /** Whether this member has synchronized with the group's clock. */
  readonly clockSettled: boolean
  /** Equal on members that see the same members. */
  viewHash(): string
  /** Whether the process of a member that is gone has certainly ended. Otherwise it may only be isolated. */
  hasEnded(id: MemberId): boolean
  /** Whether the port of an absent member has since refused a connection, as when a process that hung was killed. */
  isVacant(id: MemberId): boolean
  /** Whether a member said goodbye after a drain, or before it had joined. */
  hasLeftExcused(id: MemberId): boolean
  clusterTime(): number
  /** Sends the next heartbeat to all members now, for an advertisement that cannot wait; rate-limited. */
  kick(): void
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

/** The hosts of `membership.members`, as one member sees them. A host that has only just been left is in neither list. */
export interface ListedHostsReport {
  /** It is a server on these hosts, or is connected to one. */
  readonly reached: readonly string[]
  /** It has reached no server on these hosts for a while. */
  readonly empty: readonly string[]
}
