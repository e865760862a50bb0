import { createServer, type IncomingMessage, type RequestListener, type Server, type ServerResponse } from 'node:http'
import { Readable } from 'node:stream'
import { serve as serveHono } from '@hono/node-server'
import type { ExecutionContext } from 'ava'
import express from 'express'
import fastify, { type FastifyRequest } from 'fastify'
import { Hono } from 'hono'
import Koa from 'koa'
import type { SessionRequest } from '../../lib/http/adapters/node.js'
import { fastifySession } from '../../lib/http/fastify.js'
import { fetchSession } from '../../lib/http/fetch.js'
import { type HonoSession, honoSession } from '../../lib/http/hono.js'
import { clusterSession, type RequestSession } from '../../lib/http/index.js'
import { koaSession } from '../../lib/http/koa.js'
import { portWithoutTimeouts } from '../helpers/http-client.js'
import { type Adapter, Redirect, type Reply, type Visit, type VisitHandler } from './adapter-suite.js'
import { wantedCaching, withWantedCaching } from './wanted-caching.js'

interface Holder {
  session: RequestSession | null
}

function visitOf(url: string, holder: unknown): Visit {
  const { session } = { session: holder as Holder }
  return {
    url,
    get session() {
      return session.session as RequestSession
    },
    end() {
      session.session = null
    },
  }
}

async function listen(t: ExecutionContext, listener: RequestListener): Promise<number> {
  const server = createServer(withWantedCaching(listener))
  await new Promise<void>(resolve => server.listen(0, '127.0.0.1', resolve))
  t.teardown(() => {
    server.close()
    server.closeAllConnections()
  })
  return portWithoutTimeouts(server)
}

/** Writes a reply by hand. */
async function write(res: ServerResponse, reply: Reply): Promise<void> {
  if (typeof reply === 'string') res.end(reply)
  else {
    for await (const piece of reply) res.write(piece)
    res.end()
  }
}

function writeThrown(res: ServerResponse, error: unknown): void {
  if (error instanceof Redirect) res.writeHead(303, { Location: error.location }).end()
  else res.writeHead(500).end()
}

/** The headers of this redirect are immutable. */
function responseTo(error: unknown): Response {
  return error instanceof Redirect ? Response.redirect(error.location, 303) : new Response('failed', { status: 500 })
}

async function answer(handler: VisitHandler, req: IncomingMessage, res: ServerResponse): Promise<void> {
  try {
    await write(res, await handler(visitOf(req.url ?? '', req as SessionRequest)))
  } catch (error) {
    writeThrown(res, error)
  }
}

const nodeHttp: Adapter = {
  name: 'node:http',
  async serve(t, options, handler) {
    const handle = clusterSession(options)
    return listen(t, (req, res) => handle(req, res, () => void answer(handler, req, res)))
  },
}

const onExpress: Adapter = {
  name: 'Express',
  async serve(t, options, handler) {
    const app = express()
    app.set('env', 'test')
    app.use(clusterSession(options))
    app.use(async (req, res) => {
      const reply = await handler(visitOf(req.url, req))
      if (typeof reply === 'string') res.send(reply)
      else await write(res, reply)
    })
    app.use(((error, _req, res, next) =>
      error instanceof Redirect
        ? res.redirect(303, error.location)
        : next(error)) satisfies express.ErrorRequestHandler)
    return listen(t, app)
  },
}

const onFastify: Adapter = {
  name: 'Fastify',
  async serve(t, options, handler) {
    const app = fastify({ forceCloseConnections: true, pluginTimeout: 0 })
    await app.register(fastifySession, options)
    app.addHook('onSend', async ({ headers }, reply) => void reply.headers(wantedCaching(headers)))
    app.setErrorHandler((error, _request, reply) =>
      error instanceof Redirect ? reply.redirect(error.location, 303) : reply.send(error),
    )
    app.get('/*', async (request, reply) => {
      const body = await handler(visitOf(request.url, request))
      reply.type('text/plain')
      return typeof body === 'string' ? body : Readable.from(body)
    })
    await app.listen({ port: 0, host: '127.0.0.1' })
    t.teardown(() => app.close())
    return portWithoutTimeouts(app.server)
  },
}

