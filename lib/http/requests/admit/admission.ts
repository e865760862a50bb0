import { SessionUnavailableError } from '../../../base/errors.js'
import type { WaitingClient, WriteWait } from '../../../sessions/contract/session-backend.js'
import type { Session } from '../../../sessions/session/session.js'
import type { SeenCookies } from '../../cookies/seen-cookie.js'
import type { ClientConnection } from '../../cookies/session-cookie.js'
import type { OwnResponse } from '../respond/refusal.js'
import { ALL_SEEN, type Unseen } from './read-your-writes.js'

/** A request in any framework. */
export interface GateRequest<R> extends ClientConnection, WaitingClient {
  /** The framework's object, for the application's callbacks. */
  readonly request: R
  readonly method: string | undefined
  /** The path as the client sent it, with the query. */
  readonly url: string
  header(name: 'accept' | 'cookie' | 'sec-fetch-site' | 'upgrade'): string | undefined
}

/** What happens to a request. `skip`: it goes on without a session. `redirect`, `unavailable`: the application does not see it. */
export type Admission =
  | { readonly kind: 'skip' }
  | ({ readonly kind: 'redirect' | 'unavailable'; readonly why?: string } & OwnResponse)
  | Admitted

/** The request goes on with its session. */
export interface Admitted {
  readonly kind: 'proceed'
  /** The client's writes that this member lacks. */
  readonly unseen: Unseen
  /** What the client's cookies name, if this member has all sessions and all of these writes. */
  readonly seen?: SeenCookies
  /** Whether the session may be older than the client has seen it. */
  readonly isStale: boolean
  /** The session as it was loaded. A cache can evict it before the application asks for it. */
  readonly loaded?: Session | undefined
  /** The client's last writes, if a store still has to load the session with them. */
  readonly tokens?: readonly string[]
  /** How that load waits for them. */
  readonly wait?: WriteWait
  /** Whether it runs even if its client has hung up. A logout must not get lost because it has waited in the request queue. */
  readonly outlivesClient?: boolean
}

/** The request has no session. */
export const SKIP: Admission = { kind: 'skip' }
/** The usual case: everything is here. */
export const PROCEED: Admitted = { kind: 'proceed', unseen: ALL_SEEN, isStale: false }

/** For a caller that gets an error in place of the response with status 503. */
export function unavailableError(admission: Admission): SessionUnavailableError {
  return new SessionUnavailableError('why' in admission ? admission.why : undefined)
}

/** Whether a request asks for a page, so that it may be redirected to another member. */
export function isPageRequest(request: GateRequest<unknown>): boolean {
  if ((request.method !== 'GET' && request.method !== 'HEAD') || request.header('upgrade') !== undefined) return false
  return request.header('accept')?.includes('text/html') === true
}

/** A redirect to the same page. The cookies lead the client to another member. */
export function redirectTo(url: string, cookies: readonly string[]): Admission {
  // A relative link: a proxy may have changed the path, and the link cannot lead to another site.
  const query = url.indexOf('?')
  const location = query === -1 ? `./${url.slice(url.lastIndexOf('/') + 1)}` : url.slice(query)
  return {
    kind: 'redirect',
    status: 307,
    headers: { Location: location, 'Cache-Control': 'no-store', 'Set-Cookie': [...cookies] },
  }
}
