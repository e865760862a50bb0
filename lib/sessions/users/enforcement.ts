import type { Clock, Random } from '../../base/runtime/runtime.js'
import { creationDot, type RecordKey } from '../../replication/model/record-key.js'
import type { ReplicatedStore } from '../../replication/model/record-store.js'
import { invalidationWrites, type SessionWhy, type ToldWhy } from '../session/session-invalidation.js'
import type { SessionCause } from '../session/session-manager.js'
import { surplusOf } from './login-policy.js'
import { TaskList } from './task-list.js'
import type { UserLogin, UserRecords } from './user-records.js'

/** The member that caused a change also ends the sessions that must end. The others check it after this delay. */
export const CHECK_LEAST_MS = 200
/** The longest such delay. */
export const CHECK_MAX_MS = 1_000
/** How long a sign-on may exist without a session. The writes of one login may arrive at different times. */
export const ORPHAN_MS = 30_000
const ORPHAN_MAX_MS = 40_000

const PRINCIPAL_TASK = 'p'
const REVOKED_TASK = 'r'
const SIGN_ON_TASK = 's'
const ORPHAN_TASK = 'o'

/** What LocalEnforcement needs from its `Users`. */
export interface EnforcementDeps {
  readonly store: ReplicatedStore
  readonly clock: Clock
  readonly random: Random
  readonly records: UserRecords
}

/** Ends the sessions and sign-ons that must end. It gets the changes that can make this necessary. */
export interface Enforcement {
  /** Call it if a session or sign-on of the principal is new or changed, or its logins were revoked. */
  principal(principal: string, cause: SessionCause): void
  /** Call it if a session of this sign-on is new. */
  linked(signOn: RecordKey, cause: SessionCause): void
  /** Call it if a session has left this sign-on: it has ended, or belongs to another sign-on now. */
  unlinked(signOn: RecordKey, cause: SessionCause, why?: SessionWhy, principal?: string): void
  /** Call it if a sign-on is new or changed. */
  signOn(signOn: RecordKey): void
  /** Call it if a sign-on has ended. */
  signedOff(signOn: RecordKey, cause: SessionCause, why: SessionWhy): void
  /** Ends a sign-on and all its sessions, except one. */
  signOff(signOn: RecordKey, except: RecordKey | undefined): void
  /** Does now what this member's changes made necessary. */
  flush(): void
  stop(): void
}

/**
 * Ends the sessions and sign-ons that must end: logins above the limit or before a revocation, sessions whose sign-on
 * has ended, and sign-ons without a session. The stored records alone decide, so all members come to the same result.
 */
export class LocalEnforcement implements Enforcement {
  readonly #store: ReplicatedStore
  readonly #records: UserRecords
  readonly #tasks: TaskList
  /** Sign-ons that must end because one of their sessions was logged out. */
  readonly #signedOff = new Set<RecordKey>()

  constructor({ store, clock, random, records }: EnforcementDeps) {
    this.#store = store
    this.#records = records
    this.#tasks = new TaskList(clock, random, task => this.#run(task))
  }

  principal(principal: string, cause: SessionCause): void {
    const { sessions, signOns, limited, revocations } = this.#records
    const isCrowded = limited.count(principal) > 0 && sessions.count(principal) > 1
    const isRevoked = revocations.size > 0 && revocations.count(principal) > 0
    if (!(isCrowded || isRevoked) || sessions.count(principal) + signOns.count(principal) === 0) return
    // The receipt of a revocation says that the user is logged out, so no member may wait for another to do it.
    if (isRevoked && cause !== 'local') this.#tasks.soon(REVOKED_TASK + principal)
    this.#plan(PRINCIPAL_TASK + principal, cause)
  }

