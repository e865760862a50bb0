import type { PubSubStats } from '../channel/pubsub/pubsub.js'
import type { DeployStatus } from './deploy/deploy-status.js'
import type { EntriesStatus } from './entries/entries.js'

/** What the application shares on one member, besides sessions. */
export interface SharedStatus {
  readonly maps: readonly MapStatus[]
  readonly leaders: readonly LeaderStatus[]
  /** Earlier releases do not report it. */
  readonly pubsubs?: readonly (PubSubStats & { readonly name: string })[]
  /** Missing if the member has opened none. */
  readonly presence?: readonly PresenceStatus[]
  /** Undefined if the member runs no deployer. */
  readonly deploy?: DeployStatus | undefined
}

/** A map, or counters, on one member. */
export interface MapStatus extends EntriesStatus {
  readonly kind: 'map' | 'counters'
  readonly name: string
}

/** Presence under one name, on one member. */
export interface PresenceStatus {
  readonly name: string
  /** The entries that the member lists. */
  readonly entries: number
  /** An estimate of the memory of its rows, including those of absent members. */
  readonly bytes: number
  /** Calls that the member has refused at its memory limit. */
  readonly refusals: number
  /** False while it is being copied. */
  readonly isReady: boolean
}

/** A name for which a member is a candidate to lead. */
export interface LeaderStatus {
  readonly name: string
  readonly isLeader: boolean
  /** True in the first seconds, in which the member may not vote yet. */
  readonly isNew: boolean
}
