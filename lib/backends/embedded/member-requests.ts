import { ProtocolError } from '../../base/errors.js'
import type {
  Page,
  PrincipalCount,
  ScanQuery,
  SessionIndex,
  SessionSummary,
} from '../../sessions/contract/session-index.js'
import { PAGE_MAX } from '../../sessions/contract/session-index.js'
import { isSessionSummary } from '../../sessions/users/session-summaries.js'

/** What members ask each other about the sessions that they own. The names of the fields are part of the protocol. */
export type IndexRequest =
  | { readonly kind: 'sessions'; readonly principals: readonly string[] }
  | { readonly kind: 'principals'; readonly after: string; readonly most: number }
  | ({ readonly kind: 'scan' } & ScanQuery)

/** Responds to a request from the network. Rejects with a ProtocolError if it is none. */
export async function respond(index: SessionIndex, request: unknown): Promise<unknown> {
  const { kind, principals, after, most, idPrefix, cursor, limit } = (request ?? {}) as Record<string, unknown>
  if (kind === 'sessions' && areStrings(principals)) return (await index.byPrincipal(principals)).items
  if (kind === 'principals' && typeof after === 'string' && isLimit(most)) {
    return (await index.principals({ cursor: after, limit: most })).items
  }
  if (kind === 'scan' && typeof idPrefix === 'string' && isCursor(cursor) && isLimit(limit)) {
    return await index.scan({ idPrefix, cursor, limit })
  }
  throw new ProtocolError('An unknown request about sessions')
}

/** Whether a value from the network is a response to `sessions`. */
export function isSessionsResponse(value: unknown): value is SessionSummary[][] {
  return Array.isArray(value) && value.every(all => Array.isArray(all) && all.every(isSessionSummary))
}

/** The same for `principals`. */
export function isPrincipalsResponse(value: unknown): value is PrincipalCount[] {
  const isCount = (one: unknown): boolean =>
    Array.isArray(one) && typeof one[0] === 'string' && Number.isSafeInteger(one[1])
  return Array.isArray(value) && value.every(isCount)
}

/** The same for `scan`. */
export function isScanResponse(value: unknown): value is Page<string> {
  const { items, cursor, isComplete } = (value ?? {}) as Record<string, unknown>
  return areStrings(items) && isCursor(cursor) && typeof isComplete === 'boolean'
}

function areStrings(value: unknown): value is string[] {
  return Array.isArray(value) && value.length <= PAGE_MAX && value.every(one => typeof one === 'string')
}

function isLimit(value: unknown): value is number {
  return Number.isInteger(value) && (value as number) >= 1 && (value as number) <= PAGE_MAX
}

function isCursor(value: unknown): value is string | undefined {
  return value === undefined || typeof value === 'string'
}
