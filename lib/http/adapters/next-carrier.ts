import { AsyncLocalStorage } from 'node:async_hooks'
import { subscribe } from 'node:diagnostics_channel'
import type { ServerResponse } from 'node:http'
import { processWide } from '../../base/library-copies.js'
import { nameOf, type PrivateCookies, removeCookies } from '../cookies/shared-caches.js'
import { FetchCarrier } from '../requests/carriers/fetch-carrier.js'
import { addCookies, beforeHeaders, headersOf } from '../requests/respond/node-headers.js'
import type { KnownClient } from '../requests/respond/response-cookies.js'
import type { SessionGate } from '../requests/session-gate.js'
import { type CookieJar, setCookies } from './next-cookies.js'

/** The proxy and each call of `withSession` have an exchange of their own, perhaps from another copy of the library. */
const CLIENT: unique symbol = Symbol.for('tribeline.known-client')

/** From now on, code that runs for a request can find its response of Node. Next.js does not show it. */
export function watchResponses(): AsyncLocalStorage<ServerResponse> {
  return processWide('next.responses', () => {
    const responses = new AsyncLocalStorage<ServerResponse>()
    subscribe('http.server.request.start', message =>
      responses.enterWith((message as { response: ServerResponse }).response),
    )
    return responses
  })
}

/** A request in Next.js, which sets its cache headers and runs the page after `proxy.js` has returned. */
export class NextCarrier extends FetchCarrier {
  constructor(gate: SessionGate<Request>, request: Request, cookie: string) {
    super(gate, request, request, cookie)
    const res: (ServerResponse & { [CLIENT]?: KnownClient }) | undefined = watchResponses().getStore()
    // Work that several requests share runs in the context of the first one.
    const isOwn =
      res !== undefined && !res.headersSent && (res.req.headers.cookie ?? null) === request.headers.get('cookie')
    if (!isOwn) return
    this.nodeResponse = res
    res[CLIENT] ??= this.exchange.cookies.client
    this.exchange.cookies.client = res[CLIENT]
  }

  /** Whether a further call may join. Afterwards it finds the session by the cookies of this one. */
  get isOpen(): boolean {
    return !this.areHeadersSent
  }

  /** A cookie in the jar makes Next.js render the page again, which may call the action again. So an action that only reads avoids it. */
  sendFromAction(jar: CookieJar, cookies: readonly string[]): void {
    const res = this.nodeResponse
    if (this.exchange.writes.hasWritten) setCookies(jar, cookies)
    else if (res !== undefined) beforeHeaders(res, args => addCookies(res, args, withoutSet(cookies, res)))
  }

  protected override keepPrivate(headers: Headers, own: PrivateCookies): void {
    if (!headers.has('x-middleware-next') && !headers.has('x-middleware-rewrite'))
      return super.keepPrivate(headers, own)
    // The page is still to come. Its response is checked when it leaves.
    if (this.nodeResponse !== undefined) return
    if (own.isRenewal) removeCookies(headers, own)
    else headers.set('Cache-Control', 'private, no-store')
  }
}

/** Leaves out the cookies that the response has already, because a later call may have set them. */
function withoutSet(cookies: readonly string[], res: ServerResponse): string[] {
  const names = headersOf(res).getSetCookie().map(nameOf)
  return cookies.filter(cookie => !names.includes(nameOf(cookie)))
}
