import { SessionUnavailableError } from '../base/errors.js'
import type { Clock } from '../base/runtime/runtime.js'
import { decodeText } from '../channel/wire/text.js'
import type { SessionIndex } from '../sessions/contract/session-index.js'
import { PUBLIC_ID } from '../sessions/session/session.js'
import type { AdminCluster, AdminGrid, AdminStore } from './admin-host.js'
import { LIMIT_MAX } from './request-rules.js'

const SEARCH_MS = 2_000
/** How long a search may block the event loop in one turn. */
const TURN_MS = 0.5
/** Records between two readings of the clock. */
const STEP_KEYS = 32

type Access = { readonly id: string; readonly idleMs: number }
type Host = Pick<AdminCluster, 'sessions' | 'users'>

/** The ids that a search has found. */
export interface Matches {
  readonly ids: readonly string[]
  readonly more: boolean
  /** Whether the time was up before the search was done. */
  readonly isCutShort?: boolean
}

/** Finds the sessions on this member that were accessed last. */
export type LocalFinder = (principal: string | undefined, idPrefix: string, limit: number) => Promise<Matches>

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
    look: async id => void (await sessions.peek?.(id)?.catch(() => {})),
    async search(principal, idPrefix) {
      if (principal === undefined) return await scanned(index, idPrefix, LIMIT_MAX, deadline(clock))
      const {
        items: [found = []],
        isComplete,
      } = await index.byPrincipal([principal])
      if (!isComplete) throw new SessionUnavailableError()
      return matching(found, idPrefix, LIMIT_MAX)
    },
  }
}

/** Searches in short steps, between which requests are served. */
export function localFinder({ sessions, users }: Host, store: AdminStore, clock: Clock): LocalFinder {
  async function accessedLast(idPrefix: string, limit: number, isLate: () => boolean): Promise<Matches> {
    if (isLate()) return { ids: [], more: true, isCutShort: true }
    const startMs = clock.monotonic()
    let best: Access[] = []
    let [count, turnMs, worstMs] = [0, startMs, Number.POSITIVE_INFINITY]
    for (const key of store.keys()) {
      if (++count % STEP_KEYS === 0 && clock.monotonic() - turnMs >= TURN_MS) {
        if (isLate()) return { ...matching(best, '', limit), more: true, isCutShort: true }
        await new Promise<void>(resolve => clock.soon(resolve))
        turnMs = clock.monotonic()
      }
      if (idPrefix !== '' && idOf(store, key)?.startsWith(idPrefix) !== true) continue
      const idleNowMs = store.idleMs?.(key) ?? sessions.find(idOf(store, key) ?? '')?.idleMs ?? Number.POSITIVE_INFINITY
      // Sessions grow older during the search.
      const idleMs = idleNowMs - (turnMs - startMs)
      const id = idleMs < worstMs ? idOf(store, key) : undefined
      if (id === undefined || best.push({ id, idleMs }) <= 2 * limit) continue
      best = best.sort(byUse).slice(0, limit + 1)
      worstMs = best.at(-1)?.idleMs ?? worstMs
    }
    return matching(best, '', limit)
  }
  let last: Promise<unknown> = Promise.resolve()
  return async (principal, idPrefix, limit) => {
    if (principal !== undefined) return matching(users.sessions(principal), idPrefix, limit)
    if (sessions.find(idPrefix) !== undefined) return { ids: [idPrefix], more: false }
    const isLate = deadline(clock)
    // One search after the other, so that many at a time delay requests no longer than one does.
    const matches = last.then(() => accessedLast(idPrefix, limit, isLate))
    last = matches.catch(() => {})
    return await matches
  }
}

/** Puts the session that was accessed last first. */
export function byUse(a: { readonly idleMs: number }, b: { readonly idleMs: number }): number {
  return a.idleMs - b.idleMs
}

/** The session id of a record. */
export function idOf(store: AdminStore, key: string): string | undefined {
  const bytes = store.attribute(key, PUBLIC_ID)
  return bytes === undefined ? undefined : decodeText(bytes)
}

function deadline(clock: Clock): () => boolean {
  const endMs = clock.monotonic() + SEARCH_MS
  return () => clock.monotonic() > endMs
}

function matching(sessions: readonly Access[], idPrefix: string, limit: number): Matches {
  const ids = sessions
    .toSorted(byUse)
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
