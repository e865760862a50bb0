import type { DiscoveryFailure } from '../../channel/group-view.js'

/** `unreachable`: the peer is running, but connections work in one direction at most. */
export type Failure = Omit<DiscoveryFailure, 'reason'> & { readonly reason: DiscoveryFailure['reason'] | 'unreachable' }

/** The kinds of {@link Obstacle}. */
export type Reason =
  Exclude<Failure['reason'], 'refused'> | 'state transfer' | 'peer not ready' | 'discovering' | 'no session server'

/** Why a new member may lack sessions. */
export interface Obstacle<Why = Reason> {
  readonly reason: Why
  /** Names or addresses. */
  readonly peers: readonly string[]
}

/** What a new member knows of sessions that it may lack. */
export interface Evidence {
  readonly hasStarted: boolean
  /** Whether it has the records of a ready owner, or needs none. */
  readonly hasCopy: boolean
  /** The members whose records it has not merged yet. */
  readonly unmerged: readonly string[]
  readonly failures: readonly Failure[]
  /** The members that say that they have evidence of their own, and whether that is only a failing name. */
  readonly blocked: readonly { readonly name: string; readonly isByNameOnly: boolean }[]
  /** Whether, beside a name that fails, another has led to a member that nothing but a failing name blocks. */
  readonly hasListedPeer: boolean
  /** The lookups, dials and members whose first answer is missing. */
  readonly unanswered: readonly string[]
  /**
   * Whether `discoveryTimeoutMs` has passed since the start began, and since this member last had evidence. CPU starvation stretches
   * the second wait, as it does the handshakes that it waits for.
   */
  readonly isOverdue: { readonly sinceStart: boolean; readonly sinceEvidence: boolean }
  /** Whether partitions have no owner, or those of this member still lack what live owners have. */
  readonly partitionsLack: 'no session server' | 'state transfer' | undefined
  /** Whether it has started without a peer, a disk or partitions, and their time is not up. */
  readonly isAwaiting: boolean
}

/** What follows from the evidence. */
export interface Verdict {
  /** Whether the process that this member replaces may stop. */
  readonly isReady: boolean
  /** Why it is not ready. Undefined before it has started. */
  readonly obstacle: Obstacle | undefined
  /** Whether it tells the others that it has evidence of sessions that it cannot get. */
  readonly isBlocked: boolean
  /** Whether that evidence is only a failing name. */
  readonly isByNameOnly: boolean
  /** Whether an unknown record may exist, so that its request gets 503. */
  readonly isInDoubt: boolean
}

/** The evidence of a member that has heard of nobody, and has not started. */
export const NO_EVIDENCE: Evidence = {
  hasStarted: false,
  hasCopy: false,
  unmerged: [],
  failures: [],
  blocked: [],
  hasListedPeer: false,
  unanswered: [],
  isOverdue: { sinceStart: false, sinceEvidence: false },
  partitionsLack: undefined,
  isAwaiting: false,
}

/** Decides whether a new member is ready. The README of this group has the rules as a table. */
export function judgeReadiness(evidence: Evidence): Verdict {
  const { hasStarted, hasCopy, failures, partitionsLack, isAwaiting } = evidence
  const found = hasCopy ? undefined : obstacleIn(withoutOverdueNames(evidence))
  const isEvidence = found !== undefined && found.reason !== 'discovering'
  // Only its own evidence, or members would block each other in a circle. Until it has started, a transfer is normal.
  const isOwn = found?.reason === 'state transfer' ? hasStarted : found?.reason !== 'peer not ready'
  const obstacle = hasStarted ? (found ?? (partitionsLack && { reason: partitionsLack, peers: [] })) : undefined
  return {
    isReady: hasStarted && obstacle === undefined,
    obstacle,
    isBlocked: isEvidence && isOwn,
    isByNameOnly: found?.reason === 'dns failure' && failures.every(one => isName(one) || one.reason === 'refused'),
    isInDoubt: isAwaiting || (hasStarted && isEvidence),
  }
}

/** Whether a failure is that of a lookup. */
export function isName({ reason }: Failure): boolean {
  return reason === 'dns failure'
}

/** Some resolvers fail for the name of a stopped host, which must not keep the rest of the group unready. */
function withoutOverdueNames(evidence: Evidence): Evidence {
  const { hasListedPeer, isOverdue, failures, blocked } = evidence
  if (!hasListedPeer || !isOverdue.sinceStart) return evidence
  return {
    ...evidence,
    failures: failures.filter(one => !isName(one)),
    blocked: blocked.filter(({ isByNameOnly }) => !isByNameOnly),
    unanswered: [],
  }
}

function obstacleIn({ unmerged, failures, blocked, unanswered, isOverdue }: Evidence): Obstacle | undefined {
  if (unmerged.length > 0) return { reason: 'state transfer', peers: unmerged }
  const peersWith = (reason: string): string[] => failures.flatMap(one => (one.reason === reason ? one.peer : []))
  for (const { reason } of failures) if (reason !== 'refused') return { reason, peers: peersWith(reason) }
  if (blocked.length > 0) return { reason: 'peer not ready', peers: blocked.map(({ name }) => name) }
  // When evidence ends, as after a repair of the DNS, the dials that follow get their time too.
  const awaited = [
    ...(isOverdue.sinceStart ? [] : peersWith('refused')),
    ...(isOverdue.sinceEvidence ? [] : unanswered),
  ]
  return awaited.length > 0 ? { reason: 'discovering', peers: [...new Set(awaited)] } : undefined
}