const hijackedFastify: Adapter = {
  ...onFastify,
  name: 'Fastify, hijacked replies',
  async serve(t, options, handler) {
    const app = fastify({ forceCloseConnections: true, pluginTimeout: 0 })
    await app.register(fastifySession, options)
    app.get('/*', (request: FastifyRequest, reply) => {
      reply.hijack()
      reply.raw.setHeaders(new Headers(wantedCaching(request.headers)))
      const run = async (): Promise<void> => {
        try {
          await write(reply.raw, await handler(visitOf(request.url, request)))
        } catch (error) {
          writeThrown(reply.raw, error)
        }
      }
      void run()
    })
    await app.listen({ port: 0, host: '127.0.0.1' })
    t.teardown(() => app.close())
    return portWithoutTimeouts(app.server)
  },
}

function koaApp(options: Parameters<typeof koaSession>[0]): Koa {
  const app = new Koa()
  app.silent = true
  app.use((ctx, next) =>
    next().catch(error => {
      if (!(error instanceof Redirect)) throw error
      ctx.status = 303
      ctx.redirect(error.location)
    }),
  )
  app.use(koaSession(options))
  return app
}

const onKoa: Adapter = {
  name: 'Koa',
  async serve(t, options, handler) {
    const app = koaApp(options)
    app.use(async ctx => {
      const reply = await handler(visitOf(ctx.url, ctx))
      ctx.type = 'text/plain'
      ctx.body = typeof reply === 'string' ? reply : Readable.from(reply)
      if (reply === '') ctx.status = 200
    })
    return listen(t, app.callback())
  },
}

const bareKoa: Adapter = {
  ...onKoa,
  name: 'Koa, ctx.respond = false',
  async serve(t, options, handler) {
    const app = koaApp(options)
    app.use(async ctx => {
      ctx.respond = false
      ctx.res.statusCode = 200
      try {
        await write(ctx.res, await handler(visitOf(ctx.url, ctx)))
      } catch (error) {
        writeThrown(ctx.res, error)
      }
    })
    return listen(t, app.callback())
  },
}

function listenFetch(t: ExecutionContext, fetch: (request: Request) => unknown): Promise<number> {
  return new Promise(resolve => {
    const server = serveHono({ fetch, port: 0, hostname: '127.0.0.1' }, () =>
      resolve(portWithoutTimeouts(server as Server)),
    )
    t.teardown(() => {
      server.close()
      if ('closeAllConnections' in server) server.closeAllConnections()
    })
  })
}

/** Takes a piece only when the server asks for it. */
function streamOf(pieces: AsyncIterable<string>): ReadableStream {
  async function* bytes(): AsyncIterable<Buffer> {
    for await (const piece of pieces) yield Buffer.from(piece)
  }
  return ReadableStream.from(bytes())
}

const onFetch: Adapter = {
  name: 'fetch',
  async serve(t, options, handler) {
    const withSession = fetchSession(options)
    return listenFetch(t, request =>
      withSession(request, async (_, context) => {
        const { pathname, search } = new URL(request.url)
        try {
          const reply = await handler({
            url: pathname + search,
            get session() {
              return context.session
            },
            end: () => void context.session.invalidate(),
          })
          if (typeof reply === 'string') return new Response(reply)
          return new Response(streamOf(reply), { headers: { 'Transfer-Encoding': 'chunked' } })
        } catch (error) {
          if (error instanceof Redirect) throw responseTo(error)
          return responseTo(error)
        }
      })
        .catch(thrown => (thrown instanceof Error ? Promise.reject(thrown) : thrown))
        .then((response: Response) => {
          // As middleware around ours does.
          for (const [name, value] of Object.entries(wantedCaching(Object.fromEntries(request.headers))))
            response.headers.set(name, value)
          return response
        }),
    )
  },
}

const onHono: Adapter = {
  name: 'Hono',
  async serve(t, { onError, ...options }, handler) {
    const app = new Hono<HonoSession>()
    app.use(async (c, next) => {
      await next()
      for (const [name, value] of Object.entries(wantedCaching(c.req.header()))) c.res.headers.set(name, value)
    })
    app.use(honoSession({ ...options, ...(onError === undefined ? {} : { onError: error => onError(error) }) }))
    app.onError(responseTo)
    app.get('*', async c => {
      const { pathname, search } = new URL(c.req.url)
      const holder: Holder = {
        get session() {
          return c.get('session')
        },
        set session(value) {
          c.set('session', value as RequestSession)
        },
      }
      const reply = await handler(visitOf(pathname + search, holder))
      if (typeof reply === 'string') return c.text(reply)
      return c.body(streamOf(reply))
    })
    return listenFetch(t, app.fetch)
  },
}

/** Every adapter, in each way a reply may be written there. */
export const adapters: readonly Adapter[] = [
  nodeHttp,
  onExpress,
  onFastify,
  hijackedFastify,
  onKoa,
  bareKoa,
  onHono,
  onFetch,
]
