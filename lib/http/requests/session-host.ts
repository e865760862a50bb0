import type { DeltaManager } from '../../sessions/session/delta-manager.js'
import type { Users } from '../../sessions/users/users.js'
import type { ClientMover } from '../cookies/better-route.js'
import type { StartupProblem } from '../service/readiness.js'
import type { SeenRetirements } from './admit/seen-retirement.js'

/** The part of a cluster that the HTTP layer uses. Pass the result of `createCluster`. */
export interface SessionHost {
  readonly name: string
  readonly sessions: DeltaManager
  readonly users: Users
  /** @internal */
  readonly members: readonly { readonly name: string }[]
  /** @internal */
  readonly cookieSecrets: readonly string[]
  /** @internal */
  readonly startupProblem: StartupProblem | undefined
  /** Name of the member to which a session's clients should go. Undefined if every member owns all sessions. @internal */
  readonly routeOf: ((id: string) => string | undefined) | undefined
  /** @internal */
  readonly rebalancer: ClientMover | undefined
  /** Notices visitors from servers that this member has never met. @internal */
  readonly unknownMembers: { haveWritten(token: string, ageMs: number): boolean; lost(token: string): void } | undefined
  /** @internal */
  readonly seenRetirements: SeenRetirements
  /** Called by each middleware: this member serves requests of clients. @internal */
  serve(): void
}

/** A store can be given only the session manager. */
export type StoreHost = Pick<SessionHost, 'sessions'> & Partial<Pick<SessionHost, 'users'>>
