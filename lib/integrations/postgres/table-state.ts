import type { Query } from './postgres-errors.js'
import { COMMENT, defaultSchemaOf, type Tables } from './schema.js'

/** What a server needs on both tables. */
export const RIGHTS: readonly string[] = ['SELECT', 'INSERT', 'UPDATE', 'DELETE']

/** What the catalog says about the tables. A value is null if what it describes is missing. */
export interface TableState {
  readonly version: number
  readonly encoding: string
  readonly role: string
  /** Where the tables are, or belong. */
  readonly schema: string | null
  readonly firstOfPath: string | null
  readonly hasSessions: boolean
  readonly hasChanges: boolean
  readonly hasFormer: boolean
  readonly hasComment: boolean | null
  readonly hasTriggers: boolean
  readonly mayUseSchema: boolean | null
  readonly mayWrite: boolean | null
  readonly mayTakeOver: boolean | null
  /** Row-level security is on, and no policy allows anything. */
  readonly hidesRows: boolean
  /** A publication makes PostgreSQL refuse updates, because of the generated column of format 1. */
  readonly needsUpgrade: boolean | null
  /** Whether these programs are connected to the database. */
  readonly hasPgRestore: boolean
  readonly hasPsql: boolean
}

const isConnected = (program: string): string =>
  `EXISTS (SELECT FROM pg_stat_activity WHERE datname = current_database() AND application_name = '${program}')`

/** `s` and `c` are the two tables, `n` is their schema, and `p` the column `principal`. */
const FACTS: Readonly<Record<keyof TableState, string>> = {
  version: "current_setting('server_version_num')::int",
  encoding: "current_setting('server_encoding')",
  role: 'current_user',
  schema: 'nspname',
  firstOfPath: 'current_schema()',
  hasSessions: 's.oid IS NOT NULL',
  hasChanges: 'c.oid IS NOT NULL',
  hasFormer: 'to_regclass($2) IS NOT NULL',
  hasComment: `starts_with(obj_description(s.oid, 'pg_class'), '${COMMENT}')`,
  hasTriggers: `(SELECT count(*) >= CASE p.attgenerated WHEN '' THEN 4 ELSE 3 END FROM pg_trigger
    WHERE tgrelid = s.oid AND tgname IN ('changed', 'deleted', 'truncated', 'principal') AND tgenabled IN ('O', 'A'))`,
  mayUseSchema: "has_schema_privilege(n.oid, 'USAGE')",
  mayWrite: '(SELECT bool_and(has_table_privilege(t, r)) FROM unnest(ARRAY[s.oid, c.oid]) t, unnest($3::text[]) r)',
  mayTakeOver: "has_table_privilege(to_regclass($2), 'SELECT') AND has_table_privilege(to_regclass($2), 'DELETE')",
  hidesRows: `EXISTS (SELECT FROM unnest(ARRAY[s.oid, c.oid]) t
    WHERE row_security_active(t) AND t NOT IN (SELECT polrelid FROM pg_policy))`,
  // Older versions lack the column `attnames`.
  needsUpgrade: `current_setting('server_version_num')::int >= 180000 AND p.attgenerated <> '' AND s.relreplident = 'f'
    AND EXISTS (SELECT FROM pg_publication_tables t JOIN pg_publication USING (pubname)
      WHERE (schemaname, tablename) = (nspname, s.relname) AND (pubupdate OR pubdelete) AND NOT to_jsonb(t)->'attnames' ? 'principal')`,
  hasPgRestore: isConnected('pg_restore'),
  hasPsql: isConnected('psql'),
}

/** It reads only the catalog, so it needs no right on our tables or their schema. */
export async function readTableState(query: Query, { schema, table, former }: Tables): Promise<TableState> {
  const facts = Object.entries(FACTS).map(([name, sql]) => `'${name}', ${sql}`)
  const sql = `SELECT json_build_object(${facts.join()})
    FROM (SELECT coalesce(nullif($1::name, ''), ${defaultSchemaOf(table)}) AS nspname) chosen
    LEFT JOIN pg_namespace n USING (nspname)
    LEFT JOIN pg_class s ON s.relnamespace = n.oid AND s.relname = '${table}'
    LEFT JOIN pg_class c ON c.relnamespace = n.oid AND c.relname = '${table}_changes'
    LEFT JOIN pg_attribute p ON p.attrelid = s.oid AND p.attname = 'principal'`
  const [[json] = []] = await query(sql, [schema, former, RIGHTS])
  return JSON.parse(String(json))
}
