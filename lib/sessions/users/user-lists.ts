import { PAGE_MAX, type Page, type PrincipalCount, type SessionSummary } from '../contract/session-index.js'
import { decodeLogin } from './login-policy.js'

/** A session of a principal, on any member. */
export interface UserSession {
  /** The id in the client's cookie. It is a secret: never log it. */
  readonly id: string
  /** When the session was created, in milliseconds since the epoch. */
  readonly createdAt: number
  /** The same for its login. Unset if the principal was assigned without `Users.login`, or by a sign-on. */
  readonly loggedInAt?: number
  /** Milliseconds since its last access, as far as the owners know. */
  readonly idleMs: number
}

/** The result of `Users.listSessions`. */
export interface UserSessionList {
  /** The latest login first. */
  readonly sessions: readonly UserSession[]
  /** False if some sessions may be missing: a member has not responded, or there are more than 1,000. */
  readonly isComplete: boolean
}

/** Options of `Users.listPrincipals`. */
export interface ListPrincipalsOptions {
  /** Only principals behind this one are returned: the `next` of the page before. Default: from the first one on. */
  readonly after?: string
  /** How many are returned, 1 to 1,000. Default: 100. */
  readonly limit?: number
}

/** The result of `Users.listPrincipals`. */
export interface PrincipalList {
  /** Sorted by name. `sessions`: how many sessions the principal has. */
  readonly principals: readonly { readonly principal: string; readonly sessions: number }[]
  /** Pass it as `after` to get the next page. Unset: there are no more. */
  readonly next?: string
  /** False if a member has not responded, so that some principals or sessions may be missing. */
  readonly isComplete: boolean
}

/** Makes the result of `Users.listSessions`. */
export function sessionListOf({ items: [all = []], isComplete }: Page<readonly SessionSummary[]>): UserSessionList {
  const sessions = all.slice(0, PAGE_MAX).map(({ id, createdAt, idleMs, note }): UserSession => {
    const loggedInAt = decodeLogin(note)?.atMs
    return { id, createdAt, idleMs, ...(loggedInAt === undefined ? {} : { loggedInAt }) }
  })
  return { sessions, isComplete: isComplete && all.length < PAGE_MAX }
}

/** Makes the result of `Users.listPrincipals`. */
export function principalListOf({ items, cursor: next, isComplete }: Page<PrincipalCount>): PrincipalList {
  // This member may know a session that has ended at its owners.
  const principals = items
    .filter(([, sessions]) => sessions > 0)
    .map(([principal, sessions]) => ({ principal, sessions }))
  return { principals, isComplete, ...(next === undefined ? {} : { next }) }
}
