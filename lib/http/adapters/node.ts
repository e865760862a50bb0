import type { IncomingMessage, ServerResponse } from 'node:http'
import { InvalidStateError } from '../../base/errors.js'
import type { NodeCarrier } from '../requests/carriers/node-carrier.js'
import { exposeSession, methodsOf } from '../requests/carriers/node-hooks.js'
import { carrierFor, delay } from '../requests/carriers/socket-carrier.js'
import { gateOf } from '../requests/session-gate.js'
import type { ClusterSessionOptions } from '../requests/session-options.js'
import type { RequestSession } from '../requests/use/request-session.js'

/** A request that passed through {@link clusterSession}. */
export interface SessionRequest extends IncomingMessage {
  /** Loaded when first read. Assign null or undefined to end the session. */
  session: RequestSession
}

/** Properties that Connect, Express and express-session add to a request. */
interface ConnectRequest extends IncomingMessage {
  readonly originalUrl?: string
  readonly sessionStore?: unknown
}

/** Middleware for Connect, Express and plain `node:http`. */
export type SessionHandler = (req: IncomingMessage, res: ServerResponse, next: (error?: unknown) => void) => void

/**
 * `req.session` with its type. Like the type of `req.session`, it ignores that a request has no session after `destroy`, or if
 * `filter` excludes it.
 */
export function sessionOf(req: IncomingMessage & { session: object }): RequestSession
/** `req.session` with its type. Undefined if the request has no session: without the middleware, or by `filter`. */
export function sessionOf(req: IncomingMessage): RequestSession | undefined
export function sessionOf(req: IncomingMessage): RequestSession | undefined {
  return methodsOf(req)?.facade
}

/**
 * Sessions of the cluster on `req.session`, for `node:http`, Connect and Express.
 *
 * - All changes of a request are written together, just before the response's headers go out; later changes when the
 *   response ends. The response ends when other members have acknowledged the write (`ack`, `ackTimeoutMs`).
 * - Any member may respond: one that lacks the client's last write waits for it first. See {@link
 *   SessionOptions.seenCookie}.
 * - A session does not expire while a request that uses it is waiting for its headers. An open stream does not extend it.
 * - Passport and similar libraries find the methods that they expect: {@link RequestSessionMethods}, {@link
 *   ExpressMembers}.
 * - After a pause of the process (see {@link DeltaManager.whenFresh}) requests wait until this member has caught up.
 *   If a request was running meanwhile, and another member has changed the same attributes, nothing of it is stored.
 * - If a change is not stored, the client gets status 503 if it can try again, and otherwise 500. If the headers have
 *   already gone out, the connection breaks.
 *
 * @throws {InvalidOptionError} if an option is unknown or has a wrong value
 *
 * @example
 * ```ts
 * import express from 'express'
 * import { clusterSession, sessionOf } from 'tribeline/http'
 *
 * const app = express()
 * app.use(clusterSession({ cluster }))
 * app.post('/cart/:item', (req, res) => {
 *   sessionOf(req)?.set('item', req.params.item) // in JavaScript: req.session.item = req.params.item
 *   res.redirect('/cart')
 * })
 * ```
 */
export function clusterSession(options: ClusterSessionOptions): SessionHandler {
  const start = gateOf<IncomingMessage>(options)
  return function handleSession(req, res, next) {
    if (methodsOf(req) !== undefined) return next()
    const gate = start.now
    if (gate === undefined) return delay(start, res, next, () => handleSession(req, res, next))
    const carrier = new (carrierFor(res))(gate, res, req)
    carrier.admit(next, () => begin(carrier, next))
  }
}

function begin(carrier: NodeCarrier, next: (error?: unknown) => void): void {
  const req: ConnectRequest = carrier.request
  // express-session would look for its own cookie object in our session, and throw an uncaught exception.
  if (req.sessionStore !== undefined) {
    return next(new InvalidStateError('a request without a session', 'one to which express-session gave its own'))
  }
  // While this request waited, the application may have passed it to the middleware again.
  if (methodsOf(req) !== undefined) return
  carrier.attach()
  exposeSession(req)
  next()
}
