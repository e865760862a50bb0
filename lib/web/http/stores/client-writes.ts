import { AsyncLocalStorage } from 'node:async_hooks'
import type { IncomingMessage } from 'node:http'
import { processWide } from '../../../base/library-copies.js'

/** What a request's client knows of, and what a store found out. Session libraries do not pass the request to the store. */
interface ClientWrites {
  /** Names of the client's last writes. */
  readonly tokens: readonly string[]
  /** Whether the session is here in an old state only. */
  isStale: boolean
}

const requests = processWide('client-writes.requests', () => new AsyncLocalStorage<ClientWrites>())
const known = processWide('client-writes.known', () => new WeakMap<IncomingMessage, ClientWrites>())

/**
 * Calls `next`, and lets the stores know the client's last writes. Without `tokens` that is left out, because
 * on Node 20 and 22 it costs 15 to 20 µs.
 */
export function withClientWrites<T>(tokens: readonly string[] | undefined, req: IncomingMessage, next: () => T): T {
  if (tokens === undefined) return next()
  const writes = { tokens, isStale: false }
  known.set(req, writes)
  return requests.run(writes, next)
}

/** The writes of the client whose request calls the store. Undefined if `routeCookie` is not used. */
export function clientWrites(): ClientWrites | undefined {
  return requests.getStore()
}

/** Whether a store found only an old state of the request's session. */
export function foundStale(req: IncomingMessage): boolean {
  return known.get(req)?.isStale === true
}
