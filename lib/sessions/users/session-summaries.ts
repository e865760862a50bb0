import { creationDot, type RecordKey } from '../../replication/model/record-key.js'
import { compareStamps } from '../../replication/model/stamp.js'
import type { SessionSummary } from '../contract/session-index.js'
import { type Login, loginOf } from './login-policy.js'

/** Whether a value that came from the network describes a session. */
export function isSessionSummary(value: unknown): value is SessionSummary {
  const { key, id, signOn, stamp, note, formerId, createdAt, idleMs } = (value ?? {}) as Partial<SessionSummary>
  return (
    [key, id, signOn ?? '', formerId ?? '', stamp?.origin].every(text => typeof text === 'string') &&
    [createdAt, idleMs, stamp?.wallMs, stamp?.counter, stamp?.seq].every(Number.isFinite) &&
    Number.isSafeInteger(creationDot(key as string).seq) &&
    (note === undefined || note instanceof Uint8Array)
  )
}

/** One login in the whole cluster: a single session, or all sessions of one sign-on. */
export interface GroupLogin extends Login {
  readonly signOn: RecordKey | undefined
  readonly sessions: SessionSummary[]
}

/**
 * Joins the sessions that several members have described to logins. `signOnOf` returns the login of a sign-on, if its record
 * is here already.
 */
export function loginsOf(
  sessions: Iterable<SessionSummary>,
  signOnOf: (key: RecordKey) => Login | undefined,
): GroupLogin[] {
  const logins = new Map<RecordKey, GroupLogin>()
  for (const session of sessions) {
    const { key, signOn, stamp } = session
    let login = logins.get(signOn ?? key)
    if (login === undefined) {
      const shared = signOn === undefined ? undefined : signOnOf(signOn)
      login = { ...(shared ?? { stamp, ...loginOf(session) }), signOn, sessions: [] }
      logins.set(signOn ?? key, login)
    }
    login.sessions.push(session)
  }
  return [...logins.values()]
}

/** The same session can be described by each of its owners. The latest login and use count. */
export function distinct(sessions: readonly SessionSummary[]): SessionSummary[] {
  const all = new Map<RecordKey, SessionSummary>()
  for (const session of sessions) {
    const known = all.get(session.key)
    const order = known === undefined ? 1 : compareStamps(session.stamp, known.stamp) || known.idleMs - session.idleMs
    if (order > 0) all.set(session.key, session)
  }
  return [...all.values()].sort(latestFirst)
}

/** Orders sessions by their logins. */
export function latestFirst(a: SessionSummary, b: SessionSummary): number {
  return compareStamps(b.stamp, a.stamp)
}
