import type { MemberStatus } from './requests.js'

/** The sessions that a member owns. */
export interface Holding {
  readonly sessions: number
  /** Which share of all sessions these are, 0 to 1. */
  readonly share: number
}

/** What a member owns, without its near cache. */
export function holdingOf({
  sessions,
  placement,
  isInGrid,
}: Pick<MemberStatus, 'sessions' | 'placement' | 'isInGrid'>): Holding {
  // Nobody knows how many there are in the database.
  if (isInGrid) return { sessions, share: 0 }
  if (placement === undefined) return { sessions, share: 1 }
  return { sessions: sessions - placement.cached, share: placement.held / placement.partitions }
}

/**
 * The number of sessions in the cluster: each of them is counted as often as it has copies. If nobody knows which share the
 * members own, there are at least as many sessions as one member has.
 */
export function totalSessions(holdings: readonly Holding[]): number {
  const copies = holdings.reduce((sum, { sessions }) => sum + sessions, 0)
  const shares = holdings.reduce((sum, { share }) => sum + share, 0)
  return shares === 0 ? Math.max(0, ...holdings.map(({ sessions }) => sessions)) : Math.round(copies / shares)
}
