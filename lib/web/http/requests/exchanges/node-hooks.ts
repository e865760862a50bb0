import type { IncomingMessage, ServerResponse } from 'node:http'
import { pendingResponseOf } from '../../../../base/load/waiting-request.js'
import { ResponseOutlet } from '../respond/response-outlet.js'
import type { NodeExchange } from './node-exchange.js'

// The hooks are properties of each request and response, because a sub-application of Express replaces their prototypes.
const EXCHANGE: unique symbol = Symbol.for('tribeline.exchange')

interface HookedRequest extends IncomingMessage {
  [EXCHANGE]?: NodeExchange
}

const SESSION: PropertyDescriptor & ThisType<HookedRequest> = {
  configurable: true,
  enumerable: true,
  get() {
    return this[EXCHANGE]?.facade
  },
  set(value: unknown) {
    assignSession(this[EXCHANGE], value, 'req.session')
  },
}

/** The exchange that was attached to a request. */
export function exchangeOf(req: IncomingMessage | undefined): NodeExchange | undefined {
  return (req as HookedRequest | undefined)?.[EXCHANGE]
}

/** Carries out an assignment to the property that holds the session: null and undefined end the session. */
export function assignSession(exchange: { invalidate(): void } | undefined, value: unknown, name: string): void {
  if (value !== null && value !== undefined) throw new TypeError(`${name} can only be set to null`)
  exchange?.invalidate()
}

/** Puts the session on the request as `req.session`. */
export function exposeSession(req: IncomingMessage): void {
  Object.defineProperty(req, 'session', SESSION)
}

/** Has the exchange called when the response's headers are sent and when it ends. */
export function attach(exchange: NodeExchange, req: IncomingMessage, res: ServerResponse): void {
  ;(req as HookedRequest)[EXCHANGE] = exchange
  exchange.outlet = new ResponseOutlet(res, exchange)
}

/** The response of a request. Express puts it on the request. With other frameworks only the socket knows it. */
export function nodeResponseOf(req: IncomingMessage | undefined): ServerResponse | undefined {
  return (req as { res?: ServerResponse } | undefined)?.res ?? pendingResponseOf(req)
}
