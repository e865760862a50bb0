import { sleep } from '../../../lib/base/runtime/time-limit.js'
import { decodeText } from '../../../lib/channel/wire/text.js'
import { CACHE_RULES, DatabaseBackend } from '../../../lib/integrations/database/database-backend.js'
import {
  type DatabaseDeps,
  DatabaseUnavailableError,
  type Found,
  type Reply,
  type SessionChange,
  type SessionDatabase,
  type Written,
} from '../../../lib/integrations/database/session-database.js'
import { nameOf, SUMMARY_FIELDS, summaryOf } from '../../../lib/integrations/database/stored-session.js'
import { MAX_INACTIVE } from '../../../lib/replication/model/record-store.js'
import type { SessionHome } from '../../../lib/sessions/contract/session-backend.js'
import { PRINCIPAL } from '../../../lib/sessions/session/principal.js'
import { readNumber } from '../../../lib/sessions/session/session-numbers.js'
import { distinct } from '../../../lib/sessions/users/session-summaries.js'

/** As with Redis. */
export const TRUST_MS = 2_000
/** As with PostgreSQL. */
export const LEASE_MS = 100

interface Row {
  readonly attributes: ReadonlyMap<string, Uint8Array>
  readonly version: number
  readonly writers: Readonly<Record<string, number>>
  readonly expiresAtMs: number
  /** Only if the session has ended or moved. */
  readonly reply?: Reply
}

/** What the members' connections have in common. */
interface World {
  nowMs(): number
  /** The time for one way between a member and the database. */
  delayMs(): number
  /** Whether a notice is lost. Only notices that the database sends can be. */
  losesNotice(): boolean
  /** Whether members fetch the notices, as with PostgreSQL. Otherwise the database sends them, as Redis does. */
  readonly hasLease: boolean
}

/** A database in memory, on simulated time. */
export class MemoryDatabase {
  /** The members that cannot reach it. */
  readonly cutOff: Set<string> = new Set()
  /** By member, how much later it gets replies and notices. */
  readonly lagsMs: Map<string, number> = new Map()
  stalledUntilMs = 0
  /** Holds up writes and logouts, but no reads. `fails`: they never arrive. */
  slowWrites: { readonly ms: number; readonly fails?: boolean } | undefined
  readonly #world: World
  readonly #connections = new Set<{ notice(id: string, version: number | undefined): void; reset(): void }>()
  #rows = new Map<string, Row>()
  #standby = new Map<string, Row>()
  #version = 0

  constructor(world: World) {
    this.#world = world
  }

  /** The standby gets all rows. */
  replicate(): void {
    this.#standby = new Map(this.#rows)
  }

