import type { IncomingMessage } from 'node:http'
import type { SessionHandler } from '../adapters/node.js'
import { carryOut, NodeRequest } from '../requests/carriers/node-request.js'
import { NONE } from '../requests/session-gate.js'
import { admit, type RouteCookieOptions, route, routeGateOf } from './routed-request.js'
import { visitOf, withClientWrites } from './store-visit.js'
import { viewOf } from './stored-view.js'

/** Properties that Express and express-session add to a request. */
interface ExpressSessionRequest extends IncomingMessage {
  originalUrl?: string
  session?: object | null
  sessionID?: string
  sessionStore?: { endOf?: (sid: string) => string | undefined }
}

/**
 * Middleware for applications that keep express-session with a `TribelineStore`. With it, clients may use any member
 * and still read their own writes. Put it before `session(...)`, and give it the same `secret`:
 *
 * ```ts
 * app.use(routeCookie({ cluster, secret }))
 * app.use(session({ secret, store: new TribelineStore({ cluster }), resave: false, saveUninitialized: false }))
 * ```
 *
 * - Before the session is loaded, a request waits for the client's last write at another member; see `catchUpMs`. If
 *   it goes on without that write, {@link isStale} returns true.
 * - The response names the request's own write in a signed cookie. If the client has a session, the route cookie names this member.
 * - A session opens only under the cookie name that it began with. If you rename the cookie, pass that `name` here too.
 * - If the headers go out before `res.end`, the store saves the session at that moment. Its errors go to `onError`.
 *
 * If the cookie cannot name a write, the response waits up to a second until the other members have it. That is so for clients
 * other than browsers, and for changes that a stream makes after its headers.
 *
 * @throws {InvalidOptionError} if an option is unknown or has a wrong value
 */
export function routeCookie(options: RouteCookieOptions): SessionHandler {
  const start = routeGateOf('connect.sid', options)
  return function handleRoute(req: ExpressSessionRequest, res, next) {
    const gate = start.now
    if (gate === undefined) return start.delay(res, () => handleRoute(req, res, next))
    const client = new NodeRequest(req)
    carryOut(admit(gate, client), res, next, admitted => {
      const report = (error: unknown): void => gate.report(error, req)
      visitOf(req).report = report
      route(gate, client, res, admitted, () => ({
        written: writtenBy(req),
        writer: viewOf(req.session ?? undefined),
        isDecisive: !req.session || viewOf(req.session)?.isNew === true,
      }))
      gate.reportMove(gate.read(req.headers.cookie), req)
      withClientWrites(admitted, req, next)
    })
  }
}

/** Tokens that name the writes of our store for this request so far. */
function writtenBy({ session, sessionID, sessionStore }: ExpressSessionRequest): readonly string[] {
  const isEnded = session === undefined || session === null
  const ended = isEnded && sessionID !== undefined ? sessionStore?.endOf?.(sessionID) : undefined
  const token = isEnded ? ended : viewOf(session)?.writeToken
  return token === undefined ? NONE : [token]
}
