import type { IncomingMessage, ServerResponse } from 'node:http'
import { SessionUnavailableError } from '../../../base/errors.js'
import type { Session } from '../../../sessions/session/session.js'
import type { SessionHandler } from '../adapters/node.js'
import { callAfter } from '../requests/after-wait.js'
import { toDictionaryMode } from '../requests/dictionary-mode.js'
import { attach, exchangeOf, requestAccessor } from '../requests/node-hooks.js'
import { carryOut } from '../requests/node-request.js'
import { endUse } from '../requests/running-accesses.js'
import { upgradesThrough } from '../requests/upgrade-session.js'
import { ExpressExchange, SocketExchange } from './exchange.js'
import { ExpressGate } from './gate.js'
import type { ExpressSessionOptions } from './options.js'

type Next = (error?: unknown) => void

const exposeId = exposing('sessionID')
const exposeStore = exposing('sessionStore')

/** Makes the middleware. */
export function expressSession(options: ExpressSessionOptions): SessionHandler {
  const gate = new ExpressGate(options)
  return function session(req: IncomingMessage & { session?: unknown }, res, next) {
    toDictionaryMode(req, res)
    if (exchangeOf(req) !== undefined || req.session) return next()
    if (typeof res.getHeaderNames !== 'function') return admitSocket(new SocketExchange(gate, req, res), res, next)
    const exchange = new ExpressExchange(gate, req, res)
    carryOut(exchange.admit(), res, next, () => begin(exchange, res, next))
  }
}

/** As `upgradeSession` of `tribeline/http`, with the options of this middleware. */
export function upgradeSession(options: ExpressSessionOptions): (req: IncomingMessage) => Promise<Session | undefined> {
  return upgradesThrough(new ExpressGate(options))
}

/** There is no response for a 503, so `next` gets the error. */
function admitSocket(exchange: SocketExchange, res: ServerResponse, next: Next): void {
  callAfter(Promise.resolve(exchange.admit()), ({ kind }) => {
    if (kind === 'proceed') begin(exchange, res, next)
    else next(kind === 'skip' ? undefined : new SessionUnavailableError())
  })
}

function begin(exchange: ExpressExchange, res: ServerResponse, next: Next): void {
  const req = exchange.request
  // express-ws makes a real response for an upgrade, and never ends it.
  if (res.socket === null && req.headers.upgrade !== undefined) endUse(exchange)
  // While this request waited, the application may have passed it to the middleware again.
  if (exchangeOf(req) !== undefined) return next()
  try {
    exchange.open()
  } catch (error) {
    return next(error)
  }
  attach(exchange, req, res)
  exposeId(req)
  exposeStore(req)
  next()
}

function exposing(name: 'sessionID' | 'sessionStore'): (req: IncomingMessage) => void {
  return requestAccessor(name, {
    configurable: true,
    get(this: IncomingMessage) {
      const exchange = exchangeOf(this)
      return exchange instanceof ExpressExchange ? exchange[name] : undefined
    },
    // Another application of this process may use express-session itself.
    set(this: IncomingMessage, value: unknown) {
      Object.defineProperty(this, name, { value, writable: true, enumerable: true, configurable: true })
    },
  })
}
