import { type OptionRule, type RulesOf, resolve, text } from '../../base/options.js'

/** Later formats only add to the schema, so a member also works with a higher number. */
const FORMAT = 2
/** How the comment of the table begins. */
export const COMMENT = 'tribeline sessions, format '

/** Where the sessions are in the database. */
export interface TableOptions {
  /** Default: the schema of `search_path` that has the table, or `public` if that has it, or else the first of the path. */
  readonly schema?: string
  /**
   * The table of the sessions. The names of a second table and of two functions begin with it. Default: `tribeline_sessions`, for one
   * group only.
   */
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
  schema: nameRule('', 63),
  table: nameRule('tribeline_sessions', 48),
}

/** A name with its schema, as SQL writes it. An empty schema is left to `search_path`. */
export function quoted(...names: string[]): string {
  return names
    .filter(Boolean)
    .map(name => `"${name.replaceAll('"', '""')}"`)
    .join('.')
}

/** The tables for checked options. */
export function tablesOf({ schema, table }: Required<TableOptions>): Tables {
  return { schema, table, sessions: quoted(schema, table), changes: quoted(schema, `${table}_changes`) }
}

/** SQL for the schema if no option names it. Earlier releases created the table in `public`, whatever the path. */
export function defaultSchemaOf(table: string): string {
  return `coalesce((
  SELECT nspname FROM unnest(current_schemas(false) || 'public'::name) WITH ORDINALITY path (nspname, place)
    JOIN pg_namespace n USING (nspname) JOIN pg_class ON relnamespace = n.oid
  WHERE relname = '${table}' ORDER BY place LIMIT 1
), current_schema())`
}

/** A version is the time in microseconds. So it does not come again after a failover, or if an id is used again. */
export const NOW_AS_VERSION = '(extract(epoch FROM clock_timestamp()) * 1000000)::bigint'

/**
 * The SQL that creates the tables, for a migration tool. It can run again, and then restores what is missing and upgrades the
 * format. The command `tribeline schema` prints it.
 *
 * @throws {InvalidOptionError} for an unknown name or a value that is not allowed
 */
export function postgresSchema(options?: TableOptions): string {
  const { schema, table } = resolve(TABLE_RULES, options)
  if (schema !== '') return schemaSql(quoted(schema), table)
  return `-- The schema is the one that has the table already, or else the first of search_path.
DO $do$ BEGIN EXECUTE format($sql$
${tablesSql('%1$I', table)}$sql$, ${defaultSchemaOf(table)});
END $do$;
`
}

/** As {@link postgresSchema}, for a quoted schema. `IF NOT EXISTS` would need the right to create schemas, also if this one exists. */
export function schemaSql(schema: string, table: string): string {
  return `DO $do$ BEGIN
  IF to_regnamespace($name$${schema}$name$) IS NULL THEN CREATE SCHEMA ${schema}; END IF;
END $do$;
${tablesSql(schema, table)}`
}

function tablesSql(schema: string, table: string): string {
  const named = (ending: string): string => `${schema}."${table}${ending}"`
  const [sessions, changes] = [named(''), named('_changes')]
  const [log, setPrincipal] = [`${named('_log')}()`, `${named('_set_principal')}()`]
  // With `toast_tuple_target`, a session of 4 KB is not compressed. That halves the time of an update.
  return `CREATE TABLE IF NOT EXISTS ${sessions} (
  id text COLLATE "C" PRIMARY KEY,
  attributes jsonb NOT NULL DEFAULT '{}',
  principal text COLLATE "C",
  version bigint NOT NULL DEFAULT ${NOW_AS_VERSION},
  writers text NOT NULL DEFAULT '',
  expires_at timestamptz NOT NULL,
  ended text,
  moved_to text
) WITH (fillfactor = 70, toast_tuple_target = 8160);
-- Format 1 generated this column. PostgreSQL 18 refuses writes to such a table if it is published with REPLICA IDENTITY FULL.
ALTER TABLE ${sessions} ALTER principal DROP EXPRESSION IF EXISTS;
CREATE OR REPLACE FUNCTION ${setPrincipal} RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
  NEW.principal := NEW.attributes->>'~principal';
  RETURN NEW;
END
$$;
DROP TRIGGER IF EXISTS principal ON ${sessions};
CREATE TRIGGER principal BEFORE INSERT OR UPDATE ON ${sessions} FOR EACH ROW
  WHEN (NEW.principal IS DISTINCT FROM NEW.attributes->>'~principal') EXECUTE FUNCTION ${setPrincipal};
ALTER TABLE ${sessions} ENABLE ALWAYS TRIGGER principal;
UPDATE ${sessions} SET principal = attributes->>'~principal' WHERE principal IS NULL AND attributes->>'~principal' IS NOT NULL;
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
