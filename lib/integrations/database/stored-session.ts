import { decodeText } from '../../channel/wire/text.js'
import type { RecordKey } from '../../replication/model/record-key.js'
import { MAX_INACTIVE } from '../../replication/model/record-store.js'
import type { Stamp } from '../../replication/model/stamp.js'
import type { SessionSummary } from '../../sessions/contract/session-index.js'
import { RESERVED_PREFIX } from '../../sessions/session/attribute-scope.js'
import { FORMER_ID } from '../../sessions/session/ids/history-table.js'
import { LOGIN } from '../../sessions/session/principal.js'
import { CREATED } from '../../sessions/session/session.js'
import { readNumber } from '../../sessions/session/session-numbers.js'
import { decodeLogin } from '../../sessions/users/login-policy.js'
import { SIGN_ON } from '../../sessions/users/user-records.js'

/** In place of the NUL character with which the names of reserved attributes begin. Other names that begin so get two. */
const MARK = '~'

/** The name under which a database has an attribute. */
export function fieldOf(name: string): string {
  if (name.startsWith(RESERVED_PREFIX)) return MARK + name.slice(1)
  return name.startsWith(MARK) ? MARK + name : name
}

/** The attribute in a field. */
export function nameOf(field: string): string {
  if (!field.startsWith(MARK)) return field
  return field.startsWith(MARK, 1) ? field.slice(1) : RESERVED_PREFIX + field.slice(1)
}

/** The fields whose values {@link summaryOf} needs, in this order. */
export const SUMMARY_FIELDS: readonly string[] = [LOGIN, CREATED, SIGN_ON, MAX_INACTIVE, FORMER_ID].map(fieldOf)

/** Describes a stored session. `ttlMs`: how long it still lives. A database waits a tenth longer than the interval. */
export function summaryOf(
  key: RecordKey,
  id: string,
  ttlMs: number,
  [note, created, signOn, interval, former]: readonly (Uint8Array | undefined)[],
): SessionSummary {
  const idleMs = Math.max(0, 1_100 * (readNumber(interval) ?? 0) - ttlMs)
  const createdAt = readNumber(created) ?? 0
  const stamp = loginStamp(id, note, createdAt)
  const formerId = former && decodeText(former)
  return { key, id, signOn: signOn && decodeText(signOn), stamp, note, formerId, createdAt, idleMs }
}

/** Orders the logins of a principal. Each member calculates the same from the session itself. */
export function loginStamp(id: string, note: Uint8Array | undefined, createdAt: number): Stamp {
  return { wallMs: decodeLogin(note)?.atMs ?? createdAt, counter: 0, origin: id, seq: 0 }
}
