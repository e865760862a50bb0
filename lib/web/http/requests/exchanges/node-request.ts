import type { IncomingMessage, ServerResponse } from 'node:http'
import { hasUnreadBody } from '../../../../base/load/waiting-request.js'
import type { Admission, Admitted, GateRequest } from '../admit/admission.js'
import { callAfter } from '../after-wait.js'
import { isResponseOver, setHead } from '../respond/held-response.js'
import type { SessionGate } from '../session-gate.js'

/** A request of `node:http` as the gate needs it. `isSecure`: whether the framework says that it came over TLS. */
export class NodeRequest implements GateRequest<IncomingMessage> {
  readonly request: IncomingMessage
  readonly method: string | undefined
  readonly url: string
  readonly #gate: SessionGate<IncomingMessage>
  readonly #isSecure: (() => boolean) | undefined

  constructor(
    gate: SessionGate<IncomingMessage>,
    req: IncomingMessage,
    url: string = urlOf(req),
    isSecure?: () => boolean,
  ) {
    this.request = req
    this.method = req.method
    this.url = url
    this.#gate = gate
    this.#isSecure = isSecure
  }

  get isSecure(): boolean {
    return this.#isSecure?.() === true || isSecureRequest(this.request, this.#gate)
  }

  header(name: 'accept' | 'cookie' | 'sec-fetch-site' | 'upgrade'): string | undefined {
    return this.request.headers[name]
  }
}

/** Acts on an admission: calls `skip` or `proceed`, or responds. It does nothing if the request is abandoned while it waits. */
export function carryOut(
  admission: Admission | Promise<Admission>,
  res: ServerResponse,
  skip: () => void,
  proceed: (admitted: Admitted) => void,
): void {
  if (admission instanceof Promise) {
    callAfter(admission, decided => {
      if (!isAbandoned(decided, res)) carryOut(decided, res, skip, proceed)
    })
  } else if (admission.kind === 'proceed') proceed(admission)
  else if (admission.kind === 'skip') skip()
  else {
    setHead(res, admission)
    res.end()
  }
}

/** Whether a request that has waited is dropped, because its client has hung up or already has a response. */
export function isAbandoned(admission: Admission, res: ServerResponse): boolean {
  if (!isResponseOver(res)) return false
  return admission.kind !== 'proceed' || !admission.outlivesClient || res.writableEnded || hasUnreadBody(res.req)
}

/** The request's URL as the client sent it. Express and Connect shorten `url` for middleware that is mounted on a path. */
export function urlOf(req: IncomingMessage & { readonly originalUrl?: string }): string {
  return req.originalUrl ?? req.url ?? '/'
}

/** Whether a request came over TLS, as far as proxies are trusted. */
export function isSecureRequest(req: IncomingMessage, gate: SessionGate<IncomingMessage>): boolean {
  if ((req.socket as { encrypted?: boolean }).encrypted === true) return true
  // Express has a setting of its own for proxies, and `req.secure` follows it.
  return gate.isForwardedSecure(req.headers['x-forwarded-proto']) || (req as { secure?: boolean }).secure === true
}
