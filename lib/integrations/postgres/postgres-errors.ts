import { DatabaseRefusedError, DatabaseUnavailableError } from '../database/session-database.js'

/** A row of a result. All values are text. */
export type Row = readonly (string | null)[]

/** Runs SQL. Without values, it may be several statements, which form one transaction. */
export type Query = (text: string, values?: readonly unknown[]) => Promise<readonly Row[]>

/** The codes are those of SQLSTATE. The connection is lost, or the server starts or stops. */
const AWAY = /^(08|57P0)/
/** The server or its pooler has no free connection. */
const FULL = /^53300|no more connections allowed|max client connections/i
/** The server has become a standby or read-only, or the tables have gone or changed. A new connection finds out which. */
const UNUSABLE = /^(25006|0A000|42P01|42P10|3F000)/
/** Another transaction was in the way, so the statement can be repeated. */
const CONFLICT = /^40/
/** One row is the cause. The text of such an error can quote the row. */
const BAD_ROW = /^(22|23|54|P0)/
const DUPLICATE = '23505'
/** The login was refused, or the database does not exist. Poolers and `pg` itself have no code for that. */
const WRONG_LOGIN =
  /^(28|3D)|authentication failed|no such (user|database)|user not found|password must be|SSL required|not support SSL/
/** PgBouncer does not know a setting. */
const WRONG_SETTING = /^08P01 unsupported startup/
/** A right is missing, or a setting names something that does not exist, such as a role. */
const DENIED = /^(42501|42704|22023)/

const REMEDIES: readonly (readonly [RegExp, string])[] = [
  [WRONG_LOGIN, 'Check the user, the password, the database and ssl in the settings of the pool'],
  [/startup parameter/, 'Remove that setting from the pool, and give it to the role with ALTER ROLE'],
  [/^53100/, 'Make room on the disk of the database'],
  [FULL, 'Each server needs two connections. Raise max_connections, or use PgBouncer'],
  [/^25006|^0A000/, 'The pool must lead to the primary, and that must take writes'],
  [/certificate/, 'Give the pool the authority of the certificate as ssl.ca'],
  [/^(ECONNREFUSED|ENOTFOUND|EAI_AGAIN)/, 'Check that PostgreSQL runs, and the host and port of the pool'],
]

/** The database cannot store sessions until somebody changes it, or the options. The message names the remedy. */
export class SetUpError extends DatabaseRefusedError {}

/** The statement has changed nothing, and may succeed if it is repeated. */
export class ConflictError extends DatabaseUnavailableError {}

/** A key exists. If another transaction has committed it while the statement ran, a repetition sees that row and succeeds. */
export class DuplicateError extends DatabaseRefusedError {}

/** The connection must be replaced. */
export class LostError extends DatabaseUnavailableError {}

/** A connection may become free in a moment. */
export class FullError extends LostError {}

/** The server has not responded in time. A new connection may work although the next statement hangs again. */
export class SilenceError extends LostError {
  constructor() {
    super(
      'it does not respond. If it runs, look for a lock on the tables, or a missing synchronous standby. ' +
        'If it is only slow, raise query_timeout of the pool',
    )
  }
}

/** Classifies an error of `pg`. The result has no `cause`, because that can contain a session id or a password. */
export function errorOf(error: unknown): Error {
  const { message = '', code = '', severity } = Object(error) as { message?: string; code?: string; severity?: string }
  if (severity !== undefined && BAD_ROW.test(code)) {
    const Refusal = code === DUPLICATE ? DuplicateError : DatabaseRefusedError
    return new Refusal(`it has refused a session with the error code ${code}. See its log`, true)
  }
  const is = (pattern: RegExp): boolean => pattern.test(`${code} ${message}`)
  const remedy = REMEDIES.find(([pattern]) => is(pattern))?.[1]
  const text = (message || code || String(error)) + (remedy === undefined ? '' : `. ${remedy}`)
  if (is(WRONG_LOGIN) || is(WRONG_SETTING)) return new SetUpError(text)
  if (is(FULL)) return new FullError(text)
  if (severity === undefined || AWAY.test(code) || UNUSABLE.test(code)) return new LostError(text)
  return CONFLICT.test(code) ? new ConflictError(text) : new DatabaseRefusedError(text)
}

/** Like {@link errorOf}, while a connection is opened and prepared. No session can be the cause then. */
export function openingErrorOf(error: unknown): Error {
  const { message, code = '' } = Object(error) as { message?: string; code?: string }
  if (!DENIED.test(code)) return errorOf(error)
  return new SetUpError(`${message}. Check the settings of the pool, and GRANT its role what it lacks`)
}
