import { Buffer } from 'node:buffer'
import { sleep, TimeLimit } from '../../base/runtime/time-limit.js'
import type { Page, PrincipalCount, ScanQuery, SessionSummary } from '../../sessions/contract/session-index.js'
import { ENDS_AT } from '../../sessions/session/session.js'
import { readNumber } from '../../sessions/session/session-numbers.js'
import { distinct } from '../../sessions/users/session-summaries.js'
import type { FormerSession } from '../database/former-session.js'
import {
  type DatabaseDeps,
  DatabaseUnavailableError,
  type Found,
  type OtherClaim,
  type Reply,
  type SessionChange,
  type SessionCopy,
  type SessionDatabase,
  type Written,
} from '../database/session-database.js'
import { summaryOf } from '../database/stored-session.js'
import { LEASE_MS } from './change-log.js'
import type { Row } from './postgres-errors.js'
import { PostgresLink, type PostgresSettings } from './postgres-link.js'
import type { Statements } from './statements.js'
import { attributesOf, bytesOf, patchOf, principalColumn, principalIn, restored, stored } from './stored-text.js'

const NO_FIELDS: Found['fields'] = new Map()
const STATEMENT_OF = { '': 'update', new: 'create', first: 'takeOver' } as const
const LAST_CHARACTER = '\u{10FFFF}'
const LOCKED_WAIT_MAX_MS = 100

/** Sessions as rows in PostgreSQL. `statements.ts` has the SQL. */
export class PostgresDatabase implements SessionDatabase {
  readonly product = 'PostgreSQL'
  readonly warning = 'TRIBELINE_POSTGRES'
  /** The log misses a change only if triggers do not run, as with `session_replication_role`. */
  readonly trustMs = 30_000
  readonly lease: NonNullable<SessionDatabase['lease']>
  readonly ready: Promise<void>
  readonly #deps: DatabaseDeps
  readonly connection: PostgresLink
  readonly #time = (): number[] => [Math.floor(this.#deps.clusterMs())]
  #hasClaim = false

  constructor(deps: DatabaseDeps, settings: PostgresSettings) {
    this.#deps = deps
    this.connection = new PostgresLink(deps, settings)
    this.lease = { ms: LEASE_MS, renew: () => (this.epoch === 0 ? undefined : this.connection.log.renew()) }
    this.ready = this.connection.ready
  }

  get isOpen(): boolean {
    return this.connection.isOpen
  }

  get problem(): string | undefined {
    return this.connection.problem
  }

  get epoch(): number {
    return this.connection.log.epoch
  }

  /** A member never writes its claim again. That would make the restore of a dump fail, which has the same row. */
  async claim(own: string): Promise<OtherClaim | undefined> {
    if (this.#hasClaim) return undefined
    const { writes, statements, tables } = this.connection
    const read = async (): Promise<string | undefined> =>
      (await writes.query(statements.readClaim))[0]?.[0] ?? undefined
    const group = (await read()) ?? (await writes.query(statements.claim, [own]).then(read)) ?? own
    this.#hasClaim = group === own
    const command = `DELETE FROM ${tables.sessions} WHERE ended = 'claim'`
    return this.#hasClaim ? undefined : { group, option: 'table', value: tables.table, command }
  }

  async read(id: string, known: string): Promise<Reply> {
    const { reads, statements } = this.connection
    const row = await reads.row(statements.read, stored(id), `"known":${known || null}`)
    if (row === undefined) return { kind: 'none' }
    const [, , , , , why, to] = row
    if (typeof why !== 'string') return foundIn(row)
    return typeof to === 'string' ? { kind: 'moved', to: restored(to) } : { kind: 'ended', why }
  }

  /** A read is no write, so it works on a full disk. The renewal follows, once in a tenth of the interval. */
  wasRead({ id, attributes, intervalMs, expiresAtMs }: SessionCopy, isAccess: boolean): void {
    const leftMs = expiresAtMs - this.#deps.clock.monotonic()
    if (!isAccess || intervalMs === undefined || leftMs > intervalMs) return
    const endsAt = readNumber(attributes.get(ENDS_AT)) ?? Number.POSITIVE_INFINITY
    if (endsAt - this.#deps.clusterMs() < leftMs + LEASE_MS) return
    this.connection.writes.row(this.connection.statements.renew, stored(id), '"known":null', this.#time).catch(() => {})
  }

  async write(change: SessionChange): Promise<Written> {
    const { id, newId, mode, seq } = change
    // A session that begins under its second id has never been stored under its first.
    if (newId !== undefined && mode === 'new') return await this.write({ ...change, id: newId, newId: undefined })
    if (newId !== undefined && mode === 'first') {
      const taken = await this.write({ ...change, newId: undefined, seq: seq - 1 })
      return taken[0].kind === 'found' ? await this.write({ ...change, mode: '', known: '' }) : taken
    }
    const { writer } = this.#deps
    const more = JSON.stringify(newId === undefined ? null : stored(newId))
    const known = change.known || null
    const input = `"known":${known},"writer":"${writer}","seq":${seq},"more":${more},"patch":${patchOf(change.writes)}`
    const hasOwn = ({ writers }: Found): boolean => Number(writers.split(`${writer}:`)[1]?.split(' ')[0]) >= seq
    let kind: keyof Statements = newId === undefined ? STATEMENT_OF[mode] : 'rename'
    return await this.#whileLocked(async () => {
      const row = await this.connection.writes.row(this.connection.statements[kind], stored(id), input, this.#time)
      if (row !== undefined) return foundIn(row)
      const reply = await this.read(id, '')
      if (reply.kind !== 'found' || kind === 'takeOver' || hasOwn(reply)) return reply
      // Another member has created it at the same moment.
      if (kind === 'create') kind = 'update'
      return undefined
    })
  }

  end(id: string, why: string): Promise<Written> {
    return this.#whileLocked(async () => {
      const { writes, statements } = this.connection
      const row = await writes.row(statements.end, stored(id), `"more":${JSON.stringify(stored(why))}`)
      // The second column is null if the row was a session.
      if (row !== undefined) return row[1] === null ? { kind: 'ended', why } : { kind: 'none' }
      const reply = await this.read(id, '')
      return reply.kind === 'ended' || reply.kind === 'moved' ? reply : undefined
    })
  }

