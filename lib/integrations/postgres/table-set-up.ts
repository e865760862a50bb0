import type { Clock } from '../../base/runtime/runtime.js'
import { warn } from '../../base/warnings.js'
import { LostError, type Query, SetUpError } from './postgres-errors.js'
import { quoted, schemaSql, TABLE_RULES, type Tables, tablesOf } from './schema.js'
import { RIGHTS, readTableState, type TableState } from './table-state.js'

/** The time that an administrator has between dropping the tables and beginning a restore. */
const RESTORE_BEGINS_MS = 10_000
/** While a change of the table waits for its lock, as behind pg_dump, all other statements wait too. */
const LOCK_TIMEOUT = "SET LOCAL lock_timeout = '1s';"

/** Finds, creates and checks the tables of one member. */
export class TableSetUp {
  /** Once the tables are found, the names have their schema. It then stays, also while a restore has dropped it. */
  tables: Tables
  readonly #clock: Clock
  #wereFound = false
  #missingSinceMs: number | undefined

  constructor(clock: Clock, tables: Tables) {
    this.#clock = clock
    this.tables = tables
  }

  /**
   * Call it for each new connection. Resolves to whether the table `former` exists.
   *
   * @throws {SetUpError} with the remedy, if the database cannot store sessions as it is
   */
  async prepare(query: Query): Promise<boolean> {
    let state = await readTableState(query, this.tables)
    const tables = { ...this.tables, ...tablesOf({ schema: checkedSchema(state), table: this.tables.table }) }
    this.#checkNoRestore(state, tables)
    let failure = 'another program has undone it'
    if (!state.hasSessions || (state.needsUpgrade && state.hasTriggers)) {
      // If members start together, one creates the tables. The others wait for it, fail, and then find them.
      await query((state.hasSessions ? LOCK_TIMEOUT : '') + schemaSql(quoted(tables.schema), tables.table)).catch(
        (error: Error) => {
          if (error instanceof LostError) throw error
          failure = error.message
        },
      )
      state = await readTableState(query, tables)
    }
    if (this.tables.schema === '' && tables.schema !== state.firstOfPath) warnOfPath(tables)
    this.tables = tables
    const problem = problemOfTables(state, tables, failure) ?? problemOfRights(state, tables)
    if (problem !== undefined) throw new SetUpError(problem)
    this.#wereFound = true
    return state.hasFormer
  }

  /** A restore fails if the tables that it has dropped are back. It drops the table of the changes first, and creates it last. */
  #checkNoRestore(state: TableState, { sessions }: Tables): void {
    const nowMs = this.#clock.monotonic()
    const areDropped = this.#wereFound && !state.hasSessions && !state.hasChanges
    this.#missingSinceMs = areDropped ? (this.#missingSinceMs ?? nowMs) : undefined
    if (state.hasPgRestore && !(state.hasTriggers && state.mayWrite))
      throw new LostError(`${sessions} is not complete, and pg_restore is running. Wait until it has finished`)
    if (this.#missingSinceMs !== undefined && (state.hasPsql || nowMs - this.#missingSinceMs < RESTORE_BEGINS_MS)) {
      const remedy = `Restore it, or close psql and wait ${RESTORE_BEGINS_MS / 1_000} s for an empty one`
      throw new LostError(`${sessions} was dropped. ${remedy}`)
    }
  }
}

function checkedSchema({ version, encoding, schema, role }: TableState): string {
  if (version < 130_000) throw new SetUpError(`its version is ${version}. Use PostgreSQL 13 or later`)
  if (encoding !== 'UTF8' && encoding !== 'SQL_ASCII')
    throw new SetUpError(`the encoding of the database is ${encoding}. Use a database with the encoding UTF8`)
  if (schema !== null) return schema
  throw new SetUpError(
    `search_path has no schema that ${quoted(role)} may use. Create it and grant USAGE, or set the option schema`,
  )
}

function warnOfPath({ schema, sessions }: Tables): void {
  const found = `The sessions stay in the existing table ${sessions}, although search_path does not begin with its schema`
  const remedy = `Set the option schema: to '${schema}' to keep them, or to another schema for a separate, empty table`
  warn('TRIBELINE_POSTGRES', `${found}. Applications that use this table share their sessions. ${remedy}`)
}

/** `failure`: why this member could not create or upgrade them. */
function problemOfTables(
  state: TableState,
  { schema, table, sessions, changes }: Tables,
  failure: string,
): string | undefined {
  const flag = table === TABLE_RULES.table.fallback ? '' : ` --table ${table}`
  const sql = `the SQL that "npx --no tribeline schema --schema ${schema}${flag}" prints`
  if (!state.hasSessions)
    return `${sessions} is missing and cannot be created: ${failure}. Run ${sql}, as a role that may create tables`
  if (state.needsUpgrade && state.hasTriggers)
    return `${sessions} is published with REPLICA IDENTITY FULL, and the upgrade for that has failed: ${failure}. As its owner, run ${sql}`
  if (state.hasChanges && state.hasTriggers) return undefined
  if (!state.hasComment)
    return `${sessions} lacks our comment, so it may not be ours. Choose another name with the option table, or compare it with ${sql}`
  const what = state.hasChanges ? `a trigger of ${sessions} is missing or disabled` : `${changes} is missing`
  return `${what}, so logouts would not reach all servers. Run ${sql}`
}

function problemOfRights(state: TableState, { schema, sessions, changes, former }: Tables): string | undefined {
  const role = quoted(state.role)
  const grant = (what: string): string => `rights are missing. Run: GRANT ${what} TO ${role}`
  if (!state.mayUseSchema) return grant(`USAGE ON SCHEMA ${quoted(schema)}`)
  if (!state.mayWrite) return grant(`${RIGHTS.join(', ')} ON ${sessions}, ${changes}`)
  if (state.mayTakeOver === false) return grant(`SELECT, DELETE ON ${former}`)
  if (!state.hidesRows) return undefined
  const policies = [sessions, changes].map(name => `CREATE POLICY tribeline ON ${name} TO ${role} USING (true)`)
  return `row-level security hides all rows. Run: ${policies.join('; ')}`
}
