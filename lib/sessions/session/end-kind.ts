/** The only place that says whether a request is a logout. */
import type { Session } from './session.js'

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
