import { createServer } from 'node:http'
import { createRequire } from 'node:module'
import fastifyCookie from '@fastify/cookie'
import type { ExecutionContext } from 'ava'
import express from 'express'
import session from 'express-session'
import fastify, { type FastifyPluginCallback } from 'fastify'
import Koa from 'koa'
import type { Lazy } from '../../lib/base/collections/lazy.js'
import * as onExpressApps from '../../lib/http/express.js'
import * as onFastifyApps from '../../lib/http/fastify.js'
import * as onKoaApps from '../../lib/http/koa.js'
import type { SessionHost } from '../../lib/http/requests/session-host.js'
import type { RouteCookieOptions } from '../../lib/http/stores/routed-request.js'
import type { StoreOptions } from '../../lib/http/stores/store-options.js'
import type { DeltaManager } from '../../lib/sessions/session/delta-manager.js'
import { portWithoutTimeouts } from '../helpers/http-client.js'
import { wantedCaching, withWantedCaching } from './wanted-caching.js'

/** Loaded so that its types do not claim `request.session` for the whole program. */
export const fastifySession: FastifyPluginCallback<Bag> = createRequire(import.meta.url)('@fastify/session')
/** From this release on, it saves with `compareAndSet`, and `regenerate` keeps the key in the store. */
export const fastifySession112: typeof fastifySession = createRequire(import.meta.url)('fastify-session11.2')
export const koaSession = createRequire(import.meta.url)('koa-session').default as (
  options: object,
  app: Koa,
) => Koa.Middleware

/** A session as the libraries' handlers see it. */
export type Bag = Record<string, unknown>

/** A session library with our store below it. */
export interface Library {
  readonly name: string
  readonly cookie: string
  /** Whether the store learns which request ends a session. Only then can `readOnly` refuse it. */
  readonly tellsWhoEnds: boolean
  serve(
    t: ExecutionContext,
    cluster: Lazy<{ sessions: DeltaManager }>,
    handler: (url: string, bag: Bag, isStale: boolean, current: () => Bag) => Promise<'end' | undefined>,
    more?: object,
    storing?: Omit<StoreOptions, 'cluster' | 'sessions'>,
    /** With `routeCookie` before the library. */
    routing?: Partial<RouteCookieOptions> & Pick<RouteCookieOptions, 'cluster'>,
  ): Promise<number>
}

const secret = 'thirty-two characters at the very least'

/** Each unmodified. */
export const libraries: readonly Library[] = [
  {
    name: 'express-session',
    cookie: 'connect.sid',
    tellsWhoEnds: false,
    async serve(t, cluster, handler, more, storing, routing) {
      const app = express().set('env', 'test')
      const store = new onExpressApps.TribelineStore({ ...storing, cluster: cluster as SessionHost })
      if (routing !== undefined) app.use(onExpressApps.routeCookie({ secret, ...routing }))
      app.use(session({ secret, store, resave: false, saveUninitialized: false, ...more }))
      app.use(async (req, res) => {
        const current = (): Bag => req.session as unknown as Bag
        const verdict = await handler(req.url, current(), onExpressApps.isStale(req), current)
        if (verdict === 'end') req.session.destroy(() => res.end('bye'))
        else res.send(JSON.stringify(req.session))
      })
      const server = createServer(withWantedCaching(app))
      await new Promise<void>(resolve => server.listen(0, '127.0.0.1', resolve))
      t.teardown(() => server.close())
      return portWithoutTimeouts(server)
    },
  },
  {
    name: '@fastify/session',
    cookie: 'sessionId',
    tellsWhoEnds: false,
    serve: (...args) => onFastify(fastifySession, false, ...args),
  },
  {
    name: '@fastify/session with the store’s plugin',
    cookie: 'sessionId',
    tellsWhoEnds: true,
    serve: (...args) => onFastify(fastifySession, true, ...args),
  },
  {
    name: '@fastify/session 11.2',
    cookie: 'sessionId',
    tellsWhoEnds: false,
    serve: (...args) => onFastify(fastifySession112, false, ...args),
  },
  {
    name: 'koa-session',
    cookie: 'koa.sess',
    tellsWhoEnds: true,
    async serve(t, cluster, handler, more, storing, routing) {
      const app = new Koa()
      app.keys = [secret]
      // What a store refuses is an error response here, and needs no telling.
      app.silent = true
      if (routing !== undefined) app.use(onKoaApps.routeCookie({ secret, ...routing }))
      app.use(
        koaSession(
          { store: new onKoaApps.KoaSessionStore({ ...storing, cluster: cluster as SessionHost }), ...more },
          app,
        ),
      )
      app.use(async ctx => {
        const holder = ctx as unknown as { session: Bag | null }
        const verdict = await handler(
          ctx.url,
          holder.session as Bag,
          onKoaApps.isStale(ctx),
          () => holder.session as Bag,
        )
        if (verdict === 'end') holder.session = null
        ctx.body = verdict === 'end' ? 'bye' : JSON.stringify(holder.session)
      })
      const server = createServer(withWantedCaching(app.callback()))
      await new Promise<void>(resolve => server.listen(0, '127.0.0.1', resolve))
      t.teardown(() => server.close())
      return portWithoutTimeouts(server)
    },
  },
]

async function onFastify(
  library: typeof fastifySession,
  hasPlugin: boolean,
  ...[t, cluster, handler, more, storing, routing]: Parameters<Library['serve']>
): Promise<number> {
  const app = fastify({ forceCloseConnections: true, pluginTimeout: 0 })
  const store = new onFastifyApps.FastifySessionStore({ ...storing, cluster: cluster as SessionHost })
  if (routing !== undefined) await app.register(onFastifyApps.routeCookie, { secret, ...routing })
  if (hasPlugin) await app.register(store.plugin)
  await app.register(fastifyCookie)
  await app.register(library, { secret, store, cookie: { secure: false }, ...more })
  app.addHook('onSend', async ({ headers }, reply) => void reply.headers(wantedCaching(headers)))
  app.addHook('onRequest', async ({ url }, reply) => (url === '/refused' ? reply.code(401).send() : undefined))
  app.get('/*', async request => {
    const { session } = request as unknown as { session: Bag & { destroy(): Promise<void> } }
    const verdict = await handler(
      request.url,
      session,
      onFastifyApps.isStale(request),
      () => (request as unknown as { session: Bag }).session,
    )
    if (verdict === 'end') await session.destroy()
    return verdict === 'end' ? 'bye' : JSON.stringify(session)
  })
  await app.listen({ port: 0, host: '127.0.0.1' })
  t.teardown(() => app.close())
  return portWithoutTimeouts(app.server)
}
