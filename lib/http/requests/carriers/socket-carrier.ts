import type { ServerResponse } from 'node:http'
import { SessionUnavailableError } from '../../../base/errors.js'
import { unavailableError } from '../admit/admission.js'
import type { AfterStart } from '../admit/after-start.js'
import { callAfter } from '../after-wait.js'
import { addCookies } from '../respond/node-headers.js'
import { NodeCarrier } from './node-carrier.js'

/** The request of a WebSocket. Its response is `{}`, or an object of Socket.IO that only collects headers. */
class SocketCarrier extends NodeCarrier {
  override get isOver(): boolean {
    return true
  }

  override get isGone(): boolean {
    return this.request.socket?.destroyed === true
  }

  /** There is no response for a 503, so `next` gets the error. */
  override admit(next: (error?: Error) => void, proceed: () => void): void {
    callAfter(Promise.resolve(this.exchange.admit()), admission => {
      if (admission.kind === 'proceed') proceed()
      else next(admission.kind === 'skip' ? undefined : unavailableError(admission))
    })
  }

  override writeHead(args: unknown[]): ServerResponse {
    // Socket.IO would join several cookies into one invalid header. That of the session comes first.
    addCookies(this.response, args, this.exchange.takeCookies('head').slice(0, 1))
    return this.outlet.writeHead(args)
  }

  override end(args: unknown[]): ServerResponse {
    this.exchange.commit('end')
    return this.outlet.end(args)
  }
}

/** The carrier for a call of a Connect middleware. Applications also make such a call for a WebSocket. */
export function carrierFor(res: ServerResponse): typeof NodeCarrier {
  return typeof res.getHeaderNames === 'function' ? NodeCarrier : SocketCarrier
}

/** As {@link AfterStart.delay}, for such a call. */
export function delay(
  start: AfterStart<unknown>,
  res: ServerResponse,
  next: (error: Error) => void,
  run: () => void,
): void {
  if (carrierFor(res) === NodeCarrier) start.delay(res, run)
  else callAfter(start.wait(), gate => (gate ? run() : next(new SessionUnavailableError())))
}
