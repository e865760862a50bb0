import type { IncomingMessage, ServerResponse } from 'node:http'
import type { SessionHandler } from '../adapters/node.js'
import { carryOut, NodeRequest } from '../requests/node-request.js'
import { NONE, SessionGate } from '../requests/session-gate.js'
import { withClientWrites } from './client-writes.js'
import { type RouteCookieOptions, route } from './routed-request.js'
import { hasAttributes } from './stored-sessions.js'
import { viewOf } from './stored-view.js'

/** Properties that Express and express-session add to a request. */
interface ExpressSessionRequest extends IncomingMessage {
  originalUrl?: string
  session?: (object & { save?(callback: (error?: unknown) => void): unknown }) | null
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
 * - Before the session is loaded, a request waits for the client's last write at another member, up to `catchUpMs`. If
 *   the write does not arrive in that time, {@link isStale} returns true.
 * - The response names the request's own write in a signed cookie, and this member in the route cookie.
 * - If the headers go out before `res.end`, this middleware saves the session at that moment. Errors go to `onError`.
 *
 * The cookie does not name changes that a stream makes after its headers, writes of the first responses after a pause
 * of the process, and the end of a session that was set to null. If that matters, wait for the callback of `save` or
 * `destroy` before you send the response.
 *
 * @throws {InvalidOptionError} if an option is unknown or has a wrong value
 */
export function routeCookie(options: RouteCookieOptions): SessionHandler {
  const gate = new SessionGate<IncomingMessage>({ name: 'connect.sid', ...options }, 'store')
  return function handleRoute(req: ExpressSessionRequest, res, next) {
    const client = new NodeRequest(gate, req)
    carryOut(gate.admit(client), res, next, admitted => {
      const ending = watchEnd(req, res)
      route(gate, client, res, admitted, () => {
        if (!ending.hasBegun) saveNow(req, error => gate.report(error, req))
        return { written: writtenBy(req) }
      })
      gate.reportMove(gate.read(req.headers.cookie), req)
      withClientWrites(admitted.tokens, req, next)
    })
  }
}

const ENDING: unique symbol = Symbol('tribeline.ending')

interface WatchedResponse extends ServerResponse {
  [ENDING]?: Ending
}

/** Replaces `res.end`, to find out when express-session saves: in its own `end`, before the headers go out. */
class Ending {
  readonly #req: ExpressSessionRequest
  #end: ServerResponse['end']
  #isKnown = false
  /** True when express-session's `end` was called. From then on it saves the session itself. */
  hasBegun = false

  constructor(req: ExpressSessionRequest, end: ServerResponse['end']) {
    this.#req = req
    this.#end = end
  }

  get end(): ServerResponse['end'] {
    return this.#end
  }

  /** express-session replaces `res.end` after it puts its store on the request, maybe long after our `next`. */
  set end(end: ServerResponse['end']) {
    this.#end = end
    if (this.#isKnown || this.#req.sessionStore === undefined) return
    this.#isKnown = true
    const begin = (): void => {
      this.hasBegun = true
    }
    this.#end = function endWithSave(this: ServerResponse, ...args: unknown[]): ServerResponse {
      begin()
      return Reflect.apply(end, this, args) as ServerResponse
    } as ServerResponse['end']
  }
}

/** One descriptor for all responses, so that V8 gives all of them the same hidden class. */
const END: PropertyDescriptor & ThisType<Required<WatchedResponse>> = {
  configurable: true,
  enumerable: true,
  get() {
    return this[ENDING].end
  },
  set(end: ServerResponse['end']) {
    this[ENDING].end = end
  },
}

function watchEnd(req: ExpressSessionRequest, res: WatchedResponse): Ending {
  const { [ENDING]: known, end } = res
  if (known !== undefined) return known
  const ending = new Ending(req, end)
  res[ENDING] = ending
  Object.defineProperty(res, 'end', END)
  return ending
}

/** Saves the session, if it is in one of our stores and has something to save. */
function saveNow({ session, sessionStore }: ExpressSessionRequest, report: (error: unknown) => void): void {
  if (session === undefined || session === null || sessionStore?.endOf === undefined) return
  // express-session does not store a new session without attributes.
  if (viewOf(session) === undefined && !hasAttributes(session)) return
  try {
    session.save?.(error => {
      if (error !== undefined && error !== null) report(error)
    })
  } catch (error) {
    report(error)
  }
}

/** Tokens that name the writes of our store for this request so far. */
function writtenBy({ session, sessionID, sessionStore }: ExpressSessionRequest): readonly string[] {
  const isEnded = session === undefined || session === null
  const ended = isEnded && sessionID !== undefined ? sessionStore?.endOf?.(sessionID) : undefined
  const token = isEnded ? ended : viewOf(session)?.writeToken
  return token === undefined ? NONE : [token]
}