  async readFormer(id: string): Promise<FormerSession | undefined> {
    const { reads, statements, hasFormer } = this.connection
    const [[text, ttl] = []] = hasFormer ? await reads.query(statements.readFormer, [stored(id)]) : []
    return typeof text === 'string' ? { text: Buffer.from(text), ttlMs: Number(ttl) } : undefined
  }

  async scan({ idPrefix, cursor = '', limit }: ScanQuery): Promise<Page<string>> {
    const prefix = stored(idPrefix)
    const rows = await this.connection.reads.query(this.connection.statements.scan, [
      prefix,
      cursor,
      prefix + LAST_CHARACTER,
      limit,
    ])
    const items = rows.filter(([, isLive]) => isLive === 't').map(([id]) => restored(String(id)))
    return { items, cursor: rows.length < limit ? undefined : String(rows.at(-1)?.[0]), isComplete: true }
  }

  async sessionsOf(principal: string): Promise<SessionSummary[]> {
    const { reads, statements } = this.connection
    const all: SessionSummary[] = []
    // One statement, because a session that gets a new id between two pages would be missed.
    for (const [text, ttl, json] of await reads.query(statements.sessionsOf, [principalColumn(principal)])) {
      const id = restored(String(text))
      all.push(summaryOf(this.#deps.keyOf(id), id, Number(ttl), JSON.parse(String(json)).map(bytesOf)))
    }
    return distinct(all)
  }

  async principals(after: string, limit: number): Promise<PrincipalCount[]> {
    const rows = await this.connection.reads.query(this.connection.statements.principals, [
      principalColumn(after),
      limit,
    ])
    return rows.map(([name, count]) => [principalIn(String(name)), Number(count)])
  }

  close(): void {
    this.connection.stop()
  }

  /** Repeats an attempt that has no reply because another transaction has locked the row. */
  async #whileLocked(attempt: () => Promise<Reply | undefined>): Promise<Written> {
    const { clock } = this.#deps
    let limit: TimeLimit | undefined
    for (let waitMs = 1; limit?.leftMs !== 0; waitMs = Math.min(2 * waitMs, LOCKED_WAIT_MAX_MS)) {
      const reply = await attempt()
      if (reply !== undefined) {
        limit?.cancel()
        return [reply]
      }
      if (limit !== undefined) await sleep(clock, waitMs)
      limit ??= new TimeLimit(clock, this.connection.responseMs)
    }
    const error = new DatabaseUnavailableError(
      'another transaction keeps a session locked. Look for it in pg_stat_activity',
    )
    this.connection.failed(error)
    throw error
  }
}

function foundIn([, version, ttl, writers, json]: Row): Found {
  const isComplete = typeof json === 'string'
  const fields = isComplete ? attributesOf(json) : NO_FIELDS
  return { kind: 'found', version: String(version), ttlMs: Number(ttl), writers: String(writers), fields, isComplete }
}
