import { SessionOvertakenError } from '../../base/errors.js'
import { warn } from '../../base/warnings.js'
import type { DeltaManager } from '../../sessions/session/delta-manager.js'
import type { RequestOutcomes } from '../../sessions/session/session-counters.js'
import { isNoRoom } from '../../sessions/session/session-room.js'
import { debug } from './debug.js'
import type { HttpSessions } from './http-sessions.js'

const CAUSES = {
  stopped: 'this member has left the cluster',
  no_quorum: 'this member has no quorum',
  stalled: 'this member was paused and has not caught up',
  missing_write: "the client's last write has not reached this member",
  full: 'there is no room for a new session',
  conflict: 'another member changed the same attributes while this one was paused',
  read_failed: 'the session could not be loaded',
  write_failed: 'the change could not be stored',
} as const

const STALE =
  'A request was served with a session that may lack its last change. Run "tribeline status" to find the member or database that is ' +
  'overloaded or unreachable. Add servers if they are overloaded. If you have set the option catchUpMs, remove it'

/** Why a request gets status 503. */
export type UnavailableCause = keyof typeof CAUSES

/** A copy of a member's counts. Each cause begins at 0, because Prometheus sees no increase in the first sample of a series. */
export function outcomesOf(sessions: DeltaManager): RequestOutcomes {
  const { unavailable, stale } = sessions.outcomes
  return { unavailable: Object.fromEntries(Object.keys(CAUSES).map(cause => [cause, unavailable[cause] ?? 0])), stale }
}

/** Counts a 503. `symptom` is its cause, unless the error or the state of the member explains it. */
export function countUnavailable({ manager }: HttpSessions, symptom: UnavailableCause, error?: unknown): void {
  const cause = causeOf(manager, error) ?? symptom
  const { unavailable } = manager.outcomes
  unavailable[cause] = (unavailable[cause] ?? 0) + 1
  debug('503 (%s): %s', cause, CAUSES[cause])
}

/** Counts a request that continues with a session that may be out of date. */
export function countStale({ manager }: HttpSessions): void {
  manager.outcomes.stale++
  warn('TRIBELINE_STALE_SESSION', STALE)
  debug('stale session: this member may lack its last write')
}

function causeOf(sessions: DeltaManager, error: unknown): UnavailableCause | undefined {
  if (error instanceof SessionOvertakenError) return 'conflict'
  if (isNoRoom(error)) return 'full'
  if (sessions.isStopped) return 'stopped'
  if (!sessions.hasQuorum) return 'no_quorum'
  return sessions.fresh ? undefined : 'stalled'
}
