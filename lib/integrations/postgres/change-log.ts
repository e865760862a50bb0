import type { DatabaseDeps } from '../database/session-database.js'
import type { Tables } from './schema.js'
import type { StatementQueue } from './statement-queue.js'
import { SWEEP_ROWS } from './statements.js'
import { restored } from './stored-text.js'

/** A copy is shown only if a poll began at most so long before the request. */
export const LEASE_MS = 100
/** After so long without a poll, entries may have been pruned. */
const GAP_MS = 30_000
/** An entry is pruned when it has been visible for so long. */
const KEPT_MS = 55_000
/** With more entries than this, it is cheaper to read the sessions again. */
const ENTRIES_MAX = 10_000
const SNAPSHOT = 'pg_current_snapshot()'
const STARTED = 'extract(epoch FROM pg_postmaster_start_time())'

/** What one statement could see. */
interface Seen {
  /** `XMIN:XMAX:RUNNING`. */
  readonly snapshot: string
  /** Changes if the log may have lost entries. */
  readonly log: string
  readonly atMs: number
}

/**
 * Follows the table in which triggers note each change. A poll gets the entries that the snapshot of the poll before could not see.
 * Sequence numbers or times would miss a transaction that commits late. NOTIFY would make all commits of the server take one lock,
 * and does not pass PgBouncer.
 *
 * PostgreSQL empties the table after a crash or a failover. An entry with the transaction 0 shows whether that has happened.
 * A restore brings that entry back, but with another `xmin`.
 */
export class ChangeLog {
  /** See `SessionDatabase.epoch`. */
  epoch = 0
  readonly #deps: DatabaseDeps
  readonly #tables: () => Tables
  readonly #reads: StatementQueue
  readonly #writes: StatementQueue
  #epochs = 0
  #seen: Seen | undefined
  #running: { readonly done: Promise<void>; readonly startMs: number } | undefined
  #prunable: Seen | undefined

  constructor(deps: DatabaseDeps, tables: () => Tables, reads: StatementQueue, writes: StatementQueue) {
    this.#deps = deps
    this.#tables = tables
    this.#reads = reads
    this.#writes = writes
  }

  /** See `SessionDatabase.lease`. Under load the next poll runs while the lease is still valid, so that no request waits. */
  renew(): Promise<void> | undefined {
    const nowMs = this.#deps.clock.monotonic()
    const ageMs = nowMs - (this.#seen?.atMs ?? Number.NEGATIVE_INFINITY)
    if (ageMs <= LEASE_MS / 2) return undefined
    const running = this.#running
    if (ageMs <= LEASE_MS) return void (running ?? this.#start(nowMs))
    if (running === undefined) return this.#start(nowMs)
    return nowMs - running.startMs <= LEASE_MS ? running.done : running.done.then(() => this.renew())
  }

  /** The next statement may reach another server. */
  reset(): void {
    this.#seen = undefined
    this.epoch = 0
    this.#deps.changed(undefined)
  }

  /** Deletes the entries that were visible at the last call, if all members have had time to read them. */
  async prune(): Promise<void> {
    const atMs = this.#deps.clock.monotonic()
    const old = this.#prunable
    if (old !== undefined && atMs - old.atMs < KEPT_MS) return
    const [snapshot, log] = (await this.#writes.query(`SELECT ${SNAPSHOT}, ${STARTED}`))[0] as [string, string]
    this.#prunable = { snapshot, log, atMs }
    if (old?.log !== log) return
    // Entries with a transaction of the future come from the dump of another server.
    const prune = `DELETE FROM ${this.#tables().changes} WHERE ctid = ANY(ARRAY(SELECT ctid FROM ${this.#tables().changes}
      WHERE xid > '0' AND xid < $2 AND pg_visible_in_snapshot(xid, $1) OR xid >= pg_snapshot_xmax(${SNAPSHOT})
      LIMIT ${SWEEP_ROWS} FOR UPDATE SKIP LOCKED)) RETURNING 1`
    while ((await this.#writes.query(prune, [old.snapshot, old.snapshot.split(':')[1]])).length === SWEEP_ROWS);
  }

  #start(startMs: number): Promise<void> {
    const done = this.#poll(startMs).finally(() => {
      this.#running = undefined
    })
    done.catch(() => this.reset())
    this.#running = { done, startMs }
    return done
  }

  async #poll(atMs: number, mayMark = true): Promise<void> {
    const { changes: table, sessions } = this.#tables()
    const before = atMs - (this.#seen?.atMs ?? 0) < GAP_MS ? this.#seen : undefined
    const [, xmax = null, running = ''] = before?.snapshot.split(':') ?? []
    const poll = `SELECT ${SNAPSHOT}, ${STARTED} || (SELECT min(id || xmin) FROM ${table} WHERE xid = '0'),
      (SELECT json_agg(json_build_array(id, version)) FROM (SELECT id, version FROM ${table}
        WHERE xid >= $1 AND xid < pg_snapshot_xmax(${SNAPSHOT}) OR xid = ANY($2) LIMIT ${ENTRIES_MAX}) c),
      (SELECT count(*) = 2 FROM pg_trigger WHERE tgrelid = to_regclass($3) AND tgname IN ('changed', 'deleted') AND tgenabled <> 'D')`
    const [row] = await this.#reads.query(poll, [xmax, `{${running}}`, sessions])
    const [snapshot, log, json, hasTriggers] = row as [string, string | null, string | null, string]
    // A restore creates the triggers last. Until then the log misses logouts, so each request must read its row.
    if (hasTriggers !== 't') return this.reset()
    if (log === null) {
      this.reset()
      if (!mayMark) return
      await this.#writes.query(`INSERT INTO ${table} (xid, id) VALUES ('0', ' ' || gen_random_uuid())`)
      return await this.#poll(this.#deps.clock.monotonic(), false)
    }
    const entries: [id: string | null, version: number | null][] = JSON.parse(json ?? '[]')
    if (before?.log !== log || this.#seen !== before || entries.length === ENTRIES_MAX) {
      this.reset()
      this.epoch = ++this.#epochs
    } else
      for (const [id, version] of entries)
        this.#deps.changed(id === null ? undefined : restored(id), version ?? undefined)
    this.#seen = { snapshot, log, atMs }
  }
}
