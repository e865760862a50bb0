import { type OptionRule, type RulesOf, resolve, text } from '../../base/options.js'
import { GridRefusedError } from '../external/session-database.js'
import { LostError, type Query, SetUpError } from './postgres-errors.js'

/** Later formats only add to the schema, so a member also works with a higher number. */
const FORMAT = 1
const COMMENT = 'tribeline sessions, format '
const TRIGGERS = 3
const RIGHTS = ['SELECT', 'INSERT', 'UPDATE', 'DELETE']

/** Where the sessions are in the database. */
export interface TableOptions {
  /** Default: `public`. */
  readonly schema?: string
  /** The table of the sessions. The names of a second table and of a function begin with it. Default: `tribeline_sessions`. */
  readonly table?: string
}

/** The names of the tables. */
export interface Tables extends Required<TableOptions> {
  /** These are as SQL writes them. */
  readonly sessions: string
  readonly changes: string
  /** The table of connect-pg-simple, if its sessions are taken over. */
  readonly former?: string | undefined
}

/** A name that is safe in double quotes, in a string and in the body of a function. */
export function nameRule(fallback: string, lengthMax: number): OptionRule<string> {
  return text(fallback, new RegExp(`^[\\w-]{1,${lengthMax}}$`), `1 to ${lengthMax} letters, digits, _ or -`)
}

/** PostgreSQL cuts names after 63 bytes, and ours get endings. */
export const TABLE_RULES: RulesOf<Required<TableOptions>> = {
  schema: nameRule('public', 63),
  table: nameRule('tribeline_sessions', 48),
}

/** Names that {@link nameRule} has accepted, as SQL writes them. */
export function quoted(...names: string[]): string {
  return names.map(name => `"${name}"`).join('.')
}

/** The tables for checked options. */
export function tablesOf({ schema, table }: Required<TableOptions>): Tables {
  return { schema, table, sessions: quoted(schema, table), changes: quoted(schema, `${table}_changes`) }
}

/** A version is the time in microseconds. So it does not come again after a failover, or if an id is used again. */
const NOW_AS_VERSION = '(extract(epoch FROM clock_timestamp()) * 1000000)::bigint'

/**
 * The SQL that creates the tables, for a migration tool. It can run again, and then restores what is missing. The command
 * `tribeline schema` prints it.
 *
 * @throws {InvalidOptionError} for an unknown name or a value that is not allowed
 */
export function postgresSchema(options?: TableOptions): string {
  // With `toast_tuple_target`, a session of 4 KB is not compressed. That halves the time of an update.
  const { schema, table, sessions, changes } = tablesOf(resolve(TABLE_RULES, options))
  const log = `${quoted(schema, `${table}_log`)}()`
  return `CREATE TABLE IF NOT EXISTS ${sessions} (
  id text COLLATE "C" PRIMARY KEY,
  attributes jsonb NOT NULL DEFAULT '{}',
  principal text COLLATE "C" GENERATED ALWAYS AS (attributes->>'~principal') STORED,
  version bigint NOT NULL DEFAULT ${NOW_AS_VERSION},
  writers text NOT NULL DEFAULT '',
  expires_at timestamptz NOT NULL,
  ended text,
  moved_to text
) WITH (fillfactor = 70, toast_tuple_target = 8160);
CREATE INDEX IF NOT EXISTS "${table}_expires_at" ON ${sessions} (expires_at);
CREATE INDEX IF NOT EXISTS "${table}_principal" ON ${sessions} (principal) WHERE principal IS NOT NULL;
COMMENT ON TABLE ${sessions} IS '${COMMENT}${FORMAT}';

-- The servers learn from this table which of their copies are old.
CREATE UNLOGGED TABLE IF NOT EXISTS ${changes} (
  xid xid8 NOT NULL DEFAULT pg_current_xact_id(),
  id text,
  version bigint
);
CREATE INDEX IF NOT EXISTS "${table}_xid" ON ${changes} (xid);

CREATE OR REPLACE FUNCTION ${log} RETURNS trigger
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  IF TG_OP = 'UPDATE' THEN
    NEW.version := greatest(OLD.version + 1, ${NOW_AS_VERSION});
  END IF;
  INSERT INTO ${changes} (id, version) VALUES (OLD.id, CASE WHEN NEW.id = OLD.id THEN NEW.version END);
  RETURN NEW;
END
$$;
DROP TRIGGER IF EXISTS changed ON ${sessions};
CREATE TRIGGER changed BEFORE UPDATE ON ${sessions} FOR EACH ROW
  WHEN (NEW.writers <> OLD.writers OR NEW.id <> OLD.id OR NEW.ended IS DISTINCT FROM OLD.ended
    OR NEW.expires_at < OLD.expires_at OR NEW.attributes <> OLD.attributes)
  EXECUTE FUNCTION ${log};
DROP TRIGGER IF EXISTS deleted ON ${sessions};
CREATE TRIGGER deleted AFTER DELETE ON ${sessions} FOR EACH ROW
  WHEN (OLD.ended IS NULL AND OLD.expires_at > now()) EXECUTE FUNCTION ${log};
DROP TRIGGER IF EXISTS truncated ON ${sessions};
CREATE TRIGGER truncated AFTER TRUNCATE ON ${sessions} EXECUTE FUNCTION ${log};
`
}