  /** The standby takes over, without what it lacks. */
  failOver(): void {
    this.#rows = new Map(this.#standby)
    for (const { reset } of this.#connections) reset()
  }

  /** Deletes all sessions, as an operator would. */
  clear(): void {
    for (const id of this.#rows.keys()) for (const { notice } of this.#connections) notice(id, undefined)
    this.#rows.clear()
  }

  /** The value of an attribute in a session that exists. */
  attribute(id: string, name: string): Uint8Array | undefined {
    return this.#row(id)?.attributes.get(name)
  }

  /** The option `sessions.home` of a member. */
  home(member: string, cachedSessions: number = CACHE_RULES.cachedSessions.fallback): SessionHome {
    const settings = { cachedSessions, readFormer: undefined }
    return { open: context => new DatabaseBackend(context, { ...settings, open: deps => this.#connect(member, deps) }) }
  }

  #connect(member: string, deps: DatabaseDeps): SessionDatabase {
    const { clock } = deps
    const { nowMs, delayMs, losesNotice, hasLease } = this.#world
    const isOpen = (): boolean => !this.cutOff.has(member)
    const lagMs = (): number => this.lagsMs.get(member) ?? 0
    let [epoch, polledMs, wasOpen] = [1, nowMs(), true]
    const log: Parameters<DatabaseDeps['changed']>[] = []
    const connection = {
      notice(id: string, version: number | undefined) {
        if (hasLease) log.push([id, version])
        else if (isOpen() && !losesNotice()) clock.setTimer(delayMs() + lagMs(), () => deps.changed(id, version))
      },
      reset() {
        epoch++
        deps.changed(undefined)
      },
    }
    /** A member notices an outage, and its end, when it next looks. */
    const check = (): boolean => {
      if (isOpen() === wasOpen) return wasOpen
      wasOpen = isOpen()
      if (wasOpen) connection.reset()
      else deps.untracked()
      return wasOpen
    }
    const ask = async <T>(run: () => T): Promise<T> => {
      const travel = async (moreMs = 0): Promise<void> => {
        await sleep(clock, Math.max(delayMs() + moreMs, this.stalledUntilMs - nowMs()))
        if (!check()) throw new DatabaseUnavailableError('it is away')
      }
      await travel()
      const before = epoch
      const result = run()
      await travel(lagMs())
      if (epoch !== before) throw new DatabaseUnavailableError('the connection is lost')
      return result
    }
    const write = async (run: () => Written): Promise<Written> => {
      const { slowWrites } = this
      if (slowWrites !== undefined) await sleep(clock, slowWrites.ms)
      if (slowWrites?.fails === true) throw new DatabaseUnavailableError('it does not answer')
      return await ask(run)
    }
    const poll = async (startMs: number): Promise<void> => {
      const count = await ask(() => log.length)
      for (const entry of log.slice(0, count)) deps.changed(...entry)
      polledMs = Math.max(polledMs, startMs)
    }
    const live = (): [string, Row][] =>
      [...this.#rows].filter(([id, { reply }]) => !reply && this.#row(id)).sort(([a], [b]) => (a < b ? -1 : 1))
    const ownerOf = ({ attributes }: Row): string => decodeText(attributes.get(PRINCIPAL) ?? new Uint8Array())
    this.#connections.add(connection)
    return {
      product: 'Memory',
      warning: 'TRIBELINE_REDIS',
      ready: Promise.resolve(),
      trustMs: TRUST_MS,
      get isOpen() {
        return check()
      },
      get problem() {
        return check() ? undefined : 'it is away'
      },
      get epoch() {
        return check() ? epoch : 0
      },
      ...(hasLease && {
        lease: { ms: LEASE_MS, renew: () => (nowMs() - polledMs > LEASE_MS ? poll(nowMs()) : undefined) },
      }),
      read: (id, known, isAccess) => ask(() => this.#read(id, known, isAccess)),
      wasRead() {},
      write: change => write(() => [this.#write(change, deps.writer)]),
      end: (id, why) =>
        write(() => {
          const row = this.#row(id)
          const reply = row?.reply ?? this.#end(id, { kind: 'ended', why })
          return [row === undefined ? { kind: 'none' } : reply]
        }),
      readFormer: async () => undefined,
      scan: ({ idPrefix }) =>
        ask(() => ({ items: live().flatMap(([id]) => (id.startsWith(idPrefix) ? [id] : [])), isComplete: true })),
      sessionsOf: principal =>
        ask(() => {
          const own = live().filter(([, row]) => ownerOf(row) === principal)
          const values = ({ attributes }: Row) => SUMMARY_FIELDS.map(field => attributes.get(nameOf(field)))
          return distinct(own.map(([id, row]) => summaryOf(deps.keyOf(id), id, row.expiresAtMs - nowMs(), values(row))))
        }),
      principals: (after, limit) =>
        ask(() => {
          const all = live().map(([, row]) => ownerOf(row))
          const names = [...new Set(all)].filter(name => name > after).sort()
          return names.slice(0, limit).map(name => [name, all.filter(other => other === name).length] as const)
        }),
      close: () => void this.#connections.delete(connection),
    }
  }

  #row(id: string): Row | undefined {
    const row = this.#rows.get(id)
    return row !== undefined && row.expiresAtMs > this.#world.nowMs() ? row : undefined
  }

  #read(id: string, known: string, isAccess: boolean): Reply {
    const row = this.#row(id)
    if (row === undefined || row.reply !== undefined) return row?.reply ?? { kind: 'none' }
    return this.#found(isAccess ? this.#put(id, row) : row, String(row.version) !== known)
  }

  #write({ id, newId, mode, known, seq, writes }: SessionChange, writer: string): Reply {
    const row = this.#row(id)
    if (row?.reply !== undefined || (row === undefined && mode === '')) return row?.reply ?? { kind: 'none' }
    if (row !== undefined && (row.writers[writer] ?? 0) >= seq) return this.#found(row, true)
    const attributes = new Map(row?.attributes)
    for (const [name, bytes] of writes)
      void (bytes === undefined ? attributes.delete(name) : attributes.set(name, bytes))
    const version = ++this.#version
    const written = this.#put(newId ?? id, { attributes, version, writers: { ...row?.writers, [writer]: seq } })
    if (newId !== undefined) this.#end(id, { kind: 'moved', to: newId })
    else for (const { notice } of row === undefined ? [] : this.#connections) notice(id, version)
    return this.#found(written, row !== undefined && String(row.version) !== known)
  }

  #end(id: string, reply: Reply): Reply {
    this.#rows.set(id, {
      attributes: new Map(),
      version: 0,
      writers: {},
      expiresAtMs: this.#world.nowMs() + 30_000,
      reply,
    })
    for (const { notice } of this.#connections) notice(id, undefined)
    return reply
  }

  #put(id: string, row: Omit<Row, 'expiresAtMs'>): Row {
    const seconds = readNumber(row.attributes.get(MAX_INACTIVE)) ?? Number.POSITIVE_INFINITY
    const renewed = { ...row, expiresAtMs: this.#world.nowMs() + 1_100 * seconds }
    this.#rows.set(id, renewed)
    return renewed
  }

  #found({ attributes, version, writers, expiresAtMs }: Row, isComplete: boolean): Found {
    return {
      kind: 'found',
      version: String(version),
      ttlMs: Number.isFinite(expiresAtMs) ? expiresAtMs - this.#world.nowMs() : -1,
      writers: Object.entries(writers)
        .map(entry => entry.join(':'))
        .join(' '),
      fields: isComplete ? attributes : new Map(),
      isComplete,
    }
  }
}
