import type { SendReceipt } from '../../channel/topic.js'
import { creationDot, type RecordKey } from '../../replication/model/record-key.js'
import type { ReplicatedStore, WriteOptions } from '../../replication/model/record-store.js'
import type { MissedLogins, SessionIndex, SessionSummary } from '../contract/session-index.js'
import type { PendingReceipt } from '../session/receipts.js'
import type { Session } from '../session/session.js'
import { invalidationWrites } from '../session/session-invalidation.js'
import type { SessionManager } from '../session/session-manager.js'
import { writeToken } from '../session/write-token.js'
import type { Enforcement } from './enforcement.js'
import { signOnOf } from './login-writer.js'
import type { UserRecords } from './user-records.js'

interface RevocationsDeps {
  readonly store: ReplicatedStore
  readonly sessions: SessionManager
  readonly records: UserRecords
  readonly index: SessionIndex
  readonly enforcement: Enforcement
}

/** Carries out `Users.endAll`. The index ends the logins that this member knows of. The others end one by one. */
export class Revocations {
  readonly #deps: RevocationsDeps

  constructor(deps: RevocationsDeps) {
    this.#deps = deps
  }

  /** `kept`: the session that goes on. `send.settled` gets the receipt. */
  revoke(principal: string, kept: Session | undefined, send: PendingReceipt<undefined>): void {
    const { enforcement, index, records, sessions, store } = this.#deps
    const except = kept && { id: kept.id, key: kept.key, signOn: signOnOf(kept) }
    const spared = (kept && sessions.lineages?.spare(kept)) ?? []
    // Called after the writes, because until then a regenerate can still take a session away from them.
    const endContinuations = (): void => sessions.lineages?.continuations.endAfterPrincipal(principal, spared)
    let decide: (isComplete: Promise<boolean> | boolean) => void = () => {}
    const completed = new Promise<boolean>(resolve => (decide = resolve))
    const settled = (receipt: SendReceipt, isLost?: boolean): void => {
      endContinuations()
      if (send.ack === 'none' || receipt.outcome !== 'met') send.settled(receipt, isLost)
      else void completed.then(isComplete => send.settled(isComplete ? receipt : { ...receipt, outcome: 'unknown' }))
    }
    const missed = index.revoke(principal, except, { ...send, settled })
    decide(missed?.then(logins => this.#endMissed(principal, logins, send, endContinuations)) ?? true)
    enforcement.flush()
    // An external backend ends only sessions. A sign-on that is left would log the user in again.
    for (const signOn of records.signOns.keys(principal)) {
      if (signOn !== except?.signOn) store.invalidate(signOn, undefined, invalidationWrites('forced'))
    }
  }

  /** Resolves to whether they have ended for certain. Never rejects. */
  async #endMissed(
    principal: string,
    missed: MissedLogins,
    send: WriteOptions,
    endContinuations: () => void,
  ): Promise<boolean> {
    const sessions = missed.sessions.filter(
      ({ key, stamp, signOn }) => !this.#deps.records.isRevoked(principal, { stamp, signOn, sessions: [key] }),
    )
    const signOns = new Set([...missed.signOns, ...sessions.flatMap(({ signOn }) => signOn ?? [])])
    const ends = await Promise.allSettled([
      ...Array.from(signOns, key => this.#endSignOn(key, send)),
      ...sessions.map(session => this.#endSession(session, send)),
    ])
    if (sessions.length > 0) endContinuations()
    return missed.isComplete && ends.every(end => end.status === 'fulfilled' && end.value)
  }

  async #endSignOn(key: RecordKey, send: WriteOptions): Promise<boolean> {
    const { sessions } = this.#deps
    const token = writeToken(creationDot(key))
    // A database can name a sign-on of members that have all stopped since.
    if (sessions.isAwaited?.(token) === true && (await sessions.whenCaughtUp(token)) === false) return false
    return await this.#end(key, send)
  }

  async #endSession({ key, id, stamp }: SessionSummary, send: WriteOptions): Promise<boolean> {
    const { sessions } = this.#deps
    const token = writeToken(stamp)
    if ((await sessions.whenCaughtUp(token)) === false || (await sessions.load?.(id, [token])) === 'stale') return false
    return await this.#end(key, send)
  }

  #end(key: RecordKey, send: WriteOptions): Promise<boolean> {
    return new Promise(resolve => {
      const settled = ({ outcome }: SendReceipt): void => resolve(outcome === 'met')
      if (this.#deps.store.invalidate(key, { ...send, settled }, invalidationWrites('forced')) === undefined)
        resolve(true)
    })
  }
}
