import type { FastifyInstance, FastifyRequest } from 'fastify'
import { forWholeApplication, ownOptions } from '../adapters/fastify-plugin.js'
import { opensUnder } from '../cookies/cookie-name.js'
import { carryOut, isSecureRequest, NodeRequest } from '../requests/carriers/node-request.js'
import { guardRequests } from './fastify-session.js'
import { carriedBy, isCookieOf } from './fastify-session-object.js'
import {
  admit,
  isStale as isStaleRequest,
  type LibraryVisit,
  type RouteCookieOptions,
  route,
  routeGateOf,
} from './routed-request.js'
import { visitOf, withClientWrites } from './store-visit.js'
import { viewOf } from './stored-view.js'

/** Properties that @fastify/session adds to a request. */
interface SessionProperties {
  readonly session?: (object & { readonly sessionId?: string }) | null
  readonly cookies?: Readonly<Record<string, unknown>> | null
  readonly sessionStore?: { endOf?: (sid: string) => string | undefined }
}

/** True if this member still lacks a write that the client made at another one; see {@link routeCookie}. */
export function isStale(request: FastifyRequest): boolean {
  return isStaleRequest(request.raw)
}

/**
 * A Fastify plugin for applications that keep `@fastify/session` with a `FastifySessionStore`. It does the same as
 * `routeCookie` of `tribeline/express`. Register it before `@fastify/session`; it may have the same `secret`.
 *
 * ```ts
 * await app.register(routeCookie, { cluster, secret })
 * ```
 *
 * @throws {InvalidOptionError} if an option is unknown or has a wrong value; `app.ready()` rejects with it.
 */
export async function routeCookie(app: FastifyInstance, options: RouteCookieOptions): Promise<void> {
  const start = routeGateOf('sessionId', ownOptions(options))

  app.addHook('onRequest', function handleRoute(request, reply, next) {
    const gate = start.now
    if (gate === undefined) return start.delay(reply.raw, () => handleRoute.call(this, request, reply, next))
    const { raw } = request
    const client = new NodeRequest(raw, request.originalUrl, () => request.protocol === 'https' || isSecureRequest(raw))
    carryOut(admit(gate, client), reply.raw, next, admitted => {
      route(gate, client, reply.raw, admitted, () => outcomeOf(request, reply.raw.headersSent))
      withClientWrites(admitted, raw, next)
    })
  })

  // The first hook after those in which the session is loaded.
  app.addHook('preParsing', (request, _reply, _payload, next) => {
    const { session } = request as SessionProperties
    visitOf(request.raw).id = session?.sessionId
    // The store loads without a request, and earlier hooks may have trusted the session. So the request cannot go on with an empty one.
    if (!hasRenamedCookie(request)) return next()
    next(Object.assign(new Error('The session began under another cookie'), { statusCode: 403 }))
  })
  guardRequests(app)
}

forWholeApplication(routeCookie, 'tribeline-route')

/** Whether the request carries its session under the stated name, although the session began under another one. */
function hasRenamedCookie(request: FastifyRequest): boolean {
  const { session, cookies } = request as SessionProperties
  const name = visitOf(request.raw).cookieName
  if (!session || name === undefined) return false
  const view = carriedBy(session)
  return view !== undefined && !opensUnder(view, name) && isCookieOf(session, cookies?.[name])
}

/** `isLate`: a write after the headers has just settled. The library unsets a session that it has destroyed only after that. */
function outcomeOf(request: FastifyRequest, isLate: boolean): LibraryVisit {
  const { id } = visitOf(request.raw)
  const { session, sessionStore } = request as SessionProperties
  const isSame = session?.sessionId === id
  const view = viewOf(session ?? undefined)
  const tokens = [(isSame && !isLate) || id === undefined ? undefined : sessionStore?.endOf?.(id), view?.writeToken]
  return {
    foundId: isSame && session && carriedBy(session) !== undefined ? id : undefined,
    written: tokens.filter(token => token !== undefined),
    writer: view,
    isDecisive: !isSame || view?.isNew === true,
  }
}
