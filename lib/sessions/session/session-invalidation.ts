import { decodeText, encodeText } from '../../channel/wire/text.js'
import type { AttributeWrites, RecordChange } from '../../replication/model/record-store.js'
import type { CommitOptions } from './delta-manager-options.js'

/** Reserved attribute in the last write of a record: why the session ended. A logout that only removes the principal writes it too. */
export const WHY = '\u0000why'

/** Reserved attribute in the last write of a record: another session continues this one, so its end is no logout. */
export const CONTINUED = '\u0000continued'

/** For how long an end still reaches the sessions of members that return after a disconnection: one day. */
export const REVOCATION_SECONDS = 86_400

/** Reasons that a caller of `invalidate` can give; see {@link SessionWhy}. */
export type ToldWhy = 'logout' | 'limit' | 'forced' | 'signOff' | 'expired'

const REASONS: readonly ToldWhy[] = ['logout', 'limit', 'forced', 'signOff', 'expired']

/**
 * Why a session ended.
 *
 * - `logout`: the user logged out, or the application called `invalidate`.
 * - `limit`: its principal had more sessions than allowed, or it was the unused session of a double click.
 * - `forced`: `Users.end` or `Users.endAll` ended it.
 * - `signOff`: the sign-on that it belonged to has ended.
 * - `expired`: it was unused for too long, or reached its `maxLifetime`.
 * - `unknown`: no reason was given. This is so for sessions without a principal, for those that a login with the same sign-on has
 *   replaced, and for those that ended while this member was disconnected.
 */
export type SessionWhy = ToldWhy | 'unknown'

const BYTES: ReadonlyMap<ToldWhy, AttributeWrites> = new Map(
  REASONS.map(why => [why, new Map([[WHY, encodeText(why)]])] as const),
)

/** Options for ending a session. */
export interface InvalidateOptions extends CommitOptions {
  /** The reason, which all members learn. Default: `logout` if the session has a principal, otherwise none. */
  readonly why?: ToldWhy
}

/**
 * What the end of a session means. `replaced`: a new one takes its place, as in `regenerate`. `continued`: that one also keeps its
 * attributes and its lineage. Only the response shows whether one of these two was a logout after all; see `isLogoutRequest`.
 */
export type EndKind = 'logout' | 'replaced' | 'continued'

/** What only the library itself says about the end of a session. */
export interface EndTerms {
  /** Whether the session's sign-on ends too. */
  readonly endsSignOn?: boolean
  /** Whether the end is one of many, or of a session that no client has got. It does not wait as a logout does. */
  readonly isCleanup?: boolean
}

/** See {@link EndTerms.isCleanup}. */
export const CLEANUP: EndTerms = { isCleanup: true }

/** Whether an end for this reason also ends what `regenerate` has made of the session. */
export function endsLineage(why: string): boolean {
  return why === 'logout' || why === 'forced' || why === 'unknown'
}

/** The attributes that carry the reason in the last write. */
export function invalidationWrites(why: ToldWhy | undefined): AttributeWrites | undefined {
  return why === undefined ? undefined : BYTES.get(why)
}

/** Reads the reason from the removal of a record. */
export function whyOf({ reason, before }: RecordChange): SessionWhy {
  if (reason === 'expired') return 'expired'
  const bytes = before?.get(WHY)
  const text = bytes === undefined || bytes.length > 16 ? undefined : decodeText(bytes)
  return REASONS.find(why => why === text) ?? 'unknown'
}
