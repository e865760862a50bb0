import { TribelineError } from '../../base/errors.js'
import type { Timer } from '../../base/runtime/runtime.js'
import { pollUntil } from '../../base/runtime/time-limit.js'
import { Warnings } from '../../base/warnings.js'
import { RecentProblem } from '../database/recent-problem.js'
import type { DatabaseDeps } from '../database/session-database.js'
import { ChangeLog } from './change-log.js'
import { Connection } from './connection.js'
import type { PostgresPool } from './pool.js'
import { type Query, SetUpError, SilenceError } from './postgres-errors.js'
import type { Tables } from './schema.js'
import { StatementQueue } from './statement-queue.js'
import { type Statements, SWEEP_ROWS, statementsOf } from './statements.js'
import { TableSetUp } from './table-set-up.js'

/** How long a start tries again if the database is away. */
const START_MS = 3_000
/** How often a member checks its connections while they are open. */
const PROBE_MS = 5_000
const SWEEP_MS = 60_000
/** A standby would respond to reads with old rows. This fails there, and does nothing on a primary. */
const PROBE = 'SELECT CASE WHEN pg_is_in_recovery() THEN pg_current_xact_id() END'

/** The options of `postgresHome` that concern PostgreSQL itself, checked. */
export interface PostgresSettings {
  readonly pool: PostgresPool
  readonly tables: Tables
  readonly tracking: boolean
}

/** The two connections of a member: reads do not wait for commits. It keeps them usable, and deletes what has expired. */
export class PostgresLink {
  /** See `SessionDatabase.ready`. */
  readonly ready: Promise<void>
  readonly reads: StatementQueue
  readonly writes: StatementQueue
  readonly log: ChangeLog
  statements: Statements
  /** Whether the table of connect-pg-simple is used. It may have been dropped while this member runs. */
  hasFormer: boolean
  readonly #deps: DatabaseDeps
  readonly #settings: PostgresSettings
  readonly #setUp: TableSetUp
  readonly #reader: Connection
  readonly #writer: Connection
  /** What was reported since the last connection. */
  readonly #warnings = new Warnings()
  readonly #recent: RecentProblem
  #timer: Timer | undefined
  #opened = 0
  #sweepAtMs = Number.NEGATIVE_INFINITY
  #isClosed = false
  #state: 'starting' | 'running' | 'stopped' = 'starting'

  constructor(deps: DatabaseDeps, settings: PostgresSettings) {
    const { clock, writer, timeoutMs } = deps
    const { pool, tables } = settings
    this.#deps = deps
    this.#settings = settings
    this.#setUp = new TableSetUp(clock, tables)
    this.#recent = new RecentProblem(clock)
    this.statements = statementsOf(tables)
    this.hasFormer = tables.former !== undefined
    const connect = (name: string, down: () => void): Connection =>
      new Connection({
        clock,
        pool,
        timeoutMs,
        name: `${writer} ${name}`,
        prepare: query => this.#prepare(query),
        up: () => this.#up(),
        down: () => {
          down()
          this.#warnOfOutage()
        },
      })
    this.#reader = connect('reads', () => this.log.reset())
    this.#writer = connect('writes', () => {})
    this.reads = new StatementQueue(clock, this.#reader, error => this.failed(error))
    this.writes = new StatementQueue(clock, this.#writer, error => this.failed(error))
    this.log = new ChangeLog(deps, () => this.#setUp.tables, this.reads, this.writes)
    this.ready = this.#start()
  }

  get tables(): Tables {
    return this.#setUp.tables
  }

  get isOpen(): boolean {
    return this.#writer.error === undefined
  }

  get isDown(): boolean {
    return this.#outage !== undefined
  }

  /** See {@link Connection.responseMs}. */
  get responseMs(): number {
    return this.#writer.responseMs
  }

  get problem(): string | undefined {
    return this.#outage?.message ?? this.#recent.message
  }

  /** Requests only learn that the sessions are unavailable, so the reason is reported here. */
  failed(error: Error): void {
    const { message } = error
    const isOutage = this.#outage !== undefined
    if (this.#isClosed || (isOutage && !(error instanceof SilenceError))) return
    this.#recent.note(message)
    if (!isOutage) this.#warn(`PostgreSQL has not done what the sessions need: ${message}`)
  }

  /** Resolves when both attempts have succeeded or failed. */
  async open(): Promise<void> {
    this.#isClosed = false
    await Promise.all([this.#reader.open(), this.#writer.open()])
  }

  close(): void {
    this.#isClosed = true
    this.#reader.close()
    this.#writer.close()
    this.log.reset()
  }

  /** Closes it for good. */
  stop(): void {
    this.#state = 'stopped'
    this.#timer?.cancel()
    this.close()
  }

  get #outage(): Error | undefined {
    return this.#isClosed ? undefined : (this.#writer.error ?? this.#reader.error)
  }

  /** If the database is only away, the member starts, and responds with 503 until it is back. */
  async #start(): Promise<void> {
    const isRefused = (): boolean => [this.#reader, this.#writer].every(({ error }) => error instanceof SetUpError)
    await Promise.all([this.open(), pollUntil(this.#deps.clock, () => this.#opened >= 2 || isRefused(), START_MS)])
    if (isRefused())
      throw new TribelineError('DATABASE_UNUSABLE', `PostgreSQL cannot store the sessions: ${this.problem}`)
    await this.#track()
    if (this.#state === 'stopped') return
    this.#state = 'running'
    this.#warnOfOutage()
    this.#probeLater()
  }

  async #prepare(query: Query): Promise<void> {
    await query(PROBE)
    const hasFormer = await this.#setUp.prepare(query)
    const { tables } = this.#setUp
    this.statements = statementsOf(hasFormer ? tables : { ...tables, former: undefined })
    if (hasFormer === this.hasFormer) return
    const missing = `the table ${tables.former} of the option reads is missing`
    if (this.#state === 'starting') throw new SetUpError(`${missing}. Correct its name, or remove the option`)
    if (!hasFormer) this.#warn(`In PostgreSQL, ${missing}. Remove the option.`)
    this.hasFormer = hasFormer
  }

  #up(): void {
    this.#opened++
    if (this.#outage !== undefined) return
    if (this.problem === undefined) this.#warnings.reset()
    this.#deps.back()
    if (this.#state === 'running') void this.#track()
  }

  async #track(): Promise<void> {
    if (this.#settings.tracking && this.log.epoch === 0) await this.log.renew()?.catch(() => {})
  }

  #probeLater(): void {
    if (this.#state === 'stopped') return
    const next = (): void => this.#probeLater()
    this.#timer = this.#deps.clock.setTimer(PROBE_MS, () => void this.#probe().then(next, next))
  }

  async #probe(): Promise<void> {
    if (this.#isClosed) return
    await Promise.all([this.reads, this.writes].map(queue => queue.query(PROBE)))
    await this.#track()
    const nowMs = this.#deps.clock.monotonic()
    if (nowMs < this.#sweepAtMs) return
    this.#sweepAtMs = nowMs + SWEEP_MS
    while ((await this.writes.query(this.statements.sweep)).length === SWEEP_ROWS);
    await this.log.prune()
  }

  #warnOfOutage(): void {
    if (this.#state === 'running' && this.#outage !== undefined)
      this.#warn(`The sessions in PostgreSQL are not available: ${this.problem}`, 'outage')
  }

  #warn(message: string, kind = message): void {
    if (this.#state === 'running') this.#warnings.emit('TRIBELINE_POSTGRES', message, kind)
  }
}
