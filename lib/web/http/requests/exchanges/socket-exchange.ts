import type { ServerResponse } from 'node:http'
import { SessionUnavailableError } from '../../../../base/errors.js'
import { unavailableError } from '../admit/admission.js'
import type { AfterStart } from '../admit/after-start.js'
import { callAfter } from '../after-wait.js'
import { addCookies } from '../respond/node-headers.js'
import type { NodeExchange } from './node-exchange.js'

/** Whether a middleware was called for a WebSocket, which has no real response. */
export function isForSocket(res: ServerResponse): boolean {
  return typeof res.getHeaderNames !== 'function'
}

/** Adapts an exchange to the request of a WebSocket. Its response is `{}`, or an object of Socket.IO that only collects headers. */
export function forSockets<Type extends typeof NodeExchange>(Exchange: Type): Type {
  return class extends (Exchange as typeof NodeExchange) {
    protected override get isOver(): boolean {
      return true
    }

    override get isGone(): boolean {
      return this.request.socket?.destroyed === true
    }

    override writeHead(args: unknown[]): ServerResponse {
      // Socket.IO would join several cookies into one invalid header. That of the session comes first.
      addCookies(this.response, args, this.commitAndTakeCookies('head').slice(0, 1))
      return this.outlet.writeHead(args)
    }

    override end(args: unknown[]): ServerResponse {
      this.commit('end')
      return this.outlet.end(args)
    }
  } as unknown as Type
}

/** There is no response for a 503, so `next` gets the error. */
export function admitSocket<Gate, Exchange extends NodeExchange>(
  start: AfterStart<Gate>,
  exchangeFor: (gate: Gate) => Exchange,
  next: (error?: unknown) => void,
  proceed: (exchange: Exchange) => void,
): void {
  if (start.now === undefined) {
    return callAfter(start.wait(), gate =>
      gate ? admitSocket(start, exchangeFor, next, proceed) : next(new SessionUnavailableError()),
    )
  }
  const exchange = exchangeFor(start.now)
  callAfter(Promise.resolve(exchange.admit()), admission => {
    if (admission.kind === 'proceed') proceed(exchange)
    else next(admission.kind === 'skip' ? undefined : unavailableError(admission))
  })
}
