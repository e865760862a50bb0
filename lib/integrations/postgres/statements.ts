import { WRITERS_MAX } from '../database/database-record.js'
import { SUMMARY_FIELDS } from '../database/stored-session.js'
import { NOW_AS_VERSION, type Tables } from './schema.js'

/** The length of one writer's entry in the column `writers`: 16 digits, a colon, 13 digits and a space. */
const WRITER_LENGTH = 31
/** How many rows one statement of a sweep deletes. A larger one could run into the time limit. */
export const SWEEP_ROWS = 1_000

/**
 * `IS TRUE` hides the condition from the index of `expires_at`. If the table was empty at its last ANALYZE, the planner would choose that
 * index in place of the id's, and read all sessions.
 */
const UNEXPIRED = '(s.expires_at > now()) IS TRUE'
/** Whether the row `s` is a session. Rows that have expired stay until the next sweep. */
const LIVE = `s.ended IS NULL AND ${UNEXPIRED}`
/** For a renewal, which follows the read that has found the row. The row may expire in between. */
const WAS_LIVE = "s.ended IS NULL AND (s.expires_at > now() - interval '1 s') IS TRUE"
const msUntil = (time: string): string =>
  `CASE WHEN isfinite(${time}) THEN extract(epoch FROM ${time} - now()) * 1000 ELSE -1 END`
const TTL = msUntil('s.expires_at')
/** Until when a row says that its session has ended or moved. */
const REMEMBERED = "now() + interval '30 s'"
/** The id of the row that names the group. No session has it, because `stored` escapes its first character. */
const CLAIM_ID = "chr(1) || 'claim'"
/** The sessions of a batch; see `StatementQueue.row`. */
const INPUT =
  'jsonb_to_recordset($1) AS w(id text COLLATE "C", known bigint, writer text, seq bigint, patch jsonb, more text)'
const OWN_ENTRY = "w.writer || ':' || lpad(w.seq::text, 13, '0') || ' '"

/**
 * `due`: when a session ends if it is accessed now. Accesses are reported only once in a tenth of the interval, so the database waits a
 * tenth longer. `slack` is that tenth. `$3` is the time of the group. `field` gives the SQL for the text of a field.
 */
function lifetime(field: (name: string) => string): string {
  const idle = `${field('~maxInactive')}::float8`
  const left = `(${field('~endsAt')}::float8 - $3::float8) * interval '1 ms'`
  return `coalesce(now() + least(${idle} * interval '1.1 s', ${left}), 'infinity') AS due,
    coalesce(${idle} * interval '0.1 s', '1 s') AS slack`
}

const storedField = (name: string): string => `(s.attributes->>'${name}')`
const patchField = (name: string): string => `(w.patch->>'${name}')`
const mergedField = (name: string): string => `(coalesce(w.patch->'${name}', s.attributes->'${name}') #>> '{}')`

/** The SQL for these tables. */
export type Statements = Readonly<
  Record<
    | 'read'
    | 'create'
    | 'takeOver'
    | 'update'
    | 'rename'
    | 'renew'
    | 'end'
    | 'readFormer'
    | 'scan'
    | 'sessionsOf'
    | 'principals'
    | 'sweep'
    | 'readClaim'
    | 'claim',
    string
  >
>

/**
 * A statement for a batch returns `id, version, ttl, writers, attributes` for each session that it has written. The attributes are null
 * if the caller knows them. It skips a row that another transaction has locked: batches that wait deadlock, and one lock that an
 * application holds would stop all requests. `s.id = ANY($2)` tells the planner how few rows it needs.
 */
