import type { IncomingMessage } from 'node:http'
import type { Context, Middleware } from 'koa'
import type { Admission, Admitted } from '../requests/admit/admission.js'
import { NodeCarrier } from '../requests/carriers/node-carrier.js'
import { assignSession, methodsOf } from '../requests/carriers/node-hooks.js'
import { isAbandoned, isSecureRequest } from '../requests/carriers/node-request.js'
import { type OwnResponse, UNAVAILABLE } from '../requests/respond/refusal.js'
import { gateOf } from '../requests/session-gate.js'
import type { ClusterSessionOptions } from '../requests/session-options.js'
import type { RequestSession } from '../requests/use/request-session.js'

const SESSION: PropertyDescriptor & ThisType<Context> = {
  configurable: true,
  enumerable: true,
  get() {
    return sessionOf(this)
  },
  set(value: unknown) {
    assignSession(methodsOf(this.req), value, 'ctx.session')
  },
}

/** `ctx.session` with its type. Undefined if the option `filter` or the cookie's path excludes the request. */
export function sessionOf(ctx: Pick<Context, 'req'>): RequestSession | undefined {
  return methodsOf(ctx.req)?.facade
}

/**
 * Koa middleware that puts the cluster's sessions on `ctx.session`. The session is loaded when first read; assign null
 * or undefined to end it.
 *
 * Changes are written when the response goes out, also an error response or one that the handler writes itself after
 * `ctx.respond = false`. If the response is a stream, start the session before the headers go out. Everything else is
 * as with `clusterSession` of `tribeline/http`.
 *
 * For the type of `ctx.session`, use {@link sessionOf}, or declare it once: `declare module 'koa' { interface
 * DefaultContext { session: RequestSession } }`.
 *
 * @throws {InvalidOptionError} if an option is unknown or has a wrong value
 *
 * @example
 * ```ts
 * import Koa from 'koa'
 * import { koaSession } from 'tribeline/koa'
 *
 * new Koa().use(koaSession({ cluster }))
 * ```
 */
export function koaSession(options: ClusterSessionOptions): Middleware {
  const start = gateOf<IncomingMessage>(options)
  return async function handleSession(ctx, next) {
    const { req, res } = ctx
    if (methodsOf(req) !== undefined) return next()
    const gate = start.now ?? (await start.wait())
    if (gate === undefined) return respondInKoa(ctx, UNAVAILABLE)
    // Koa's own `app.proxy` also decides whether a connection is secure.
    const carrier = new NodeCarrier(gate, res, req, ctx.originalUrl, () => ctx.secure || isSecureRequest(req))
    return await carryOutInKoa(carrier.exchange.admit(), ctx, next, () => {
      carrier.attach()
      Object.defineProperty(ctx, 'session', SESSION)
      return next()
    })
  }
}

/** As `carryOut`, but it responds through the context, so that earlier middleware sees the response. */
export async function carryOutInKoa(
  wait: Admission | Promise<Admission>,
  ctx: Context,
  skip: () => unknown,
  proceed: (admitted: Admitted) => unknown,
): Promise<unknown> {
  const admission = wait instanceof Promise ? await wait : wait
  if (admission.kind === 'skip') return skip()
  if (isAbandoned(admission, ctx.res)) ctx.respond = false
  else if (admission.kind === 'proceed') return proceed(admission)
  else respondInKoa(ctx, admission)
}

/** Sends our own response through the context. */
export function respondInKoa(ctx: Context, { status, headers }: OwnResponse): void {
  ctx.body = ''
  ctx.status = status
  ctx.set(headers)
}
