import { LocalScans } from '../backend/local-scans.js'
import type { SessionIndex } from '../backend/session-index.js'
import { SessionUnavailableError } from '../errors.js'
import type { Clock } from '../runtime/runtime.js'
import { PUBLIC_ID } from '../session/session.js'
import { decodeText } from '../wire/text.js'
import type { AdminGrid, AdminHost, AdminStore } from './admin-host.js'

const SEARCH_MS = 2_000

type Host = Pick<AdminHost, 'sessions' | 'users'>
type Matches = Awaited<ReturnType<AdminGrid['search']>>

/** Finds the sessions of a backend that stores them outside of the members. A search rejects if the backend does not respond. */
export function indexFinder(
  { sessions }: Host,
  index: Pick<SessionIndex, 'scan' | 'byPrincipal'>,
  clock: Clock,
): AdminGrid {
  return {
    look: async id => void (await sessions.peek?.(id)?.catch(() => {})),
    async search(principal, idPrefix, limit) {
      if (principal === undefined) return await scanned(index, idPrefix, limit, deadline(clock))
      const {
        items: [found = []],
        isComplete,
      } = await index.byPrincipal([principal])
      if (!isComplete) throw new SessionUnavailableError()
      return matching(found, idPrefix, limit)
    },
  }
}

/** Finds the sessions that are on this member. */
export function localFinder({ sessions, users }: Host, store: AdminStore, clock: Clock): AdminGrid {
  function* ids(): IterableIterator<string> {
    for (const key of store.keys()) yield idOf(store, key) ?? ''
  }
  const exists = (id: string): boolean => sessions.find(id) !== undefined
  const scans = new LocalScans(clock, ids, exists)
  let last: Promise<unknown> = Promise.resolve()
  return {
    look: async () => {},
    async search(principal, idPrefix, limit) {
      if (principal !== undefined) return matching(users.sessions(principal), idPrefix, limit)
      if (exists(idPrefix)) return { ids: [idPrefix], more: false }
      const isLate = deadline(clock)
      // One search after the other, so that many at a time delay requests no longer than one does.
      const matches = last.then(() => scanned(scans, idPrefix, limit, isLate))
      last = matches.catch(() => {})
      return await matches
    },
  }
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

function matching(sessions: readonly { readonly id: string }[], idPrefix: string, limit: number): Matches {
  const ids = sessions.map(({ id }) => id).filter(id => id.startsWith(idPrefix))
  return { ids: ids.slice(0, limit), more: ids.length > limit }
}

async function scanned(
  index: Pick<SessionIndex, 'scan'>,
  idPrefix: string,
  limit: number,
  isLate: () => boolean,
): Promise<Matches> {
  if (isLate()) return { ids: [], more: true }
  const ids = new Set<string>()
  let cursor: string | undefined
  do {
    const page = await index.scan({ idPrefix, cursor, limit: limit + 1 })
    if (!page.isComplete) throw new SessionUnavailableError()
    for (const id of page.items) ids.add(id)
    cursor = page.cursor
  } while (cursor !== undefined && ids.size <= limit && !isLate())
  return { ids: [...ids].slice(0, limit), more: cursor !== undefined || ids.size > limit }
}
