import { decodeText } from '../../channel/wire/text.js'
import type { RecordChange, WriteOptions } from '../../replication/model/record-store.js'
import type {
  MissedLogins,
  Page,
  PageQuery,
  PrincipalCount,
  ScanQuery,
  SessionIndex,
  SessionSummary,
  SparedSession,
  StoredSignOns,
} from '../../sessions/contract/session-index.js'
import { isSpared, NO_RESPONSE, principalsPage } from '../../sessions/contract/session-index.js'
import { whyOf } from '../../sessions/session/session-invalidation.js'
import { SUBJECT } from '../../sessions/users/user-records.js'
import type { DatabaseStore } from './database-store.js'

/** Finds and ends sessions in the database. */
export class DatabaseIndex implements SessionIndex {
  readonly signOns: StoredSignOns = {
    hasSession: async (principal, key) =>
      (await this.#store.sessionsOf(principal)).some(({ signOn }) => signOn === key),
    // If the database does not respond, the sessions end when a member that knows of the end accesses them.
    endSessions: (principal, key, why) =>
      void this.#end(principal, why, ({ signOn }) => signOn === key).catch(() => {}),
  }
  readonly readsFormer: boolean
  readonly #store: DatabaseStore
  readonly #copies: number

  /** `copies`: how many servers must have a write by default. */
  constructor(store: DatabaseStore, copies: number, readsFormer: boolean) {
    this.readsFormer = readsFormer
    this.#copies = copies
    this.#store = store
  }

  scan(query: ScanQuery): Promise<Page<string>> {
    return this.#store.activity.during(database => database.scan(query)).catch(() => NO_RESPONSE)
  }

  byPrincipal(names: readonly string[]): Promise<Page<readonly SessionSummary[]>> {
    return this.#store.loginsOf(names).then(
      items => ({ items, isComplete: true }),
      () => NO_RESPONSE,
    )
  }

  principals({ cursor = '', limit }: PageQuery): Promise<Page<PrincipalCount>> {
    return this.#store.activity
      .during(database => database.principals(cursor, limit))
      .then(
        items => principalsPage(items, limit, true),
        () => NO_RESPONSE,
      )
  }

  /** The sign-ons are left to the caller, because the members store them. */
  async revoke(principal: string, except: SparedSession | undefined, send: WriteOptions): Promise<MissedLogins> {
    const wanted = typeof send.copies === 'number' ? send.copies : this.#copies
    const settle = (copies: number, isLost = false): void => {
      const outcome = copies >= wanted ? 'met' : copies > 0 || isLost ? 'short' : 'unknown'
      send.settled?.({ outcome, wanted, received: copies, applied: copies, faulty: [] }, isLost)
    }
    const ending = this.#end(principal, 'forced', one => !isSpared(one, except), { ...send, copies: wanted })
    const ended = await ending.catch(() => undefined)
    settle(ended?.copies.reduce((least, copies) => Math.min(least, copies), wanted) ?? 0, ended === undefined)
    return { found: ended?.ids, sessions: [], signOns: ended?.signOns ?? [], isComplete: true }
  }

  /** Call it when a record without a session id is removed. If this member has ended a sign-on, its sessions end. */
  signOnEnded(change: RecordChange): void {
    const subject = change.cause === 'local' ? change.before?.get(SUBJECT) : undefined
    if (subject === undefined) return
    this.signOns.endSessions(decodeText(subject), change.key, whyOf(change) === 'forced' ? 'forced' : 'signOff')
  }

  /** Resolves to how many servers have confirmed the end of each selected session, and to the sign-ons of these. */
  async #end(
    principal: string,
    why: string,
    selects: (session: Pick<SessionSummary, 'id' | 'signOn'>) => boolean,
    send?: WriteOptions,
  ): Promise<{ ids: string[]; copies: number[]; signOns: string[] }> {
    const selected = (await this.#store.sessionsOf(principal)).filter(selects)
    const ids = [...new Set(selected.map(({ id }) => id))]
    const copies = await this.#store.endAll(ids, why, send)
    return { ids, copies, signOns: selected.flatMap(({ signOn }) => signOn ?? []) }
  }
}
