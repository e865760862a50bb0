import { SessionOvertakenError, SessionUnavailableError } from '../../../base/errors.js'
import { warn } from '../../../base/warnings.js'
import { SendError } from '../../../channel/send-error.js'
import { isTemporary } from '../../../sessions/session/temporary.js'

/** A response without a body, which this library sends in place of the application's. */
export interface OwnResponse {
  readonly status: 307 | 500 | 503
  readonly headers: Readonly<Record<string, string | string[]>>
}

/** The session cannot be read or written now. */
export const UNAVAILABLE: OwnResponse = { status: 503, headers: { 'Retry-After': '1', 'Cache-Control': 'no-store' } }
const OVERTAKEN: OwnResponse = { status: 503, headers: { ...UNAVAILABLE.headers, 'Retry-After': '0' } }
/** With `onShortfall: 'throw'`: the write is stored here, but too few members have acknowledged it. */
export const UNCONFIRMED: OwnResponse = { ...UNAVAILABLE }
const FAILED: OwnResponse = { status: 500, headers: { 'Cache-Control': 'no-store' } }

/** The response to a request whose change was dropped because of this error. */
export function refusalOf(error: unknown): OwnResponse {
  if (error instanceof SessionOvertakenError) return OVERTAKEN
  if (error instanceof SendError) return UNCONFIRMED
  return isTemporary(error) ? UNAVAILABLE : FAILED
}

/** Reports a dropped change if the application has no `onError`. */
export function warnNotStored(error: unknown): void {
  // The limit of sessions has its own warning, which comes once.
  if (error instanceof SessionUnavailableError) return
  warn('TRIBELINE_SESSION_NOT_STORED', error instanceof Error ? error.message : String(error))
}

/** Whether a refusal replaces a response with this status. The application's own error says more, unless the session is unavailable. */
export function replaces(refusal: OwnResponse, status: number): boolean {
  return status < 400 || (refusal !== FAILED && refusal !== UNCONFIRMED)
}

/** Whether a header belongs to the response that a refusal replaces. `name` in lower case. */
export function describesResult(name: string): boolean {
  return /^(content-|etag$|last-modified$|location$|transfer-encoding$)/.test(name)
}
