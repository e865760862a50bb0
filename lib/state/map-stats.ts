import { ReplicaCounters } from '../replication/model/stats.js'
import type { ScopeStats } from '../replication/replica-scope.js'
import type { Entries } from './entries/entries.js'

/** The metrics of a map on this member. */
interface MapMetrics {
  /** Keys that have not expired. */
  readonly records: number
  /** Memory outside the heap, in bytes. */
  readonly packedBytes: number
  /** Removed and expired keys that are remembered. */
  readonly tombstones: number
  /** How often this member has fetched what it lacked from another one, to join or to repair. */
  pulls: number
  /** Whether it is doing so now. */
  readonly reconciling: boolean
  /** How often another member had seen the same writes and had other keys. A comparison of all keys repairs it. */
  divergences: number
  /** How often this process stalled for longer than `replication.stallFenceMs`. */
  stalls: number
  /** For how many milliseconds the map was not fresh after those stalls, in total. */
  readonly fencedMs: number
  /** How often such a wait ended at `replication.stallFenceTimeoutMs`, before this copy had caught up. */
  readonly fenceTimeouts: number
  /** Messages dropped because their bytes do not follow the protocol. */
  readonly unreadable: number
  /** Messages dropped because a part of them was lost. */
  readonly incomplete: number
  /** Errors of the library itself. They are bugs: one message or tick was given up, and the rest continues. */
  readonly internalErrors: number
  /** Errors that listeners threw. */
  readonly listenerErrors: number
  /** How often a read or an event met a value that cannot be decoded. */
  readonly undecodable: number
}

/** The other fields of the sessions' metrics. */
type UnusedMapMetrics = {
  /** @deprecated It has no meaning for a map, and is always 0. */
  [Name in Exclude<keyof ScopeStats, keyof MapMetrics>]: number
}

/** The metrics of a map. Fields without a description are deprecated, and always 0. */
export interface ReplicatedMapStats extends MapMetrics, UnusedMapMetrics {}

const UNUSED_SIZES = {
  unpacked: 0,
  expiredKept: 0,
  ringBytes: 0,
  fetching: 0,
  checking: 0,
  touchesPending: 0,
  catchUpWaits: 0,
  catchUpTimeouts: 0,
}

/** `counted`: what the map counts itself. */
export function statsOf(
  { shared, size, bytes }: Entries,
  counted: Pick<MapMetrics, 'listenerErrors' | 'undecodable'>,
): ReplicatedMapStats {
  return {
    ...new ReplicaCounters(),
    ...UNUSED_SIZES,
    ...shared.repair.counts,
    ...shared.readiness.counts,
    ...shared.drops,
    ...counted,
    records: size,
    packedBytes: bytes,
    tombstones: shared.table.tombstones.size,
    reconciling: shared.repair.isPulling,
    internalErrors: shared.errors.internal,
  }
}
