import type { Topology } from '../contract/topology.js'
import type { CommitOptions } from './delta-manager-options.js'

/** A member that was blocked for longer counts as stalled, and catches up before it serves. */
const LONG_MS = 1_000
/** For writes that a member can do without for a moment. */
const BRIEF_MS = 200

/** A write, and the group in which it was made. */
export interface WriteFacts extends Required<Pick<CommitOptions, 'ack' | 'copies' | 'ackTimeoutMs'>> {
  /**
   * `unnamed`: the client's next request will not name the write, so the next member cannot know that it lacks it. `minor`: a cookie
   * probably names it, or it only extends the session.
   */
  readonly kind: 'logout' | 'unnamed' | 'minor'
  /**
   * With a database, what to do about the copies that members have cached. `tell`: tell the members that they are old. `outlast`: the same,
   * or, if no member is known, wait until they have expired. `ignore`: the client's requests read the database.
   */
  readonly caches: 'tell' | 'outlast' | 'ignore'
  readonly topology: Topology['kind']
  /** See {@link Topology.copiesMax}. */
  readonly copiesMax: number | undefined
  /** How many members store the session. With a database, how many may cache it, including this one. */
  readonly holders: number
}

/** `owners`: until they have the write. `notice`: until the members know of it. `expiry`: until cached copies have expired. */
export type OwnerWait = { readonly for: 'owners' | 'notice'; readonly timeoutMs: number } | { readonly for: 'expiry' }

/** Decides what a write waits for besides its acknowledgement, so that the client's next request finds it on any member. */
export function ownerWait(facts: WriteFacts): OwnerWait | undefined {
  const { kind, holders, copiesMax } = facts
  if (facts.ack === 'none') return undefined
  if (facts.topology === 'external') return cacheWait(facts)
  // This does not count the extra owner of a moving partition, which is often busy with its start.
  if (kind === 'minor')
    return Math.min(holders, (copiesMax ?? Infinity) + 1) > 2 ? { for: 'owners', timeoutMs: BRIEF_MS } : undefined
  // Of two owners, the write has waited for both, unless it wanted no copy or gives up sooner.
  const confirmed = facts.copies === 0 || copiesMax === 0 || facts.ackTimeoutMs < LONG_MS ? 1 : 2
  return holders > confirmed ? { for: 'owners', timeoutMs: LONG_MS } : undefined
}

/** The database tells the members too, so only a logout waits long. */
function cacheWait({ kind, caches, holders }: WriteFacts): OwnerWait | undefined {
  if (caches === 'ignore') return undefined
  if (holders > 1) return { for: 'notice', timeoutMs: kind === 'logout' ? LONG_MS : BRIEF_MS }
  return caches === 'outlast' ? { for: 'expiry' } : undefined
}
