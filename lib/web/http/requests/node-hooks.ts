import { IncomingMessage, ServerResponse } from 'node:http'
import type { NodeExchange } from './node-exchange.js'

// The exchange is called when the application calls `res.writeHead` and `res.end`. Express gives requests and responses
// a prototype of its own, for which V8 needs microseconds for every property that is added to an object. So there the
// hooks are on that prototype. Elsewhere they are properties of each response.
const EXCHANGE: unique symbol = Symbol.for('tribeline.exchange')
const OWN_HOOKS: unique symbol = Symbol('tribeline.hooks')
/** All copies of the library see an exchange, and may hook the same prototype. Only one of these hooks may call it. */
const THIS_COPY = Symbol('tribeline.copy')

interface HookedRequest extends IncomingMessage {
  [EXCHANGE]?: NodeExchange
}

interface HookedResponse extends ServerResponse {
  [OWN_HOOKS]: {
    readonly exchange: NodeExchange
    readonly writeHead: ServerResponse['writeHead']
    readonly end: ServerResponse['end']
  }
}

/** For each prototype: whether objects that have it get the hooks from it. */
const responsePrototypes = new WeakMap<object, boolean>()

const SESSION: PropertyDescriptor & ThisType<HookedRequest> = {
  configurable: true,
  enumerable: true,
  get() {
    const exchange = this[EXCHANGE]
    return exchange?.showsFacade === true ? exchange.facade : undefined
  },
  set(value: unknown) {
    const exchange = this[EXCHANGE]
    if (exchange?.showsFacade !== true) {
      // Another request of the same framework, whose sessions do not come from this middleware.
      Object.defineProperty(this, 'session', { value, writable: true, enumerable: true, configurable: true })
      return
    }
    assignSession(exchange, value, 'req.session')
  },
}

/** The exchange that was attached to a request. */
export function exchangeOf(req: IncomingMessage | undefined): NodeExchange | undefined {
  return (req as HookedRequest | undefined)?.[EXCHANGE]
}

/** Carries out an assignment to the property that holds the session: null and undefined end the session. */
export function assignSession(exchange: NodeExchange | undefined, value: unknown, name: string): void {
  if (value !== null && value !== undefined) throw new TypeError(`${name} can only be set to null`)
  exchange?.invalidate()
}

/** Puts the session on the request as `req.session`. */
export const exposeSession: (req: IncomingMessage) => void = requestAccessor('session', SESSION)

/** Returns a function that gives a request this accessor, through its prototype if possible. */
export function requestAccessor(name: string, accessor: PropertyDescriptor): (req: IncomingMessage) => void {
  const prototypes = new WeakMap<object, boolean>()
  const install = (prototype: object): boolean =>
    !(name in prototype) && Reflect.defineProperty(prototype, name, accessor)
  return req => {
    const shared = inherits(prototypes, req, IncomingMessage.prototype, install)
    if (!shared || Object.hasOwn(req, name)) Object.defineProperty(req, name, accessor)
  }
}

/** Has the exchange called when the response's headers are sent and when it ends. */
export function attach(exchange: NodeExchange, req: IncomingMessage, res: ServerResponse): void {
  ;(req as HookedRequest)[EXCHANGE] = exchange
  const shared = res.req === req && inherits(responsePrototypes, res, ServerResponse.prototype, hookPrototype)
  // If other middleware has hooked this response, our hooks must run before its hooks.
  if (shared && !Object.hasOwn(res, 'end') && !Object.hasOwn(res, 'writeHead')) {
    exchange.hookedBy = THIS_COPY
    return
  }
  ;(res as HookedResponse)[OWN_HOOKS] = { exchange, writeHead: res.writeHead, end: res.end }
  res.writeHead = writeHeadOfOwn as ServerResponse['writeHead']
  res.end = endOfOwn as ServerResponse['end']
}

function writeHeadOfOwn(this: HookedResponse, ...args: unknown[]): ServerResponse {
  const { exchange, writeHead } = this[OWN_HOOKS]
  return exchange.writeHead(writeHead, args)
}

function endOfOwn(this: HookedResponse, ...args: unknown[]): ServerResponse {
  const { exchange, end } = this[OWN_HOOKS]
  return exchange.end(end, args)
}

/** Whether `object` gets the hooks from a prototype below `base`. Installs them there at the first call. */
function inherits(
  known: WeakMap<object, boolean>,
  object: object,
  base: object,
  install: (prototype: object) => boolean,
): boolean {
  const prototype = Object.getPrototypeOf(object) as object
  let found = known.get(prototype)
  if (found === undefined) {
    const top = highestBelow(base, prototype)
    found = top !== undefined && (known.get(top) ?? install(top))
    if (top !== undefined) known.set(top, found)
    known.set(prototype, found)
  }
  return found
}

/** The last prototype before `base`. All applications of a framework share it. */
function highestBelow(base: object, prototype: object): object | undefined {
  let highest: object | undefined
  for (let at: object | null = prototype; at !== base; at = Object.getPrototypeOf(at) as object | null) {
    if (at === null) return undefined
    highest = at
  }
  return highest
}

function hookPrototype(prototype: object): boolean {
  if (!Object.isExtensible(prototype)) return false
  const response = prototype as ServerResponse
  const { writeHead, end } = response
  const exchangeFor = (res: ServerResponse): NodeExchange | undefined => {
    const exchange = exchangeOf(res.req)
    return exchange?.hookedBy === THIS_COPY ? exchange : undefined
  }
  response.writeHead = function writeHeadWithSession(this: ServerResponse, ...args: unknown[]): ServerResponse {
    const exchange = exchangeFor(this)
    if (exchange !== undefined) return exchange.writeHead(writeHead, args)
    return Reflect.apply(writeHead, this, args) as ServerResponse
  } as ServerResponse['writeHead']
  response.end = function endWithSession(this: ServerResponse, ...args: unknown[]): ServerResponse {
    const exchange = exchangeFor(this)
    if (exchange !== undefined) return exchange.end(end, args)
    return Reflect.apply(end, this, args) as ServerResponse
  } as ServerResponse['end']
  return true
}
