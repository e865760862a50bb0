/** When the `maxLifetime` of a session begins. */
import { MAX_INACTIVE } from '../../replication/model/record-store.js'
import { ENDS_AT, type Session, UNCAPPED_IDLE } from './session.js'
import { readNumber, writeNumber } from './session-numbers.js'

/** Reserved attribute: the `maxLifetime` in seconds. */
export const LIFETIME = '\u0000lifetime'
/** The attributes that {@link startLifetime} changes. */
export const LIFETIME_NAMES: readonly string[] = [ENDS_AT, LIFETIME, MAX_INACTIVE, UNCAPPED_IDLE]

/** The `maxLifetime` that applies to a session, in seconds. Undefined: none. */
export function lifetimeOf(session: Session): number | undefined {
  const endsAt = readNumber(session.reserved(ENDS_AT))
  if (endsAt === undefined) return undefined
  // Up to 0.5.0, the lifetime always began with the session, and was not stored.
  return readNumber(session.reserved(LIFETIME)) ?? Math.max(1, Math.round((endsAt - session.createdAt) / 1_000))
}

/** The idle timeout that was last set, before the rest of the lifetime has shortened it. */
export function uncappedIdleOf(session: Session): number {
  return readNumber(session.reserved(UNCAPPED_IDLE)) ?? session.maxInactiveInterval
}

/** Lets a session end so many seconds from now. Without `seconds`, nothing changes. */
export function startLifetime(session: Session, seconds: number | undefined, clusterMs: number): void {
  if (!seconds) return
  session.setReserved(LIFETIME, writeNumber(seconds))
  session.setReserved(ENDS_AT, writeNumber(Math.ceil(clusterMs) + seconds * 1_000))
  session.maxInactiveInterval = uncappedIdleOf(session)
}

/** The `maxLifetime` of a session whose lifetime starts again: the shorter one of its own and the configured one. */
export function renewedLifetimeOf(session: Session, configured: number | undefined): number | undefined {
  const inherited = lifetimeOf(session)
  return inherited && configured ? Math.min(inherited, configured) : inherited || configured
}

/** Gives a copy the running deadline of its original. If that has none, the copy keeps its own. */
export function continueLifetime(copy: Session, original: Session, clusterMs: number): void {
  startLifetime(copy, lifetimeOf(original), clusterMs)
  copy.endBy(original.reserved(ENDS_AT))
}
