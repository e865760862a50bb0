import { type CookieChange, digestOf, type HistoryTable } from './history-table.js'

/** These two bound the memory and the work: the changes of one kind that an id keeps, and the ids that a lookup follows. */
const ALIKE_MAX = 8
const IDS_MAX = 256
const SERIES_GAP_MS = 60_000

/** A response without a user that would replace or delete the cookie. */
export interface LateResponse {
  /** What the client has sent. */
  readonly id: string | undefined
  /** Earlier logins and earlier deletions of the cookie do not matter to it. */
  readonly loginsSinceMs: number
  readonly deletionsSinceMs: number
  /** Whether the request has found a user. */
  readonly hadUser: boolean
  /** Whether the application has ended the session. That also holds if its user has a new id by now. */
  readonly isMeant: boolean
}

/** False if the response would undo a later login, or log out a user who only has a new id. */
export function mayChangeCookie(table: HistoryTable, response: LateResponse): boolean {
  const { id, loginsSinceMs, deletionsSinceMs, hadUser, isMeant } = response
  // A login after a deletion cannot be traced to this id.
  const hidesLogin = ({ kind, next }: CookieChange): boolean => next === '' && (kind === 'logout' || hadUser)
  if (changesAfter(table, id, loginsSinceMs).some(isLogin)) return false
  if (changesAfter(table, id, deletionsSinceMs).some(hidesLogin)) return false
  return isMeant || changesAfter(table, id, loginsSinceMs, 'kept').length === 0
}

/** Whether the session with this id has gone to a new user since then. Not if its former user goes on under another id. */
export function hasNewUser(table: HistoryTable, id: string, sinceMs: number, hadUser: boolean): boolean {
  const isLast = ({ next = '' }: CookieChange): boolean =>
    !table.get(next)?.changes?.some(one => isLogin(one) || one.kind === 'kept')
  return (
    changesAfter(table, id, sinceMs).some(isLogin) &&
    !(hadUser && changesAfter(table, id, sinceMs, 'kept').some(isLast))
  )
}

/** What a response does if it replaces the first principal by the second. */
export function kindOf(before: string | undefined, after: string | undefined): CookieChange['kind'] {
  if (after === undefined) return before === undefined ? 'visitor' : 'logout'
  return after === before ? 'kept' : 'user'
}

/** `old`: a digest. Returns how many ids the client has got shortly after each other, without a login or logout. */
export function noteChange(table: HistoryTable, old: string, change: CookieChange): number {
  const { kind, atMs, next } = change
  const entry = table.edit(old, atMs)
  const { changes = [], series } = entry
  const dropped = changes.filter(one => one.kind === kind && !one.next === !next).at(-ALIKE_MAX)
  entry.changes = [...changes.filter(one => one !== dropped), change]
  table.changedMs = atMs
  if (!next || kind === 'user' || kind === 'logout') return 0
  const length = series !== undefined && atMs - series.atMs < SERIES_GAP_MS ? series.length + 1 : 1
  table.edit(next).series = { atMs, length }
  return length
}

function isLogin({ kind }: CookieChange): boolean {
  return kind === 'user'
}

/** Parallel requests can give an id several successors. This walks the tree below it, so the order of notices does not matter. */
function changesAfter(table: HistoryTable, id: string | undefined, sinceMs: number, only?: 'kept'): CookieChange[] {
  const found: CookieChange[] = []
  if (id === undefined || table.changedMs <= sinceMs) return found
  const digests = new Set([digestOf(id)])
  for (const digest of digests) {
    for (const change of table.get(digest)?.changes ?? []) {
      if (only !== undefined && change.kind !== only) continue
      if (change.atMs > sinceMs) found.push(change)
      if (change.next && digests.size < IDS_MAX) digests.add(change.next)
    }
  }
  return found
}
