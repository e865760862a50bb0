import type { Buffer } from 'node:buffer'
import type { PrincipalCount, SessionSummary } from '../backend/session-index.js'
import { PAGE_MAX } from '../backend/session-index.js'
import { mapLimited } from '../collections/map-limited.js'
import type { RecordKey } from '../replication/model/record-key.js'
import { MAX_INACTIVE } from '../replication/model/record-store.js'
import type { Stamp } from '../replication/model/stamp.js'
import { LOGIN, PRINCIPAL } from '../session/principal.js'
import { CREATED } from '../session/session.js'
import { readNumber } from '../session/session-numbers.js'
import { decodeLogin } from '../users/login-policy.js'
import { distinct } from '../users/session-summaries.js'
import { SIGN_ON } from '../users/user-records.js'
import { decodeText } from '../wire/text.js'
import type { GridLink } from './grid-link.js'
import type { GridRecord } from './grid-record.js'
import { fieldOf, type GridLayout } from './layout.js'
import { LIST } from './scripts.js'

const FIELDS = [PRINCIPAL, LOGIN, CREATED, SIGN_ON, MAX_INACTIVE].map(fieldOf).concat('~to')

/** What the lists need. */
export interface UserListsParts {
  readonly link: GridLink
  readonly layout: GridLayout
  clusterMs(): number
  /** The key under which this member knows a session. */
  keyOf(id: string): RecordKey
}

/**
 * The lists of the sessions of each principal. They are found without looking at all keys. A list may name sessions that have ended or
 * belong to somebody else now. So each of them is looked at.
 */
export class UserLists {
  readonly #parts: UserListsParts

  constructor(parts: UserListsParts) {
    this.#parts = parts
  }

  /**
   * Call it whenever the life of a session is extended, so that its entry outlives it. Undefined if there is nothing to do.
   * Rejects if the grid does not respond.
   */
  list(record: GridRecord): Promise<void> | undefined {
    const principal = record.attributes.get(PRINCIPAL)
    if (principal === undefined) return undefined
    const neededMs = this.#parts.clusterMs() + 1.2 * (record.intervalMs ?? Number.POSITIVE_INFINITY)
    return record.listedUntilMs >= neededMs ? undefined : this.#add(decodeText(principal), record)
  }

  async #add(principal: string, record: GridRecord): Promise<void> {
    const { link, layout, clusterMs } = this.#parts
    const nowMs = clusterMs()
    // Twice as long as it may be unused, so that not every use must be noted.
    const untilMs = record.intervalMs === undefined ? Number.POSITIVE_INFINITY : nowMs + 2.2 * record.intervalMs
    const until = untilMs === Number.POSITIVE_INFINITY ? 'inf' : String(Math.ceil(untilMs))
    const added = link.run(LIST, [layout.principal(principal)], [record.id, until, String(Math.floor(nowMs))])
    const named = link.send(layout.principals, ['ZADD', layout.principals, '0', principal])
    await Promise.all([added, named])
    record.listedUntilMs = untilMs
  }

  remove(principal: string, id: string): void {
    const { link, layout } = this.#parts
    const key = layout.principal(principal)
    // The entry does no harm.
    link.send(key, ['ZREM', key, id]).catch(() => {})
  }

  /** All sessions of a principal, the latest login first. */
  async sessions(principal: string): Promise<SessionSummary[]> {
    const { link, layout } = this.#parts
    const key = layout.principal(principal)
    const ids = new Set<string>()
    let cursor = '0'
    do {
      const [next, entries] = (await link.send(key, ['ZSCAN', key, cursor, 'COUNT', String(PAGE_MAX)])) as [
        Buffer,
        Buffer[],
      ]
      for (let at = 0; at < entries.length; at += 2) ids.add(String(entries[at]))
      cursor = String(next)
    } while (cursor !== '0')
    const all = await mapLimited(ids, id => this.#session(principal, id))
    return distinct(all.filter(session => session !== undefined))
  }

  /** The first principals behind `after`, with the number of sessions in their lists. */
  async principals(after: string, most: number): Promise<PrincipalCount[]> {
    const { link, layout } = this.#parts
    const command = [
      'ZRANGEBYLEX',
      layout.principals,
      after === '' ? '-' : `(${after}`,
      '+',
      'LIMIT',
      '0',
      String(most),
    ]
    const names = ((await link.send(layout.principals, command)) as Buffer[]).map(String)
    return Promise.all(names.map(name => this.#count(name)))
  }

  async #count(principal: string): Promise<PrincipalCount> {
    const { link, layout, clusterMs } = this.#parts
    const key = layout.principal(principal)
    const count = Number(await link.send(key, ['ZCOUNT', key, String(Math.floor(clusterMs())), '+inf']))
    if (count === 0) link.send(layout.principals, ['ZREM', layout.principals, principal]).catch(() => {})
    return [principal, count]
  }

  async #session(principal: string, id: string, follows = true): Promise<SessionSummary | undefined> {
    const { link, layout, keyOf } = this.#parts
    const key = layout.session(id)
    const [values, ttl] = await Promise.all([link.send(key, ['HMGET', key, ...FIELDS]), link.send(key, ['PTTL', key])])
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
