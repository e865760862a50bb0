import type { Clock } from '../../base/runtime/runtime.js'
import { encodeText } from '../../channel/wire/text.js'
import type { RecordKey } from '../../replication/model/record-key.js'
import type { AttributeWrites, RecordStore, WriteOptions } from '../../replication/model/record-store.js'
import { MAX_INACTIVE } from '../../replication/model/record-store.js'
import { LocalScans } from '../contract/local-scans.js'
import type {
  Page,
  PageQuery,
  PrincipalCount,
  ScanQuery,
  SessionIndex,
  SessionSummary,
  SparedSession,
} from '../contract/session-index.js'
import { PAGE_MAX, principalsPage } from '../contract/session-index.js'
import type { Ownership } from '../contract/topology.js'
import { writeNumber } from '../session/session-numbers.js'
import { latestFirst } from './session-summaries.js'
import { EXCEPT, REVOKED, type UserRecords } from './user-records.js'

/** How long a revocation also ends sessions of members that return after a disconnection: one day. */
const REVOCATION_SECONDS = 86_400

/** What a {@link LocalIndex} needs. */
export interface LocalIndexDeps {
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
  readonly #scans: LocalScans

  constructor(deps: LocalIndexDeps) {
    this.#deps = deps
    this.#scans = new LocalScans(deps.clock, deps.ids, id => this.#isInSync(deps.liveKey(id)))
  }

  scan(query: ScanQuery): Promise<Page<string>> {
    return this.#scans.scan(query)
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
    const { records, ownership } = this.#deps
    const items = firstAfter(records.sessions.texts(), cursor, limit).map((name): PrincipalCount => {
      // A session has several owners, but only one of them counts it.
      return [name, records.sessions.keys(name).filter(key => ownership(key)?.isPrimary === true).length]
    })
    return principalsPage(items, limit, true)
  }

  /** Writes a revocation. Every member gets it, and ends the sessions that it owns. */
  revoke(principal: string, except: SparedSession | undefined, send: WriteOptions): void {
    const { records, store } = this.#deps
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

/** The first strings behind `after`, sorted. Memory is only needed for these. */
export function firstAfter(strings: Iterable<string>, after: string, limit: number): string[] {
  let first: string[] = []
  let last: string | undefined
  for (const string of strings) {
    if (string <= after || (last !== undefined && string >= last)) continue
    first.push(string)
    if (first.length < 2 * limit) continue
    first = first.sort().slice(0, limit)
    last = first.at(-1)
  }
  return first.sort().slice(0, limit)
}
