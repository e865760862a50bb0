import { ReplicaCounters } from '../../replication/model/stats.js'
import type { ScopeStats } from '../../replication/replica-scope.js'

/** Pauses stop the whole process, so each scope counts them. */
export const PAUSES: readonly (keyof ScopeStats)[] = ['stalls', 'fencedMs', 'fenceTimeouts']
/** The copies of partitions also share their memory, and each one reports all of it. */
export const SHARED_BY_COPIES: readonly (keyof ScopeStats)[] = [...PAUSES, 'ringBytes', 'packedBytes']

const NO_GAUGES = {
  records: 0,
  unpacked: 0,
  packedBytes: 0,
  tombstones: 0,
  expiredKept: 0,
  ringBytes: 0,
  fetching: 0,
  checking: 0,
  touchesPending: 0,
  reconciling: false,
}

/** The figures of no scope. */
export const NOTHING: ScopeStats = {
  ...new ReplicaCounters(),
  ...NO_GAUGES,
  catchUpWaits: 0,
  catchUpTimeouts: 0,
  fencedMs: 0,
  fenceTimeouts: 0,
  unreadable: 0,
  incomplete: 0,
  internalErrors: 0,
  listenerErrors: 0,
}

/** Adds the figures of several scopes. Of those named in `shared`, the largest counts. */
export function sumOf(all: readonly ScopeStats[], shared: readonly (keyof ScopeStats)[]): ScopeStats {
  const sum: Record<string, number | boolean> = { ...NOTHING }
  for (const stats of all) {
    for (const [name, value] of Object.entries(stats)) {
      if (typeof value === 'boolean') sum[name] = sum[name] === true || value
      else if (shared.includes(name as keyof ScopeStats)) sum[name] = Math.max(sum[name] as number, value)
      else sum[name] = (sum[name] as number) + value
    }
  }
  return sum as unknown as ScopeStats
}

/** Adds the counters of a scope that closes to those of earlier ones. They stay in the sum, because a counter must never fall. */
export function withClosed(earlier: ScopeStats, closing: ScopeStats): ScopeStats {
  return { ...sumOf([earlier, closing], PAUSES), ...NO_GAUGES }
}
