/** The only place that says whether the end of a session is a logout. */
import { processWide } from '../../base/library-copies.js'
import type { Session } from './session.js'

/**
 * What the end of a session means. `replaced`: a new one takes its place, as in `regenerate`. `continued`: that one also keeps its
 * attributes and its lineage. Only the response shows whether one of these two was a logout after all; see {@link isLogoutRequest}.
 */
export type EndKind = 'logout' | 'replaced' | 'continued'

const kinds = processWide('endKinds', () => new WeakMap<Session, EndKind>())

/** Call it before a view is ended. */
export function markEnd(view: Session, kind: EndKind): void {
  kinds.set(view, kind)
}

/** See {@link EndKind}. */
export function endKindOf(view: Session): EndKind {
  return kinds.get(view) ?? 'logout'
}

/** What a request has done with its session, when it responds. */
export interface RequestOutcome {
  readonly hadUser: boolean
  readonly hasUser: boolean
  /** Whether the application has asked for the end of the session, or for a new one. */
  readonly hasAskedToEnd: boolean
  /** The session that it has now. */
  readonly session: Session | null | undefined
}

/** Passport calls `regenerate` both to log in and to log out. If the user's attribute is unknown, any attribute may be a login. */
export function isLogoutRequest({ hadUser, hasUser, hasAskedToEnd, session }: RequestOutcome): boolean {
  const isEmpty = !session || session.isInvalidated || (session.isNew && session.names().length === 0)
  return !hasUser && (hadUser || (hasAskedToEnd && isEmpty))
}
