import type { IncomingMessage } from 'node:http'
import type { Context, MiddlewareHandler } from 'hono'
import { FetchExchange, responseOf } from '../requests/fetch-exchange.js'
import type { RequestSession } from '../requests/request-session.js'
import { endUse } from '../requests/running-accesses.js'
import { SessionGate } from '../requests/session-gate.js'
import type { SessionOptions } from '../requests/session-options.js'
import { Http2Connections } from '../service/http2-connections.js'

/** Options of {@link honoSession}. `filter`, `readOnly`, `onMoved` and `onError` get Hono's context. */
export interface HonoSessionOptions extends SessionOptions<Context> {}

/** The type of the variable `session`, for `new Hono<HonoSession>()`. */
export interface HonoSession {
  Variables: { session: RequestSession }
}

type SessionContext = Context<HonoSession>

class HonoExchange extends FetchExchange<Context> {
  constructor(gate: SessionGate<Context>, c: SessionContext) {
    super(gate, c, c.req.raw)
    // Only `@hono/node-server` has a request of Node.
    Http2Connections.note((c.env as { incoming?: IncomingMessage } | undefined)?.incoming)
  }

  /** With the path that Hono routes by. */
  override get url(): string {
    const { path, url } = this.request.req
    const query = url.indexOf('?')
    return query === -1 ? path : path + url.slice(query)
  }

  protected override get isOver(): boolean {
    // Only `@hono/node-server` has it. On other hosts the request is over when its handlers have returned.
    const { outgoing } = (this.request.env ?? {}) as { outgoing?: { destroyed?: boolean; writableEnded?: boolean } }
    return outgoing?.destroyed === true || outgoing?.writableEnded === true
  }

  protected override facadeReplaced(facade: RequestSession | undefined): void {
    this.request.set('session', facade as RequestSession)
  }
}

/**
 * Hono middleware that puts the cluster's sessions on `c.get('session')` and `c.var.session`. Set the variable to null
 * to end the session; another value is an error that goes to `onError`.
 *
 * ```ts
 * const app = new Hono<HonoSession>()
 * app.use(honoSession({ cluster, secret }))
 * ```
 *
 * Hono's variables are plain values, so the session is loaded for every request, except those that `filter` excludes.
 *
 * Changes are written when the handlers have returned, also after an error. If the response is a stream, call
 * `session.save()` for changes made while it is sent; the stream does not keep the session alive. Everything else is as
 * with `clusterSession` of `tribeline/http`.
 *
 * Behind a proxy that ends TLS, set `trustProxy` or `cookie.secure`.
 *
 * @throws {InvalidOptionError} if an option is unknown or has a wrong value
 */
export function honoSession(options: HonoSessionOptions): MiddlewareHandler<HonoSession> {
  const gate = new SessionGate(options)
  return async function handleSession(c, next) {
    if (c.get('session') !== undefined) return next()
    const exchange = new HonoExchange(gate, c)
    const wait = exchange.admit()
    const admission = wait instanceof Promise ? await wait : wait
    if (admission.kind === 'skip') return next()
    if (admission.kind !== 'proceed') return c.body(null, admission.status, admission.headers)
    c.set('session', exchange.facade)
    try {
      await next()
    } finally {
      endUse(exchange)
    }
    const left = c.get('session') as RequestSession | null | undefined
    if (left == null) exchange.invalidate()
    else if (left !== exchange.facade) gate.report(new TypeError("c.set('session', …) takes nothing but null"), c)
    const cookies = await exchange.finish()
    const refusal = exchange.refusal(c.res.status)
    if (refusal !== undefined) {
      const response = responseOf(refusal, c.res)
      c.res = undefined
      c.res = response
    }
    for (const cookie of cookies) c.header('Set-Cookie', cookie, { append: true })
  }
}