/** It reads only the catalog, so it waits for no lock on our tables. */
const CHECK = `SELECT current_setting('server_version_num'), current_setting('server_encoding'), current_user,
  to_regnamespace($1) IS NOT NULL, s IS NOT NULL, c IS NOT NULL, to_regclass($4) IS NOT NULL, obj_description(s, 'pg_class'),
  (SELECT count(*) FROM pg_trigger WHERE tgrelid = s AND tgname IN ('changed', 'deleted', 'truncated') AND tgenabled IN ('O', 'A')),
  (SELECT bool_and(has_table_privilege(t, r)) FROM unnest(ARRAY[s, c]) t, unnest($5::text[]) r),
  has_table_privilege(to_regclass($4), 'SELECT') AND has_table_privilege(to_regclass($4), 'DELETE')
FROM to_regclass($2) s, to_regclass($3) c`

/**
 * Creates the tables if they are missing, and checks them. Resolves to whether the table `former` exists.
 *
 * @throws {SetUpError} with the remedy, if the database cannot store sessions as it is
 */
export async function prepareTables(query: Query, tables: Tables, failure?: Error): Promise<boolean> {
  const { schema, table, sessions, changes, former } = tables
  const [row = []] = await query(CHECK, [quoted(schema), sessions, changes, former, RIGHTS])
  const [version, encoding, role, hasSchema, hasSessions, hasChanges, hasFormer, comment, triggers, may, mayTake] = row
  const flags = Object.entries({ schema, table }).filter(
    ([name, value]) => TABLE_RULES[name as 'table'].fallback !== value,
  )
  const command = `"${['npx --no tribeline schema', ...flags.map(([name, value]) => `--${name} ${value}`)].join(' ')}"`
  if (Number(version) < 130_000) throw new SetUpError(`its version is ${version}. Use PostgreSQL 13 or later`)
  if (encoding !== 'UTF8' && encoding !== 'SQL_ASCII')
    throw new SetUpError(`the encoding of the database is ${encoding}. Use a database with the encoding UTF8`)
  if (hasSessions === 'f') {
    if (failure !== undefined) {
      const remedy = `Run the SQL that ${command} prints, as a role that may create tables`
      throw new SetUpError(`${sessions} is missing and cannot be created: ${failure.message}. ${remedy}`)
    }
    // If members start together, one creates the tables. The others wait for it, fail, and then find them.
    const sql = (hasSchema === 'f' ? `CREATE SCHEMA ${quoted(schema)};` : '') + postgresSchema({ schema, table })
    const result = await query(sql).catch((error: Error) =>
      error instanceof LostError ? Promise.reject(error) : error,
    )
    return await prepareTables(query, tables, result instanceof Error ? result : new GridRefusedError('it has gone'))
  }
  if (!comment?.startsWith(COMMENT)) {
    const remedy = `Choose another name with the option table, or compare it with the SQL that ${command} prints`
    throw new SetUpError(`${sessions} lacks the comment "${COMMENT}${FORMAT}", so it may not be ours. ${remedy}`)
  }
  if (hasChanges === 'f' || Number(triggers) !== TRIGGERS) {
    const what = hasChanges === 'f' ? `${changes} is missing` : `a trigger of ${sessions} is missing or disabled`
    throw new SetUpError(`${what}, so logouts would not reach all servers. Run the SQL that ${command} prints`)
  }
  if (may !== 't')
    throw new SetUpError(`rights are missing. Run: GRANT ${RIGHTS.join(', ')} ON ${sessions}, ${changes} TO "${role}"`)
  if (mayTake === 'f') throw new SetUpError(`rights are missing. Run: GRANT SELECT, DELETE ON ${former} TO "${role}"`)
  return hasFormer === 't'
}
