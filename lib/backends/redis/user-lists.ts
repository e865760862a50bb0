import { Buffer } from 'node:buffer'
import { mapLimited } from '../../base/collections/map-limited.js'
import type { Clock } from '../../base/runtime/runtime.js'
import { decodeText } from '../../channel/wire/text.js'
import type { RecordKey } from '../../replication/model/record-key.js'
import { MAX_INACTIVE } from '../../replication/model/record-store.js'
import type { Stamp } from '../../replication/model/stamp.js'
import { PAGE_MAX, type PrincipalCount, type SessionSummary } from '../../sessions/contract/session-index.js'
import { LOGIN, PRINCIPAL } from '../../sessions/session/principal.js'
import { CREATED, ENDS_AT } from '../../sessions/session/session.js'
import { readNumber } from '../../sessions/session/session-numbers.js'
import { decodeLogin } from '../../sessions/users/login-policy.js'
import { distinct } from '../../sessions/users/session-summaries.js'
import { SIGN_ON } from '../../sessions/users/user-records.js'
import type { GridRecord } from './grid-record.js'
import { fieldOf, type GridLayout } from './layout.js'
import { RESPONSE_MS } from './link/connection.js'
import type { GridLink } from './link/grid-link.js'
import { PrincipalNames } from './principal-names.js'
import { FIELDS, LIST } from './scripts.js'

const SUMMARY = [PRINCIPAL, LOGIN, CREATED, SIGN_ON, MAX_INACTIVE].map(fieldOf).concat('~to')

/** For how many intervals of its session an entry must still be valid after an access. The session lives for 1.1. */
const NEEDED = 1.2
/** For how many it is written, so that not every access must write it. */
const WRITTEN = 1.4

interface UserListsDeps {
  readonly clock: Clock
  readonly link: GridLink
  readonly layout: GridLayout
  clusterMs(): number
  /** The key under which this member knows a session. */
  keyOf(id: string): RecordKey
}

/**
 * The list of sessions of each principal, which saves a scan of all keys. A list may name sessions that have ended or belong to
 * somebody else now, so each entry is checked.
 */
export class UserLists {
  readonly #deps: UserListsDeps
  readonly #names: ReadonlyMap<GridLayout, PrincipalNames>

  constructor(deps: UserListsDeps) {
    this.#deps = deps
    this.#names = new Map(deps.layout.all.map(layout => [layout, new PrincipalNames(deps.clock, deps.link, layout)]))
  }

  /**
   * Call it whenever the lifetime of a session is extended, so that its entry outlives it. Undefined if there is nothing to do.
   * Rejects if the grid does not respond.
   */
  list(record: GridRecord): Promise<void> | undefined {
    const principal = record.attributes.get(PRINCIPAL)
    if (principal === undefined) return undefined
    const neededMs = this.#deps.clusterMs() + NEEDED * (record.intervalMs ?? Number.POSITIVE_INFINITY)
    return record.listedUntilMs >= neededMs ? undefined : this.#add(decodeText(principal), record)
  }

  /** Call it when an id is not valid any more. If this fails, the entry expires. */
  remove(principal: string, id: string): void {
    for (const layout of this.#deps.layout.all) this.#write(layout, principal, id, 0).catch(() => {})
  }

  /** All sessions of a principal, the latest login first. */
  async sessions(principal: string): Promise<SessionSummary[]> {
    const ids = new Set<string>()
    for (const layout of this.#deps.layout.all) {
      let cursor = '0'
      do {
        const reply = await this.#deps.link.send([
          'ZSCAN',
          layout.principal(principal),
          cursor,
          'COUNT',
          String(PAGE_MAX),
        ])
        const [next, entries] = reply as [Buffer, Buffer[]]
        for (let at = 0; at < entries.length; at += 2) ids.add(String(entries[at]))
        cursor = String(next)
      } while (cursor !== '0')
    }
    const all = await mapLimited(ids, id => this.#session(principal, id))
    return distinct(all.filter(session => session !== undefined))
  }

  /** The first principals behind `after`, with the number of their sessions. */
  async principals(after: string, limit: number): Promise<PrincipalCount[]> {
    const pages = await Promise.all([...this.#names.values()].map(names => names.page(after, limit)))
    const names = [...new Set(pages.flat().sort(Buffer.compare).map(String))].slice(0, limit)
    return await mapLimited(names, async (name): Promise<PrincipalCount> => [name, (await this.sessions(name)).length])
  }

  close(): void {
    for (const names of this.#names.values()) names.close()
  }

  async #add(principal: string, record: GridRecord): Promise<void> {
    const untilMs = this.#deps.clusterMs() + WRITTEN * (record.intervalMs ?? Number.POSITIVE_INFINITY)
    const endsAtMs = readNumber(record.attributes.get(ENDS_AT)) ?? Number.POSITIVE_INFINITY
    await this.#write(this.#deps.layout, principal, record.id, Math.min(untilMs, endsAtMs + RESPONSE_MS))
    record.listedUntilMs = untilMs
  }

  async #write(layout: GridLayout, principal: string, id: string, untilMs: number): Promise<void> {
    const { link, clusterMs } = this.#deps
    const until = untilMs === Number.POSITIVE_INFINITY ? 'inf' : String(Math.ceil(untilMs))
    const [ttlMs] = await link.run({
      script: LIST,
      keys: [layout.principal(principal)],
      args: [id, until, String(Math.floor(clusterMs()))],
    })
    await this.#names.get(layout)?.update(principal, Number(ttlMs))
  }

  async #session(principal: string, id: string, follows = true): Promise<SessionSummary | undefined> {
    const { link, layout, keyOf } = this.#deps
    const [ttl, ...values] = await link.run(layout.call(FIELDS, id, SUMMARY))
    const [owner, login, created, signOn, interval, newId] = values as (Buffer | null)[]
    // The session may have got a new id since the list was read.
    if (newId && follows) return await this.#session(principal, String(newId), false)
    if (owner?.toString() !== principal) return undefined
    const idleMs = Math.max(0, 1_100 * (readNumber(interval ?? undefined) ?? 0) - Number(ttl))
    const note = login ?? undefined
    const createdAt = readNumber(created ?? undefined) ?? 0
    const stamp = loginStamp(id, note, createdAt)
    return { key: keyOf(id), id, signOn: signOn === null ? undefined : String(signOn), stamp, note, createdAt, idleMs }
  }
}

/** Orders the logins of a principal. Each member calculates the same from the session itself. */
export function loginStamp(id: string, note: Uint8Array | undefined, createdAt: number): Stamp {
  return { wallMs: decodeLogin(note)?.atMs ?? createdAt, counter: 0, origin: id, seq: 0 }
}
