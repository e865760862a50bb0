import type { IncomingMessage, ServerResponse } from 'node:http'
import { pendingResponseOf } from '../../../base/load/waiting-request.js'
import type { SessionMethods } from '../use/session-methods.js'

/** The session of a request of `node:http`. */
export type NodeMethods = SessionMethods<IncomingMessage>

/** A property of each request, because a sub-application of Express replaces its prototype. All copies of the library use it. */
export const METHODS: unique symbol = Symbol.for('tribeline.exchange')

type HookedRequest = IncomingMessage & { [METHODS]?: NodeMethods }

const SESSION: PropertyDescriptor & ThisType<HookedRequest> = {
  configurable: true,
  enumerable: true,
  get() {
    return this[METHODS]?.facade
  },
  set(value: unknown) {
    assignSession(this[METHODS], value, 'req.session')
  },
}

/** What was attached to a request. */
export function methodsOf(req: IncomingMessage | undefined): NodeMethods | undefined {
  return (req as HookedRequest | undefined)?.[METHODS]
}

/** Carries out an assignment to the property that holds the session: null and undefined end the session. */
export function assignSession(methods: { invalidate(): void } | undefined, value: unknown, name: string): void {
  if (value !== null && value !== undefined) throw new TypeError(`${name} can only be set to null`)
  methods?.invalidate()
}

/** Puts the session on the request as `req.session`. */
export function exposeSession(req: IncomingMessage): void {
  Object.defineProperty(req, 'session', SESSION)
}

/** The response of a request. Express puts it on the request. With other frameworks only the socket knows it. */
export function nodeResponseOf(req: IncomingMessage | undefined): ServerResponse | undefined {
  return (req as { res?: ServerResponse } | undefined)?.res ?? pendingResponseOf(req)
}
