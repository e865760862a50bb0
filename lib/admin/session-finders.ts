import { SessionUnavailableError } from '../base/errors.js'
import type { Clock } from '../base/runtime/runtime.js'
import { endOfTurn } from '../base/runtime/time-limit.js'
import { decodeText } from '../channel/wire/text.js'
import { attributeBytes } from '../replication/records/limits.js'
import type { CompositeStore } from '../sessions/contract/composite-store.js'
import type { SessionIndex } from '../sessions/contract/session-index.js'
import { PUBLIC_ID } from '../sessions/session/session.js'
import type { AdminCluster } from './admin-host.js'
import { LIMIT_MAX } from './request-rules.js'
import type { SessionQuery } from './requests.js'

const SEARCH_MS = 2_000
/** The largest sessions are wanted when the memory is full, and a part of all sessions may not have them. */
export const LARGEST_SEARCH_MS = 20_000
/** How long a search may block the event loop in one turn. */
const TURN_MS = 0.5
/** Records between two readings of the clock. */
const STEP_KEYS = 32

/** The lowest rank comes first. */
type Ranked = { readonly id: string; readonly rank: number }
type RankOf = (key: string, searchMs: number) => number
/** Finds sessions in a database, such as Redis. The database has all sessions. A member has only copies of the sessions it uses. */
export interface AdminGrid {
  /** Brings a session here, if it exists. */
  look(id: string): Promise<void>
  /** Ids of sessions that belong to the principal, if one is given, and begin with `idPrefix`. */
  search(
    principal: string | undefined,
    idPrefix: string,
    limit: number,
  ): Promise<{ readonly ids: readonly string[]; readonly more: boolean }>
}

type Host = Pick<AdminCluster, 'sessions' | 'users'>

/** The ids that a search has found. */
export interface Matches {
  readonly ids: readonly string[]
  readonly more: boolean
  /** Whether the time was up before the search was done. */
  readonly isCutShort?: boolean
}

/** Finds the sessions on this member that were accessed last, or the largest ones. */
export type LocalFinder = (query: SessionQuery, limit: number) => Promise<Matches>

/**
 * Finds the sessions of a backend that stores them outside of the members. The backend has no order of access, so a search returns
 * as many as can be listed, for the caller to choose from. It rejects if the backend does not respond.
 */
export function indexFinder(
  { sessions }: Host,
  index: Pick<SessionIndex, 'scan' | 'byPrincipal'>,
  clock: Clock,
): AdminGrid {
  return {
    look: async id => void (await sessions.peek(id)?.catch(() => {})),
    async search(principal, idPrefix) {
      if (principal === undefined) return await scanned(index, idPrefix, LIMIT_MAX, deadline(clock, SEARCH_MS))
      const {
        items: [found = []],
        isComplete,
      } = await index.byPrincipal([principal])
      if (!isComplete) throw new SessionUnavailableError()
      return matching(
        found.map(({ id, idleMs }) => ({ id, rank: idleMs })),
        idPrefix,
        LIMIT_MAX,
      )
    },
  }
}

/** Searches in short steps, between which requests are served. */
export function localFinder({ sessions, users }: Host, store: CompositeStore, clock: Clock): LocalFinder {
  async function scan(idPrefix: string, limit: number, rankOf: RankOf, isLate: () => boolean): Promise<Matches> {
    if (isLate()) return { ids: [], more: true, isCutShort: true }
    const startMs = clock.monotonic()
    let best: Ranked[] = []
    let [count, turnMs, worst] = [0, startMs, Number.POSITIVE_INFINITY]
    for (const key of store.keys()) {
      if (++count % STEP_KEYS === 0 && clock.monotonic() - turnMs >= TURN_MS) {
        if (isLate()) return { ...matching(best, '', limit), more: true, isCutShort: true }
        await endOfTurn(clock)
        turnMs = clock.monotonic()
      }
      if (idPrefix !== '' && idOf(store, key)?.startsWith(idPrefix) !== true) continue
      const rank = rankOf(key, turnMs - startMs)
      const id = rank < worst ? idOf(store, key) : undefined
      if (id === undefined || best.push({ id, rank }) <= 2 * limit) continue
      best = best.sort(byRank).slice(0, limit + 1)
      worst = best.at(-1)?.rank ?? worst
    }
    return matching(best, '', limit)
  }
  const bySize: RankOf = key => -(store.bytesOf(key) ?? attributeBytes(store.attributes(key)))
  // Sessions grow older during the search.
  const byAccess: RankOf = (key, searchMs) => (store.idleMs(key) ?? Number.POSITIVE_INFINITY) - searchMs
  let last: Promise<unknown> = Promise.resolve()
  return async ({ principal, idPrefix = '', largest = false }, limit) => {
    if (principal !== undefined) {
      const ranked = users
        .sessions(principal)
        .map(({ id, key = '', idleMs }) => ({ id, rank: largest ? bySize(key, 0) : idleMs }))
      return matching(ranked, idPrefix, limit)
    }
    if (sessions.find(idPrefix) !== undefined) return { ids: [idPrefix], more: false }
    const isLate = deadline(clock, largest ? LARGEST_SEARCH_MS : SEARCH_MS)
    // One search after the other, so that many at a time delay requests no longer than one does.
    const matches = last.then(() => scan(idPrefix, limit, largest ? bySize : byAccess, isLate))
    last = matches.catch(() => {})
    return await matches
  }
}

/** The session id of a record. */
export function idOf(store: CompositeStore, key: string): string | undefined {
  const bytes = store.attribute(key, PUBLIC_ID)
  return bytes === undefined ? undefined : decodeText(bytes)
}

function deadline(clock: Clock, ms: number): () => boolean {
  const endMs = clock.monotonic() + ms
  return () => clock.monotonic() > endMs
}

function byRank(a: Ranked, b: Ranked): number {
  return a.rank - b.rank
}

function matching(sessions: readonly Ranked[], idPrefix: string, limit: number): Matches {
  const ids = sessions
    .toSorted(byRank)
    .map(({ id }) => id)
    .filter(id => id.startsWith(idPrefix))
  return { ids: ids.slice(0, limit), more: ids.length > limit }
}

async function scanned(
  index: Pick<SessionIndex, 'scan'>,
  idPrefix: string,
  limit: number,
  isLate: () => boolean,
): Promise<Matches> {
  const ids = new Set<string>()
  let cursor: string | undefined
  do {
    const page = await index.scan({ idPrefix, cursor, limit: limit + 1 })
    if (!page.isComplete) throw new SessionUnavailableError()
    for (const id of page.items) ids.add(id)
    cursor = page.cursor
  } while (cursor !== undefined && ids.size <= limit && !isLate())
  return {
    ids: [...ids].slice(0, limit),
    more: cursor !== undefined || ids.size > limit,
    isCutShort: cursor !== undefined && ids.size <= limit,
  }
}
