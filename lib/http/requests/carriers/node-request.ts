import type { IncomingMessage, ServerResponse } from 'node:http'
import { hasUnreadBody } from '../../../base/load/waiting-request.js'
import type { Admission, Admitted, GateRequest } from '../admit/admission.js'
import { callAfter } from '../after-wait.js'
import { isResponseOver, setHead } from '../respond/held-response.js'

/** A request of `node:http` as the gate needs it. `isSecure`: tells whether it came over TLS, if the framework knows better. */
export class NodeRequest implements GateRequest<IncomingMessage> {
  readonly request: IncomingMessage
  readonly method: string | undefined
  readonly url: string
  readonly #cookie: string | undefined
  readonly #isSecure: (req: IncomingMessage) => boolean

  constructor(req: IncomingMessage, url: string = urlOf(req), isSecure: typeof isSecureRequest = isSecureRequest) {
    this.request = req
    this.method = req.method
    this.url = url
    this.#cookie = req.headers.cookie
    this.#isSecure = isSecure
  }

  get isSecure(): boolean {
    return this.#isSecure(this.request)
  }

  get isGone(): boolean {
    return this.request.socket?.destroyed === true
  }

  header(name: 'accept' | 'cookie' | 'sec-fetch-site' | 'upgrade'): string | undefined {
    return name === 'cookie' ? this.#cookie : this.request.headers[name]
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

/** Whether a request came over TLS, to this server or to a proxy. */
export function isSecureRequest(req: IncomingMessage): boolean {
  if (isEncrypted(req)) return true
  // Applications behind other kinds of proxies override `req.secure` of Express.
  return isForwardedSecure(req.headers['x-forwarded-proto']) || (req as { secure?: boolean }).secure === true
}

/** Whether a request came over TLS to this server. */
export function isEncrypted(req: IncomingMessage): boolean {
  return (req.socket as { encrypted?: boolean }).encrypted === true
}

/** Whether `X-Forwarded-Proto` names TLS. The header needs no trust, because a forged one affects only the cookies of its sender. */
export function isForwardedSecure(header: string | string[] | undefined): boolean {
  return header !== undefined && /^\s*https\s*(,|$)/i.test(String(header))
}

/** Whether the server has handed the request to a listener of `upgrade`. An offer such as `Upgrade: h2c` alone does not count. */
export function isUpgrade(req: IncomingMessage & { readonly upgrade?: boolean }): boolean {
  return req.upgrade ?? req.headers.upgrade !== undefined
}
