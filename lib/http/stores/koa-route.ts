import type { Context, Middleware } from 'koa'
import { carryOutInKoa, respondInKoa } from '../adapters/koa.js'
import { isSecureRequest, NodeRequest } from '../requests/carriers/node-request.js'
import { UNAVAILABLE } from '../requests/respond/refusal.js'
import { admit, isStale as isStaleRequest, type RouteCookieOptions, route, routeGateOf } from './routed-request.js'
import { visitOf, withClientWrites } from './store-visit.js'

/** True if this member still lacks a write that the client made at another one; see {@link routeCookie}. */
export function isStale(ctx: Pick<Context, 'req'>): boolean {
  return isStaleRequest(ctx.req)
}

/**
 * Koa middleware for applications that keep koa-session with a `KoaSessionStore`. It does the same as `routeCookie` of
 * `tribeline/express`. Put it before koa-session:
 *
 * ```ts
 * app.use(routeCookie({ cluster, secret }))
 * app.use(session({ store: new KoaSessionStore({ cluster }) }, app))
 * ```
 *
 * If the handler writes the response itself (`ctx.respond = false`, `ctx.res.write`), the cookie names only writes by
 * an earlier `ctx.session.save()`.
 *
 * @throws {InvalidOptionError} if an option is unknown or has a wrong value
 */
export function routeCookie(options: RouteCookieOptions): Middleware {
  const start = routeGateOf('koa.sess', options)
  return async function handleRoute(ctx, next) {
    const gate = start.now ?? (await start.wait())
    if (gate === undefined) return respondInKoa(ctx, UNAVAILABLE)
    const client = new NodeRequest(ctx.req, ctx.originalUrl, () => ctx.secure || isSecureRequest(ctx.req))
    return await carryOutInKoa(admit(gate, client), ctx, next, admitted => {
      route(gate, client, ctx.res, admitted, () => {
        const { id, views, written, isRegenerated } = visitOf(ctx.req)
        return {
          foundId: id,
          written: [...(written?.values() ?? [])],
          writer: [...(views?.values() ?? [])].at(-1),
          isDecisive: isRegenerated === true || id === undefined || written?.has(id) !== true,
        }
      })
      return withClientWrites(admitted, ctx.req, next)
    })
  }
}