export function statementsOf({ sessions, former }: Tables): Statements {
  const locked = (columns: string, condition: string): string => `${INPUT},
    LATERAL (SELECT ${columns} FROM ${sessions} s WHERE s.id = w.id AND ${condition} FOR UPDATE SKIP LOCKED) l
    WHERE s.id = w.id AND s.id = ANY($2)`
  const isNew = `w.seq > coalesce(substring(s.writers FROM w.writer || ':(\\d+)')::bigint, 0)`
  // If `expires_at` stays, no index changes, and the update is much cheaper. The version also rises during a restore, without triggers.
  const update = (id = '', condition = ''): string => `UPDATE ${sessions} s SET ${id}
      version = greatest(s.version + 1, ${NOW_AS_VERSION}),
      attributes = jsonb_strip_nulls(s.attributes || w.patch),
      writers = left(${OWN_ENTRY} || regexp_replace(s.writers, w.writer || ':\\d+ ', ''), ${WRITERS_MAX * WRITER_LENGTH}),
      expires_at = CASE WHEN s.expires_at BETWEEN l.due - l.slack AND l.due + '1 s' THEN s.expires_at ELSE l.due END
    FROM ${locked(`s.version, ${lifetime(mergedField)}`, `${LIVE} AND ${isNew}`)} ${condition}
    RETURNING w.id, s.version, ${TTL}, s.writers, CASE WHEN l.version IS DISTINCT FROM w.known THEN s.attributes END`
  const create = (condition: string): string => `INSERT INTO ${sessions} AS s (id, attributes, writers, expires_at)
    SELECT w.id, jsonb_strip_nulls(w.patch), ${OWN_ENTRY}, l.due
    FROM ${INPUT}, LATERAL (SELECT ${lifetime(patchField)}) l WHERE w.id = ANY($2) ${condition} ORDER BY w.id
    ON CONFLICT (id) DO UPDATE SET (attributes, writers, expires_at, ended, moved_to) =
      (excluded.attributes, excluded.writers, excluded.expires_at, NULL, NULL) WHERE s.expires_at <= now()
    RETURNING s.id, s.version, ${TTL}, s.writers, NULL`
  // Otherwise the session would be taken over again after its logout.
  const deleteFormer = `former AS (DELETE FROM ${former} WHERE sid = ANY($2::text[]) RETURNING sid)`
  const endAs = (why: string): string =>
    `UPDATE ${sessions} s SET attributes = '{}', ended = ${why}, moved_to = NULL, expires_at = ${REMEMBERED}`
  const endOfNewId = `(SELECT s.ended FROM ${sessions} s WHERE s.id = w.more AND s.moved_to IS NULL AND ${UNEXPIRED})`
  // The count makes the deletion run before the update.
  const isNewIdFree = `AND ${endOfNewId} IS NULL AND (SELECT count(*) FROM freed) >= 0`
  return {
    read: `SELECT s.id, s.version, ${TTL}, s.writers, CASE WHEN s.version IS DISTINCT FROM w.known THEN s.attributes END,
        s.ended, s.moved_to
      FROM ${INPUT} JOIN ${sessions} s ON s.id = w.id WHERE s.id = ANY($2) AND ${UNEXPIRED}`,
    create: create(''),
    takeOver:
      former === undefined
        ? create('')
        : `WITH ${deleteFormer} ${create('AND w.id IN (SELECT sid::text COLLATE "C" FROM former)')}`,
    update: update(),
    // The new id can have a row. `freed`: a failed login is rolled back to its old id. `overtaken`: a logout came first, and counts.
    rename: `WITH freed AS (DELETE FROM ${sessions} WHERE id = ANY(ARRAY(SELECT w.more FROM ${INPUT}))
        AND (moved_to = ANY($2) OR expires_at <= now()) IS TRUE RETURNING 1),
      overtaken AS (${endAs(endOfNewId)} FROM ${locked('1', LIVE)} AND ${endOfNewId} IS NOT NULL),
      renamed (id, version, ttl, writers, attributes, new_id) AS (${update('id = w.more,', isNewIdFree)}, s.id),
      noted AS (INSERT INTO ${sessions} (id, ended, moved_to, expires_at) SELECT id, 'moved', new_id, ${REMEMBERED} FROM renamed)
      SELECT id, version, ttl, writers, attributes FROM renamed`,
    renew: `UPDATE ${sessions} s SET expires_at = l.due FROM ${locked(lifetime(storedField), WAS_LIVE)} AND l.due > s.expires_at`,
    // `ON CONFLICT (id)` fails until a restore has added the primary key, which a second row for an id would prevent.
    end: `WITH ${former === undefined ? '' : `${deleteFormer},`}
      ended AS (${endAs('w.more')}
        FROM ${locked('s.ended', '(s.ended IS NULL OR s.expires_at <= now())')} RETURNING s.id, l.ended),
      noted AS (INSERT INTO ${sessions} (id, ended, expires_at) SELECT w.id, w.more, ${REMEMBERED} FROM ${INPUT}
        WHERE (SELECT 1 FROM ${sessions} s WHERE s.id = w.id) IS NULL ORDER BY w.id ON CONFLICT (id) DO NOTHING RETURNING id)
      SELECT id, ended FROM ended UNION ALL SELECT id, 'none' FROM noted`,
    // `expire` has no time zone. It was written in that of the connection.
    readFormer: `SELECT sess::text, ${msUntil('expire')} FROM ${former} WHERE sid = $1 AND (expire >= now()) IS TRUE`,
    scan: `SELECT s.id, ${LIVE} FROM ${sessions} s WHERE s.id >= $1 AND s.id > $2 AND s.id < $3 ORDER BY s.id LIMIT $4`,
    sessionsOf: `SELECT s.id, ${TTL}, jsonb_build_array(${SUMMARY_FIELDS.map(field => `s.attributes->'${field}'`).join()})
      FROM ${sessions} s WHERE s.principal = $1 AND ${LIVE}`,
    principals: `SELECT s.principal, count(*) FROM ${sessions} s WHERE s.principal > $1 AND ${LIVE} GROUP BY 1 ORDER BY 1 LIMIT $2`,
    sweep: `DELETE FROM ${sessions} WHERE id = ANY(ARRAY(
      SELECT id FROM ${sessions} WHERE expires_at < now() ORDER BY expires_at LIMIT ${SWEEP_ROWS} FOR UPDATE SKIP LOCKED)) RETURNING 1`,
    readClaim: `SELECT attributes->>'group' FROM ${sessions} WHERE id = ${CLAIM_ID}`,
    // A row needs no right beyond those for sessions. Searches skip it because it has ended, and sweeps because it never expires.
    claim: `INSERT INTO ${sessions} (id, attributes, ended, expires_at)
      VALUES (${CLAIM_ID}, jsonb_build_object('group', $1::text), 'claim', 'infinity') ON CONFLICT (id) DO NOTHING`,
  }
}
