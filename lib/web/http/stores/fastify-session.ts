import { AsyncLocalStorage } from 'node:async_hooks'
import { subscribe } from 'node:diagnostics_channel'
import type { ServerResponse } from 'node:http'
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify'
import type { Session } from '../../../sessions/session/session.js'
import { isResponseOver } from '../requests/held-response.js'
import { nodeResponseOf } from '../requests/node-hooks.js'
import { keepAliveDuring } from '../requests/running-accesses.js'
import { type Callback, respond, settle } from './callbacks.js'
import { carriedBy, carry, requestOf } from './fastify-session-object.js'
import { guardCookie, guarded } from './response-guard.js'
import type { StoredCookie } from './stored-cookie.js'
import { type LazyStoreOptions, type StoredData, StoredSessions } from './stored-sessions.js'
import { remember, viewOf } from './stored-view.js'

/** What the store knows of one request, if {@link FastifySessionStore.plugin} is registered. */
interface Visit {
  readonly res: ServerResponse
  readonly request: FastifyRequest
  readonly views: Map<string, Session>
}

/** Properties that @fastify/session adds to a request. */
interface StoreRequest {
  readonly session?: { readonly sessionId: string } | null
  readonly cookies?: object | null
  readonly sessionStore?: unknown
}

/** Names that @fastify/session uses on its session objects, or does not copy from the stored data. */
const OWN_NAMES = new Set(['__proto__', 'cookie', 'sessionId', 'encryptedSessionId', 'isModified', 'isSaved', 'save'])

/** Sessions that were loaded without {@link FastifySessionStore.plugin}, so that their request was not known yet. */
const unattended = new WeakSet<Session>()
/** Ids of sessions that requests have begun, and that are stored nowhere. Loading one would fail while one of its owners hangs. */
const newIds = new Set<string>()
/** A request of HTTP/2 does not lead to its response. */
const http2Responses = new WeakMap<object, ServerResponse>()
let isAttending = false

/** Keeps sessions alive while the handlers of their requests run. Fastify publishes every request before its handler. */
function attendHandlers(): void {
  if (isAttending) return
  isAttending = true
  subscribe('tracing:fastify.request.handler:start', message => {
    const { request, reply } = message as { request: StoreRequest; reply: FastifyReply }
    // Other plugins have a `request.session` too, and reading theirs might load it.
    const session = request.sessionStore instanceof FastifySessionStore ? request.session : undefined
    if (session && 'stream' in reply.raw) http2Responses.set(request, reply.raw)
    const view = session ? carriedBy(session) : undefined
    if (view !== undefined && unattended.delete(view)) keepAliveDuring(view, reply.raw)
    if (!session || view !== undefined || viewOf(session) !== undefined || isResponseOver(reply.raw)) return
    const { sessionId } = session
    // Older releases of @fastify/session lose the view of a stored session. But its id came with the request.
    if (Object.values(request.cookies ?? {}).some(value => String(value).includes(sessionId))) return
    newIds.add(sessionId)
    reply.raw.once('close', () => newIds.delete(sessionId))
  })
}

/**
 * A store for `@fastify/session` that keeps the sessions in the cluster. It also reads sessions of a `TribelineStore`.
 *
 * ```ts
 * await app.register(fastifyCookie)
 * await app.register(fastifySession, { secret, store: new FastifySessionStore({ cluster }) })
 * ```
 *
 * Parallel requests, destroyed sessions and pauses of the process are handled as by `TribelineStore`. A request that
 * only reads the session writes nothing, except a new expiry that has moved by 5 % of the lifetime (`touchAfterMs`).
 *
 * {@link FastifySessionStore.plugin} is needed in two cases only: with `@fastify/session` before 11.1.2, where the last
 * write would win without it; and with `readOnly`, to refuse `session.destroy()` too.
 */
export class FastifySessionStore {
  /**
   * An optional plugin that tells the store which request calls it. Register it before `@fastify/session`. On Node 20
   * and 22 it costs 15 to 20 µs of CPU for each request.
   */
  readonly plugin: (app: FastifyInstance) => Promise<void>
  readonly #stored: StoredSessions<FastifyRequest>
  readonly #visits = new AsyncLocalStorage<Visit>()

  /** @throws {InvalidOptionError} without a cluster, or when an option is out of range. */
  constructor(options: LazyStoreOptions<FastifyRequest>) {
    this.#stored = new StoredSessions(options, name => OWN_NAMES.has(name))
    attendHandlers()
    const visits = this.#visits
    this.plugin = async function tribelineStore(app) {
      app.addHook('onRequest', (request, { raw: res }, done) => visits.run({ request, res, views: new Map() }, done))
    }
    Object.assign(this.plugin, { [Symbol.for('skip-override')]: true })
  }

  get(sid: string, callback?: Callback<[data?: StoredData | null]>): void {
    respond(this.#stored, { sid }, callback, () => {
      const view = this.#stored.findLoaded(sid)
      if (view === undefined) return null
      const visit = this.#visits.getStore()
      visit?.views.set(sid, view)
      if (visit === undefined) unattended.add(view)
      else keepAliveDuring(view, visit.res)
      const data = this.#stored.dataOf(view)
      carry(data, view)
      // @fastify/session has no `touch` that would say this.
      view.touch()
      return data
    })
  }

  set(sid: string, data: object, callback?: Callback<[]>): void {
    // Read it now, because the code below may run outside the request.
    const visit = this.#visits.getStore()
    const base = this.#stored.baseOf(viewOf(data) ?? carriedBy(data), sid) ?? visit?.views.get(sid)
    const request = requestOf(data) ?? visit?.request
    // A session object without a view is new, so no other member can have it.
    const needed = base === undefined && request !== undefined ? undefined : { sid, view: base }
    newIds.delete(sid)
    const res = visit?.res ?? (request && (nodeResponseOf(request.raw) ?? http2Responses.get(request)))
    guardCookie(res, sid, base)
    settle(this.#stored, needed, guarded([res], callback), () => {
      const cookie = this.#cookieOf(data)
      const isReadOnly = this.#isReadOnly(request)
      // During `regenerate` the request still has its old session.
      const isSuccessor =
        base === undefined && carriedBy((request as StoreRequest | undefined)?.session ?? {}) !== undefined
      const { view, receipt } = this.#stored.save(sid, data as StoredData, cookie, { base, isReadOnly, isSuccessor })
      if (view !== undefined) {
        remember(data, view)
        visit?.views.set(sid, view)
      }
      return receipt
    })
  }

  destroy(sid: string, callback?: Callback<[]>): void {
    const visit = this.#visits.getStore()
    const isReadOnly = this.#isReadOnly(visit?.request)
    if (newIds.has(sid) && !isReadOnly) return callback?.(null)
    const responses = visit === undefined ? this.#stored.responsesOf(sid) : [visit.res]
    settle(this.#stored, { sid }, guarded(responses, callback), () => this.#stored.end(sid, isReadOnly))
  }

  /** Names the write that ended a session, for `SessionManager.whenCaughtUp`. The last 1,000 are remembered. */
  endOf(sid: string): string | undefined {
    return this.#stored.endOf(sid)
  }

  #isReadOnly(request: FastifyRequest | undefined): boolean {
    return request !== undefined && this.#stored.isReadOnly(request.originalUrl, request)
  }

  #cookieOf(data: { readonly cookie?: unknown }): StoredCookie {
    const { data: cookie, lifetimeMs } = this.#stored.cookieFrom(data.cookie)
    // @fastify/session computes it from `expires` for every request.
    const { originalExpires: _, ...rest } = cookie
    return { data: rest, lifetimeMs }
  }
}
