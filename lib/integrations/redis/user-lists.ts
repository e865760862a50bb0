import { Buffer } from 'node:buffer'
import { mapLimited } from '../../base/collections/map-limited.js'
import { decodeText } from '../../channel/wire/text.js'
import { PAGE_MAX, type PrincipalCount, type SessionSummary } from '../../sessions/contract/session-index.js'
import { PRINCIPAL } from '../../sessions/session/principal.js'
import { ENDS_AT } from '../../sessions/session/session.js'
import { readNumber } from '../../sessions/session/session-numbers.js'
import { distinct } from '../../sessions/users/session-summaries.js'
import type { DatabaseDeps, SessionCopy } from '../database/session-database.js'
import { fieldOf, SUMMARY_FIELDS, summaryOf } from '../database/stored-session.js'
import type { RedisLayout } from './layout.js'
import { RESPONSE_MS } from './link/connection.js'
import type { RedisLink } from './link/redis-link.js'
import { PrincipalNames } from './principal-names.js'
import { FIELDS, LIST } from './scripts.js'

const SUMMARY = [fieldOf(PRINCIPAL), '~to', ...SUMMARY_FIELDS]

/** For how many intervals of its session an entry must still be valid after an access. The session lives for 1.1. */
const NEEDED = 1.2
/** For how many it is written, so that not every access must write it. */
const WRITTEN = 1.4

interface UserListsDeps extends Pick<DatabaseDeps, 'clock' | 'clusterMs' | 'keyOf'> {
  readonly link: RedisLink
  readonly layout: RedisLayout
}

/**
 * The list of sessions of each principal, which saves a scan of all keys. A list may name sessions that have ended or belong to
 * somebody else now, so each entry is checked.
 */
export class UserLists {
  readonly #deps: UserListsDeps
  readonly #names: ReadonlyMap<RedisLayout, PrincipalNames>
  /** Until when the list of its principal has a session. */
  readonly #listedUntilMs = new WeakMap<SessionCopy, number>()

  constructor(deps: UserListsDeps) {
    this.#deps = deps
    this.#names = new Map(deps.layout.all.map(layout => [layout, new PrincipalNames(deps.clock, deps.link, layout)]))
  }

  /**
   * Call it whenever the lifetime of a session is extended, so that its entry outlives it. Undefined if there is nothing to do.
   * `isChanged`: the entry so far is not valid any more. Rejects if Redis does not respond.
   */
  list(record: SessionCopy, isChanged = false): Promise<void> | undefined {
    if (isChanged) this.#listedUntilMs.delete(record)
    const principal = record.attributes.get(PRINCIPAL)
    if (principal === undefined) return undefined
    const neededMs = this.#deps.clusterMs() + NEEDED * (record.intervalMs ?? Number.POSITIVE_INFINITY)
    return (this.#listedUntilMs.get(record) ?? 0) >= neededMs ? undefined : this.#add(decodeText(principal), record)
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

  async #add(principal: string, record: SessionCopy): Promise<void> {
    const untilMs = this.#deps.clusterMs() + WRITTEN * (record.intervalMs ?? Number.POSITIVE_INFINITY)
    const endsAtMs = readNumber(record.attributes.get(ENDS_AT)) ?? Number.POSITIVE_INFINITY
    await this.#write(this.#deps.layout, principal, record.id, Math.min(untilMs, endsAtMs + RESPONSE_MS))
    this.#listedUntilMs.set(record, untilMs)
  }

  async #write(layout: RedisLayout, principal: string, id: string, untilMs: number): Promise<void> {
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
    const [ttl, owner, newId, ...values] = await link.run(layout.call(FIELDS, id, SUMMARY))
    // The session may have got a new id since the list was read.
    if (newId && follows) return await this.#session(principal, String(newId), false)
    if (owner?.toString() !== principal) return undefined
    const bytes = values.map(value => (value ?? undefined) as Buffer | undefined)
    return summaryOf(keyOf(id), id, Number(ttl), bytes)
  }
}
