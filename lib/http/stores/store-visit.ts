import { AsyncLocalStorage } from 'node:async_hooks'
import { processWide } from '../../base/library-copies.js'
import type { WriteWait } from '../../sessions/contract/session-backend.js'
import type { Session } from '../../sessions/session/session.js'

/** How a request has got its session; see `StoreGuards.arrive`. */
interface Arrival {
  /** By `HistoryTable.now`. */
  readonly atMs: number
  readonly sentId: string | undefined
  /** The same session, as the cluster names it. */
  readonly id: string | undefined
  readonly principal: string | undefined
  /** The user that the attributes named. */
  readonly user: string | undefined
}

/** What the stores and `routeCookie` know of one request. Session libraries offer no place for that. */
export interface StoreVisit {
  /** The id that the client has sent in vain, and its session if that has just timed out. A logout must still end it. */
  missed?: { readonly id: string; readonly timedOut: Session | undefined }
  /** The id with which the library began the request. */
  id?: string | undefined
  arrival?: Arrival
  /** Whether the option `passive` selects the request. */
  isPassive?: boolean
  /** The expiry with which express-session has loaded the cookie. Its `touch` replaces that. */
  expires?: Date | null | undefined
  /** Whether the application has asked for a new session or for the end of its own, which need not be stored. */
  hasAskedToEnd?: boolean
  /** Whether the library has deleted the cookie, before it has tried to save a new session. */
  hasDeletedCookie?: boolean
  /** Whether the request itself has ended its session, with a method of `cluster.users`. */
  hasEndedOwn?: boolean
  /** Whether `regenerate` was to keep attributes of a session that had ended. */
  hasKeptNothing?: boolean
  /** By id, the sessions that were loaded or saved, if the library's object does not lead to them. */
  views?: Map<string, Session>
  /** By id, a token that names the last write, if the library's object does not lead to it. */
  written?: Map<string, string>
  /** Whether the request has ended its stored session in order to begin another. */
  isRegenerated?: boolean
  /** Whether `routeCookie` has seen the request, and so takes care that the client reads its writes. */
  isRouted?: boolean
  /** The name of the session cookie, as `routeCookie` states it. The library may use another one. */
  cookieName?: string
  /** Tokens that name the client's last writes. */
  tokens?: readonly string[]
  /** How a load waits for these writes. */
  wait?: WriteWait
  /** Whether this member lacks one of these writes. */
  isStale?: boolean
  /** Set when the headers are made. The rest of the response waits for its result after each write. Never rejects. */
  afterLateWrite?: () => Promise<void> | undefined
  /** Gets the errors that no callback of the application gets. */
  report?: (error: unknown) => void
}

/** All copies of the library use the same symbol. A WeakMap would keep each request alive beyond the cheap garbage collections. */
const VISIT: unique symbol = Symbol.for('tribeline.store-visit')

/** `req`: the request of Node. */
export function visitOf(req: object & { [VISIT]?: StoreVisit }): StoreVisit {
  req[VISIT] ??= {}
  return req[VISIT]
}

const calling = processWide('store-visit.calling', () => new AsyncLocalStorage<StoreVisit>())

/**
 * Calls `next`, and lets the stores know the client's last writes. Session libraries do not pass the request to the store.
 * Without `tokens` that is left out, because there is nothing to tell.
 */
export function withClientWrites<T>(
  { tokens, wait }: Pick<StoreVisit, 'tokens' | 'wait'>,
  req: object,
  next: () => T,
): T {
  return tokens === undefined ? next() : calling.run(Object.assign(visitOf(req), { tokens, wait }), next)
}

/** The request that calls the store, if {@link withClientWrites} has named its writes. */
export function callingVisit(): StoreVisit | undefined {
  return calling.getStore()
}
