import { SessionUnavailableError } from '../../base/errors.js'
import type { RecordKey } from '../../replication/model/record-key.js'
import type { WriteOptions } from '../../replication/model/record-store.js'
import type { Stamp } from '../../replication/model/stamp.js'

/** How many items a page has at most, so that it fits into one message. */
export const PAGE_MAX = 1_000

/** A part of a result. */
export interface Page<T> {
  readonly items: readonly T[]
  /** Pass it to get the next page, also if this one is empty. Undefined: this is the last page. */
  readonly cursor?: string | undefined
  /** False if items may be missing, because a member or server has not responded. */
  readonly isComplete: boolean
}

/** Which page is wanted. */
export interface PageQuery {
  /** Undefined: the first page. */
  readonly cursor?: string | undefined
  /** 1 to {@link PAGE_MAX}. */
  readonly limit: number
}

/** Which sessions a scan finds. */
export interface ScanQuery extends PageQuery {
  readonly idPrefix: string
}

/** A session of a principal. Members send it to each other in this form. */
export interface SessionSummary {
  readonly key: RecordKey
  readonly id: string
  readonly signOn: RecordKey | undefined
  /** Orders its login among the other logins. */
  readonly stamp: Stamp
  /** The time and policy of its login; see `decodeLogin`. */
  readonly note: Uint8Array | undefined
  /** The digest of the id that its login has replaced. */
  readonly formerId?: string | undefined
  readonly createdAt: number
  readonly idleMs: number
}

/** A principal, and how many sessions it has. */
export type PrincipalCount = readonly [principal: string, sessions: number]

/** The session that a revocation spares, together with the other sessions of its sign-on. */
export interface SparedSession {
  readonly id: string
  readonly key: RecordKey | undefined
  readonly signOn: RecordKey | undefined
}

/** Whether a revocation spares a session. A database knows no keys, and a member may still know an earlier id. */
export function isSpared(
  { id, key, signOn }: Pick<SessionSummary, 'id' | 'signOn'> & { readonly key?: RecordKey },
  except: SparedSession | undefined,
): boolean {
  if (except === undefined) return false
  return (
    id === except.id || (key !== undefined && key === except.key) || (signOn !== undefined && signOn === except.signOn)
  )
}

/** Finds and ends sessions without knowing their ids. Finding a session is no access. No method rejects. */
export interface SessionIndex {
  /** Ids of sessions. One that exists during the whole scan comes at least once. A page can exceed the limit. */
  scan(query: ScanQuery): Promise<Page<string>>
  /**
   * One list for each name, the latest login first. A list may be cut off if it has as many sessions as {@link PAGE_MAX}
   * divided by the number of names.
   */
  byPrincipal(names: readonly string[]): Promise<Page<readonly SessionSummary[]>>
  /** As {@link byPrincipal}, without asking the members that are known to be unresponsive. */
  atResponsive?(names: readonly string[]): Promise<Page<readonly SessionSummary[]>>
  /** Principals in the order of their names. The cursor is the last name of a page. */
  principals(query: PageQuery): Promise<Page<PrincipalCount>>
  /** Ends all sessions of a principal. `send.settled` gets the receipt, as for any other write. The caller ends what is returned. */
  // biome-ignore lint/suspicious/noConfusingVoidType: an index that misses nothing returns nothing.
  revoke(principal: string, except: SparedSession | undefined, send: WriteOptions): Promise<MissedLogins> | void
  /** Whether requests also take over sessions of another library, which no search finds. */
  readonly readsFormer?: boolean
  /** Only for a database. */
  readonly signOns?: StoredSignOns
}

/** The sessions of sign-ons in a database. Servers outside of this group may share it, and they do not share their sign-ons. */
export interface StoredSignOns {
  /** Whether the sign-on still has a session. Rejects if the database does not respond. */
  hasSession(principal: string, signOn: RecordKey): Promise<boolean>
  endSessions(principal: string, signOn: RecordKey, why: string): void
}

/** Logins on other members that may not have reached this one before a revocation. */
export interface MissedLogins {
  /** The ids of all sessions that were found, also of those that have ended. Default: those on this member. */
  readonly found?: readonly string[] | undefined
  readonly sessions: readonly SessionSummary[]
  readonly signOns: readonly RecordKey[]
  /** False if a member has not responded. */
  readonly isComplete: boolean
}

/** The result if nobody has responded. */
export const NO_RESPONSE: Page<never> = { items: [], isComplete: false }

/** Makes a page of {@link SessionIndex.principals}. */
export function principalsPage(
  items: readonly PrincipalCount[],
  limit: number,
  isComplete: boolean,
): Page<PrincipalCount> {
  return { items, cursor: items.length < limit ? undefined : items.at(-1)?.[0], isComplete }
}

/** The ids of all sessions that begin with a prefix. Rejects with a SessionUnavailableError if some may be missing. */
export async function scanAll(index: Pick<SessionIndex, 'scan'>, idPrefix: string): Promise<Set<string>> {
  const ids = new Set<string>()
  let cursor: string | undefined
  do {
    const page = await index.scan({ idPrefix, cursor, limit: PAGE_MAX })
    if (!page.isComplete) throw new SessionUnavailableError('Not all sessions can be reached now')
    for (const id of page.items) ids.add(id)
    cursor = page.cursor
  } while (cursor !== undefined)
  return ids
}