  linked(signOn: RecordKey, cause: SessionCause): void {
    this.#tasks.drop(ORPHAN_TASK + signOn)
    if (!this.#store.has(signOn)) this.#plan(SIGN_ON_TASK + signOn, cause)
  }

  unlinked(signOn: RecordKey, cause: SessionCause, why?: SessionWhy): void {
    if (!this.#store.has(signOn)) return
    if (why !== undefined && why !== 'expired' && why !== 'unknown') {
      this.#signedOff.add(signOn)
      this.#plan(SIGN_ON_TASK + signOn, cause)
    } else this.signOn(signOn)
  }

  signOn(signOn: RecordKey): void {
    if (this.#records.linked.count(signOn) === 0) this.#wait(ORPHAN_TASK + signOn)
  }

  signedOff(signOn: RecordKey, cause: SessionCause): void {
    this.#signedOff.delete(signOn)
    this.#tasks.drop(ORPHAN_TASK + signOn)
    if (this.#records.linked.count(signOn) > 0) this.#plan(SIGN_ON_TASK + signOn, cause)
  }

  signOff(signOn: RecordKey, except: RecordKey | undefined): void {
    this.#end(signOn, 'signOff')
    for (const key of this.#records.linked.keys(signOn)) if (key !== except) this.#end(key, 'signOff')
  }

  flush(): void {
    this.#tasks.flush()
  }

  stop(): void {
    this.#tasks.stop()
    this.#signedOff.clear()
  }

  /** Ends a login on every member. */
  end({ signOn, sessions }: UserLogin, why: ToldWhy): void {
    for (const key of sessions) this.#end(key, why)
    if (signOn !== undefined) this.#end(signOn, why)
  }

  #plan(task: string, cause: SessionCause): void {
    if (cause === 'local') this.#tasks.soon(task)
    else this.#tasks.later(task, CHECK_LEAST_MS, CHECK_MAX_MS)
  }

  #wait(task: string): void {
    this.#tasks.later(task, ORPHAN_MS, ORPHAN_MAX_MS)
  }

  #run(task: string): void {
    const name = task.slice(1)
    if (task.startsWith(PRINCIPAL_TASK)) this.#checkPrincipal(name)
    else if (task.startsWith(REVOKED_TASK)) this.#endRevoked(name)
    else if (task.startsWith(SIGN_ON_TASK)) this.#checkSignOn(name)
    else this.#checkOrphan(name)
  }

  #checkPrincipal(principal: string): void {
    const standing: UserLogin[] = []
    for (const login of this.#records.logins(principal)) {
      if (this.#records.isRevoked(principal, login)) this.end(login, 'forced')
      else if (login.sessions.length > 0) standing.push(login)
    }
    for (const login of surplusOf(standing)) this.end(login, 'limit')
  }

  #endRevoked(principal: string): void {
    for (const key of this.#records.sessions.keys(principal)) {
      if (this.#records.isRevokedSession(key)) this.#end(key, 'forced')
    }
  }

  #checkSignOn(key: RecordKey): void {
    if (this.#signedOff.delete(key)) this.signOff(key, undefined)
    if (this.#store.has(key)) return
    if (isGone(this.#store, key)) {
      for (const session of this.#records.linked.keys(key)) this.#end(session, 'signOff')
    } else if (this.#records.linked.count(key) > 0) this.#wait(SIGN_ON_TASK + key)
  }

  #checkOrphan(key: RecordKey): void {
    if (!this.#store.has(key) || this.#records.linked.count(key) > 0) return
    if (this.#store.ready) this.#end(key, 'signOff')
    else this.#wait(ORPHAN_TASK + key)
  }

  #end(key: RecordKey, why: ToldWhy): void {
    this.#store.invalidate(key, undefined, invalidationWrites(why))
  }
}

/** Whether a record was removed, because this member has seen its creation. Otherwise it may still arrive. */
export function isGone(store: ReplicatedStore, key: RecordKey): boolean {
  const { origin, seq } = creationDot(key)
  return store.ready && Number.isSafeInteger(seq) && store.seen(origin, seq)
}
