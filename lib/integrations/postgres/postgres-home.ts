import { InvalidOptionError } from '../../base/errors.js'
import { resolve } from '../../base/options.js'
import type { SessionHome } from '../../sessions/contract/session-backend.js'
import { CACHE_RULES, DatabaseBackend } from '../database/database-backend.js'
import { readExpressSession } from '../database/former-session.js'
import type { PostgresPool } from './pool.js'
import { PostgresDatabase } from './postgres-database.js'
import { nameRule, quoted, TABLE_RULES, type TableOptions, tablesOf } from './schema.js'

/** Options of {@link postgresHome}. */
export interface PostgresHomeOptions extends TableOptions {
  /** The application's `Pool` of the package `pg`. The sessions open two connections of their own, with its settings. */
  readonly pool: PostgresPool
  /** How many sessions this member keeps in memory, 1 to 10,000,000. Default: 10,000. */
  readonly cachedSessions?: number
  /** Whether a copy is shown without a query for it. If false, every request reads its session. Default: true. */
  readonly tracking?: boolean
  /** The table of another library whose sessions are taken over: {@link connectPgSimpleLayout}. Default: none are. */
  readonly reads?: FormerTable
}

/** The table in which another library keeps sessions. */
export interface FormerTable {
  /** As SQL writes it. */
  readonly sqlName: string
}

/** Options of {@link connectPgSimpleLayout}. Use those of the old store. */
export interface ConnectPgSimpleOptions {
  /** Default: the table is found through `search_path`. */
  readonly schemaName?: string
  /** Default: `session`. */
  readonly tableName?: string
}

/**
 * Stores the sessions in PostgreSQL 13 or later. The members have copies of those that they access.
 *
 * @throws {InvalidOptionError} for an unknown name or a value that is not allowed
 *
 * @example
 * ```ts
 * import pg from 'pg'
 * import { createCluster } from 'tribeline'
 * import { postgresHome } from 'tribeline/postgres'
 *
 * const pool = new pg.Pool({ connectionString: process.env.DATABASE_URL })
 * const cluster = await createCluster({ secret, sessions: { home: postgresHome({ pool }) } })
 * ```
 */
export function postgresHome(options: PostgresHomeOptions): SessionHome {
  const { pool, reads, ...rest } = options ?? {}
  if (typeof pool?.connect !== 'function' || typeof (pool as { Client?: unknown }).Client !== 'function') {
    // The value is not shown, because a URL or a client has the password.
    throw new InvalidOptionError('pool', "a Pool of the package 'pg'", pool && `another ${typeof pool}`)
  }
  if (reads !== undefined && typeof reads?.sqlName !== 'string')
    throw new InvalidOptionError('reads', 'the result of connectPgSimpleLayout', reads)
  const { cachedSessions, tracking, ...names } = resolve({ ...CACHE_RULES, ...TABLE_RULES }, rest)
  const tables = { ...tablesOf(names), former: reads?.sqlName }
  return {
    copiesMax: 1,
    open: context =>
      new DatabaseBackend(context, {
        cachedSessions,
        isDefaultPlace: rest.table === undefined,
        readFormer: reads && readExpressSession,
        open: deps => new PostgresDatabase(deps, { pool, tables, tracking }),
      }),
  }
}

/**
 * Reads the sessions that `connect-pg-simple` has written, so that a change to this library logs nobody out. A session is taken over
 * when a request needs it.
 *
 * ```ts
 * postgresHome({ pool, reads: connectPgSimpleLayout() })
 * ```
 *
 * @throws {InvalidOptionError} for an unknown name or a value that is not allowed
 */
export function connectPgSimpleLayout(options?: ConnectPgSimpleOptions): FormerTable {
  const rules = { schemaName: nameRule('', 63), tableName: nameRule('session', 63) }
  const { schemaName, tableName } = resolve<Required<ConnectPgSimpleOptions>>(rules, options)
  return { sqlName: quoted(schemaName, tableName) }
}
