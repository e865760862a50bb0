import type { PubSubStats } from '../channel/pubsub/pubsub.js'
import type { DeployStatus } from './deploy-status.js'
import type { EntriesStatus } from './entries/entries.js'

/** What the application shares on one member, besides sessions. */
export interface SharedStatus {
  readonly maps: readonly MapStatus[]
  readonly leaders: readonly LeaderStatus[]
  readonly pubsubs: readonly (PubSubStats & { readonly name: string })[]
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
  /** The limit for the member's own entries. Missing if there is none. */
  readonly maxBytes?: number
  /** False while it is being copied. */
  readonly isReady: boolean
}

/** A name for which a member is a candidate to lead. */
export interface LeaderStatus {
  readonly name: string
  readonly isLeader: boolean
  /** True in the first seconds, in which the member may not vote yet. */
  readonly isNew: boolean
  /** True while the member cannot lead, because it reaches less than half of the hosts. Release 0.10.0 leaves it out. */
  readonly isInMinority?: boolean
}

/** How much a member uses of one of its limits. */
export interface LimitStatus {
  /**
   * `sessions`: the option `sessions.maxMemoryBytes`. `session-heap`: the part of the heap that its value `auto` allows.
   * `session-count`: `sessions.maxActiveSessions`, the only one that is not in bytes. `caches`: all counters and Keyv stores.
   * `keyv`: one store with `persist: true`. `presence`: the member's own entries. `pubsub`: the buffers of all names.
   */
  readonly kind: 'sessions' | 'session-heap' | 'session-count' | 'caches' | 'keyv' | 'presence' | 'pubsub'
  /** Only for a Keyv store, and for presence with its own option `maxBytes`. */
  readonly name?: string
  readonly used: number
  /** Missing if nothing limits it. */
  readonly max?: number
  /** True if old data makes room at this limit. Otherwise the member refuses new data. */
  readonly evicts: boolean
}

/** From this share of a limit on, somebody should look at it. */
export const NEARLY_FULL = 0.8

/** A {@link LimitStatus} for a limit that may be Infinity. */
export function limitStatus(kind: LimitStatus['kind'], used: number, max: number, evicts: boolean): LimitStatus {
  return { kind, used, ...(max !== Infinity && { max: Math.floor(max) }), evicts }
}

/** The share of a limit that is in use. 0 if nothing limits it. */
export function usageOf({ used, max = Infinity }: LimitStatus): number {
  return used / max
}
