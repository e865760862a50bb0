import type { IncomingMessage } from 'node:http'
import type { Session } from '../../sessions/session/session.js'
import type { SessionHandler } from '../adapters/node.js'
import { type AfterStart, gateAfterStart } from '../requests/admit/after-start.js'
import type { NodeCarrier } from '../requests/carriers/node-carrier.js'
import { methodsOf } from '../requests/carriers/node-hooks.js'
import { isEncrypted } from '../requests/carriers/node-request.js'
import { carrierFor, delay } from '../requests/carriers/socket-carrier.js'
import { upgradesThrough } from '../requests/use/upgrade-session.js'
import { ExpressGate } from './gate.js'
import { ExpressMethods } from './methods.js'
import { checkExpressOptions, type ExpressSessionOptions } from './options.js'

const ID = accessorFor('sessionID')
const STORE = accessorFor('sessionStore')

/** Makes the middleware. */
export function expressSession(options: ExpressSessionOptions): SessionHandler {
  const start = gateOf(options)
  const isSecure = options.proxy === false ? isEncrypted : undefined
  return function session(req: IncomingMessage & { session?: unknown }, res, next) {
    if (methodsOf(req) !== undefined || req.session) return next()
    const gate = start.now
    if (gate === undefined) return delay(start, res, next, () => session(req, res, next))
    const carrier = new (carrierFor(res))(gate, res, req, undefined, isSecure)
    const methods = new ExpressMethods(carrier.exchange)
    carrier.admit(next, () => begin(carrier, methods, next))
  }
}

/** As `upgradeSession` of `tribeline/http`, with the options of this middleware. */
export function upgradeSession(options: ExpressSessionOptions): (req: IncomingMessage) => Promise<Session | undefined> {
  return upgradesThrough(gateOf(options))
}

function gateOf(options: ExpressSessionOptions): AfterStart<ExpressGate> {
  return gateAfterStart(options, checkExpressOptions, all => new ExpressGate(all))
}

function begin(carrier: NodeCarrier, methods: ExpressMethods, next: (error?: unknown) => void): void {
  const req = carrier.request
  // While this request waited, the application may have passed it to the middleware again.
  if (methodsOf(req) !== undefined) return next()
  try {
    methods.open()
  } catch (error) {
    return next(error)
  }
  carrier.attach(methods)
  Object.defineProperty(req, 'sessionID', ID)
  Object.defineProperty(req, 'sessionStore', STORE)
  next()
}

function accessorFor(name: 'sessionID' | 'sessionStore'): PropertyDescriptor {
  return {
    configurable: true,
    get(this: IncomingMessage) {
      return (methodsOf(this) as ExpressMethods)[name]
    },
    set(this: IncomingMessage, value: unknown) {
      Object.defineProperty(this, name, { value, writable: true, enumerable: true, configurable: true })
    },
  }
}
