import { LRUCache } from 'lru-cache'
import { upTo } from '../../base/collections/up-to.js'
import { forEachInTurns, PER_TURN } from '../../base/runtime/in-turns.js'
import type { Clock } from '../../base/runtime/runtime.js'
import { endOfTurn } from '../../base/runtime/time-limit.js'
import { encodeText } from '../../channel/wire/text.js'
import type { RecordKey } from '../../replication/model/record-key.js'
import {
  type AttributeWrites,
  MAX_INACTIVE,
  REVOKED,
  type RecordStore,
  type WriteOptions,
} from '../../replication/model/record-store.js'
import {
  NO_RESPONSE,
  PAGE_MAX,
  type Page,
  type PageQuery,
  type PrincipalCount,
  principalsPage,
  type ScanQuery,
  type SessionIndex,
  type SessionSummary,
  type SparedSession,
} from '../contract/session-index.js'
import type { Ownership } from '../contract/topology.js'
import { invalidationWrites, REVOCATION_SECONDS } from '../session/session-invalidation.js'
import { writeNumber } from '../session/session-numbers.js'
import { latestFirst } from './session-summaries.js'
import { EXCEPT, type UserRecords } from './user-records.js'

/** How long a scan may block the event loop in one turn, and how long one page may take. */
const TURN_MS = 0.5
const PAGE_MS = 200
/** Ids between two readings of the clock: less than a tenth of a millisecond. */
const STEP_IDS = 32
/** If more scans are unfinished, the oldest one fails. */
const OPEN_MAX = 64
/** How many sessions end ahead of a revocation. It would time out behind thousands. */
const AHEAD_MAX = 256

interface LocalIndexDeps {
  readonly clock: Clock
  readonly store: RecordStore
  readonly records: UserRecords
  /** The ids of the sessions on this member. */
  ids(): Iterator<string>
  /** The record of a session that has not expired. */
  liveKey(id: string): RecordKey | undefined
  ownership(key: RecordKey): Ownership | undefined
}

/** Finds the sessions that this member owns. */
export class LocalIndex implements SessionIndex {
  readonly #deps: LocalIndexDeps
  readonly #open = new LRUCache<string, Iterator<string>>(upTo(OPEN_MAX))
  #cursors = 0

  constructor(deps: LocalIndexDeps) {
    this.#deps = deps
  }

  /** Scans in short steps, between which requests are served. Sessions can begin and end meanwhile. */
  async scan({ idPrefix, cursor, limit }: ScanQuery): Promise<Page<string>> {
    const { clock } = this.#deps
    const ids = cursor === undefined ? this.#deps.ids() : this.#open.get(cursor)
    if (ids === undefined) return NO_RESPONSE
    if (cursor !== undefined) this.#open.delete(cursor)
    const startMs = clock.monotonic()
    const items: string[] = []
    for (let count = 1, turnMs = startMs; items.length < limit && turnMs - startMs < PAGE_MS; count++) {
      const { value: id, done } = ids.next()
      if (done === true) return { items, isComplete: true }
      if (id.startsWith(idPrefix) && this.#isInSync(this.#deps.liveKey(id))) items.push(id)
      if (count % STEP_IDS !== 0 || clock.monotonic() - turnMs < TURN_MS) continue
      await endOfTurn(clock)
      turnMs = clock.monotonic()
    }
    const next = String(++this.#cursors)
    this.#open.set(next, ids)
    return { items, cursor: next, isComplete: true }
  }

  async byPrincipal(names: readonly string[]): Promise<Page<SessionSummary[]>> {
    const { records } = this.#deps
    const limit = Math.max(1, Math.floor(PAGE_MAX / names.length))
    const items = names.map(name => {
      const keys = records.sessions.keys(name).filter(key => this.#isInSync(key))
      return keys
        .flatMap(key => records.summarize(key) ?? [])
        .sort(latestFirst)
        .slice(0, limit)
    })
    return { items, isComplete: true }
  }

  async principals({ cursor = '', limit }: PageQuery): Promise<Page<PrincipalCount>> {
    const { clock, records, ownership } = this.#deps
    const first = new FirstAfter(cursor, limit)
    await forEachInTurns(clock, records.sessions.texts(), PER_TURN.keys, name => first.add(name))
    const items = first.sorted().map((name): PrincipalCount => {
      // A session has several owners, but only one of them counts it.
      return [name, records.sessions.keys(name).filter(key => ownership(key)?.isPrimary === true).length]
    })
    return principalsPage(items, limit, true)
  }

  /** Writes a revocation. Every member gets it, and ends the sessions that it owns. */
  revoke(principal: string, except: SparedSession | undefined, send: WriteOptions): void {
    const { records, store } = this.#deps
    // These ends go first, or the other owners would make them too. The revocation ends a sign-on with its sessions.
    for (const key of records.sessions.keys(principal).slice(0, AHEAD_MAX))
      if (key !== except?.key && records.linked.text(key) === undefined && this.#isInSync(key))
        store.invalidate(key, undefined, invalidationWrites('forced'))
    // Other members may not have the spared session, but they know its sign-on.
    const spared = except?.signOn ?? except?.key
    const writes: AttributeWrites = new Map([
      [REVOKED, encodeText(principal)],
      [EXCEPT, spared === undefined ? undefined : encodeText(spared)],
      [MAX_INACTIVE, writeNumber(REVOCATION_SECONDS)],
    ])
    const [known] = records.revocations.keys(principal)
    if (known === undefined || store.write(known, writes, send) === undefined) store.create(writes, send)
  }

  /** A copy that is not in sync can still have sessions that have ended. */
  #isInSync(key: RecordKey | undefined): boolean {
    return key !== undefined && this.#deps.ownership(key)?.isInSync === true
  }
}

/** The first strings behind `after`, sorted. */
export function firstAfter(strings: Iterable<string>, after: string, limit: number): string[] {
  const first = new FirstAfter(after, limit)
  for (const string of strings) first.add(string)
  return first.sorted()
}

/** Collects the first strings behind `after`. Memory is only needed for these. */
class FirstAfter {
  readonly #after: string
  readonly #limit: number
  #first: string[] = []
  #last: string | undefined

  constructor(after: string, limit: number) {
    this.#after = after
    this.#limit = limit
  }

  add(string: string): void {
    if (string <= this.#after || (this.#last !== undefined && string >= this.#last)) return
    if (this.#first.push(string) < 2 * this.#limit) return
    this.#first = this.sorted()
    this.#last = this.#first.at(-1)
  }

  sorted(): string[] {
    return this.#first.sort().slice(0, this.#limit)
  }
}
