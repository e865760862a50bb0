import { createServer, type Server, type ServerResponse } from 'node:http'
import { createRequire } from 'node:module'
import type Koa from 'koa'
import { type ClusterSessionOptions, clusterSession } from 'tribeline/http'
import type { SessionRequest } from '../../lib/http/adapters/node.js'
import type { RouteCookieOptions } from '../../lib/http/stores/routed-request.js'

/** A session with a counter in it. */
interface Counted {
  n?: number
}

/** What a request does with its session; the body of the answer. */
export type Count = (session: Counted, isStale: boolean, writes: boolean) => string

/** Other people's session libraries, with `routeCookie` before them and a store of ours below. */
export const LIBRARIES = ['express-session', '@fastify/session', 'koa-session'] as const
/** One of them. */
export type LibraryName = (typeof LIBRARIES)[number]

// Each function loads its own packages, because all of them together take longer than most runs.
// With `require`, their types do not claim `request.session` for the whole program.
const need = createRequire(import.meta.url)

/** A server whose sessions hold counters. `undefined` as library: `clusterSession`. */
export async function counterServer(
  library: LibraryName | undefined,
  options: ClusterSessionOptions & { readonly secret: string },
  count: Count,
): Promise<Server> {
  if (library === undefined) return withOurs(options, count)
  const { cluster, secret, catchUpMs, stats, seenCookie, routeCookie } = options
  const routing = {
    ...{ cluster, secret, name: 'counter.sid' },
    ...Object.fromEntries(
      Object.entries({ catchUpMs, stats, seenCookie, routeCookie }).filter(([, one]) => one !== undefined),
    ),
  } as RouteCookieOptions
  switch (library) {
    case 'express-session':
      return withExpress(routing, secret, count)
    case '@fastify/session':
      return withFastify(routing, secret, count)
    case 'koa-session':
      return withKoa(routing, count)
  }
}

function withOurs(options: ClusterSessionOptions, count: Count): Server {
  const handle = clusterSession(options)
  return createServer((req, res) =>
    handle(req, res, () => {
      const { session } = req as SessionRequest
      answer(res, count(session as Counted, session.stale, req.method === 'POST'))
    }),
  )
}

function answer(res: ServerResponse, body: string): void {
  res.setHeader('Content-Type', 'application/json')
  res.end(body)
}

async function withExpress(routing: RouteCookieOptions, secret: string, count: Count): Promise<Server> {
  const { default: express } = await import('express')
  const { default: session } = await import('express-session')
  const onExpress = await import('tribeline/express')
  const app = express()
  const store = new onExpress.TribelineStore({ cluster: routing.cluster })
  app.use(onExpress.routeCookie(routing))
  app.use(session({ secret, store, name: 'counter.sid', resave: false, saveUninitialized: false }))
  app.use((req, res) => {
    answer(res, count(req.session as Counted, onExpress.isStale(req), req.method === 'POST'))
  })
  return createServer(app)
}

async function withFastify(routing: RouteCookieOptions, secret: string, count: Count): Promise<Server> {
  const { fastify } = await import('fastify')
  const onFastify = await import('tribeline/fastify')
  const app = fastify()
  const store = new onFastify.FastifySessionStore({ cluster: routing.cluster })
  await app.register(onFastify.routeCookie, routing)
  await app.register(need('@fastify/cookie'))
  await app.register(need('@fastify/session'), { secret, store, cookieName: 'counter.sid', cookie: { secure: false } })
  app.all('/*', async (request, reply) => {
    const { session } = request as unknown as { session: Counted }
    reply.type('application/json')
    return count(session, onFastify.isStale(request), request.method === 'POST')
  })
  await app.ready()
  return app.server
}

async function withKoa(routing: RouteCookieOptions, count: Count): Promise<Server> {
  const onKoa = await import('tribeline/koa')
  const koaSession = need('koa-session').default as (options: object, app: Koa) => Koa.Middleware
  const app = new (await import('koa')).default()
  const store = new onKoa.KoaSessionStore({ cluster: routing.cluster })
  app.use(onKoa.routeCookie(routing))
  app.use(koaSession({ store, key: 'counter.sid', signed: false }, app))
  app.use(ctx => {
    const { session } = ctx as unknown as { session: Counted }
    ctx.type = 'json'
    ctx.body = count(session, onKoa.isStale(ctx), ctx.method === 'POST')
  })
  return createServer(app.callback())
}
