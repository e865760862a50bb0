/** One small shop on each integration, for client-comparison.ts. A request says in its query what the handler does. */
import { createServer, type Server } from 'node:http'
import { Readable } from 'node:stream'
import fastifyCookie from '@fastify/cookie'
import type { ExecutionContext } from 'ava'
import express, { type RequestHandler } from 'express'
import expressSession from 'express-session'
import fastify from 'fastify'
import Koa from 'koa'
import * as onExpress from '../../lib/http/express.js'
import dropIn from '../../lib/http/express-session.js'
import * as onFastify from '../../lib/http/fastify.js'
import * as onKoa from '../../lib/http/koa.js'
import type { Cluster } from '../../lib/index.js'
import { serverAt } from '../helpers/http-client.js'
import { type Adapter, Redirect } from './adapter-suite.js'
import { adapters } from './adapters.js'
import { call } from './drop-in.js'
import { nextId } from './front-ends.js'
import { type Bag, fastifySession, fastifySession112, koaSession } from './session-libraries.js'

/** What a handler does. */
export interface Order {
  readonly action: 'read' | 'write' | 'login' | 'logout'
  readonly value: string
  /** `stream` changes the session before its first piece, and `late` after it. */
  readonly reply: 'plain' | 'redirect' | 'stream' | 'late'
}

/** The shop with one integration. A response shows the session as it was before the request, in its body or its `Location`. */
export interface Shop {
  readonly name: string
  serve(t: ExecutionContext, cluster: Cluster): Server | Promise<Server>
}

/** The session in the words of one framework. */
interface ShopSession {
  bag(): Bag
  regenerate(): unknown
  destroy(): unknown
  /** Only if the library does not save when a stream ends. */
  save?(): unknown
  /** Whether the library can change a session after the headers were sent. Default true. */
  readonly changesLate?: boolean
}

const secret = 'thirty-two characters at the very least'
const quiet = { secret, onError: () => {} }

/** Returns the body, or throws a {@link Redirect}. */
async function handle(url: string, session: ShopSession): Promise<string | AsyncIterable<string>> {
  const { action, value, reply } = Object.fromEntries(new URL(url, 'http://shop').searchParams) as unknown as Order
  const { user, cart } = session.bag()
  const shown = `${user ?? 'nobody'}-${cart ?? 'nothing'}`
  const act = async (): Promise<void> => {
    if (action === 'logout') await session.destroy()
    if (action === 'write') session.bag().cart = value
    if (action !== 'login') return
    await session.regenerate()
    Object.assign(session.bag(), { user: value, cart: 'empty' })
  }
  // A new session or a new id needs a cookie, so it must come before the headers.
  const isLate = reply === 'late' && action !== 'login' && cart !== undefined && session.changesLate !== false
  if (!isLate) await act()
  if (reply === 'redirect') throw Object.assign(new Redirect(), { location: `http://shop.test/${shown}` })
  async function* pieces(): AsyncIterable<string> {
    yield shown
    // Servers read ahead, so the first piece needs a turn to leave with the headers.
    await new Promise(setImmediate)
    if (isLate) await act()
    if (isLate && action === 'write') await session.save?.()
    yield ''
  }
  return reply === 'plain' ? shown : pieces()
}

function expressShop(...middleware: RequestHandler[]): Server {
  const app = express().set('env', 'test').use(middleware)
  app.use(async (req, res) => {
    try {
      const body = await handle(req.url, {
        bag: () => req.session as never,
        regenerate: () => call(req.session, 'regenerate'),
        destroy: () => call(req.session, 'destroy'),
      })
      if (typeof body === 'string') return void res.send(body)
      for await (const piece of body) res.write(piece)
      res.end()
    } catch (error) {
      if (!(error instanceof Redirect)) throw error
      res.redirect(303, error.location)
    }
  })
  return createServer(app)
}

async function fastifyShop(library: typeof fastifySession, t: ExecutionContext, cluster: Cluster): Promise<Server> {
  const app = fastify({ pluginTimeout: 0 })
  const store = new onFastify.FastifySessionStore({ cluster })
  await app.register(onFastify.routeCookie, { cluster, ...quiet })
  await app.register(fastifyCookie)
  const idGenerator = (): string => nextId(t)
  await app.register(library, { secret, store, cookie: { secure: false }, saveUninitialized: false, idGenerator })
  app.setErrorHandler((error, _request, reply) =>
    error instanceof Redirect ? reply.redirect(error.location, 303) : reply.send(error),
  )
  app.get('/', async request => {
    const bag = (): Bag & Required<ShopSession> => Reflect.get(request, 'session') as never
    const body = await handle(request.url, {
      bag,
      regenerate: () => bag().regenerate(),
      destroy: () => bag().destroy(),
      save: () => bag().save(),
    })
    return typeof body === 'string' ? body : Readable.from(body)
  })
  await app.ready()
  return app.server
}

function koaShop(t: ExecutionContext, cluster: Cluster): Server {
  const app = Object.assign(new Koa(), { silent: true })
  app.use(onKoa.routeCookie({ cluster, ...quiet }))
  // A signature would be a second cookie, without which the session cookie does not work.
  app.use(koaSession({ store: new onKoa.KoaSessionStore({ cluster }), signed: false, genid: () => nextId(t) }, app))
  app.use(async ctx => {
    const bag = (): Bag & ShopSession => Reflect.get(ctx, 'session')
    try {
      const body = await handle(ctx.url, {
        bag,
        regenerate: () => bag().regenerate(),
        destroy: () => Reflect.set(ctx, 'session', null),
        changesLate: false,
      })
      ctx.body = typeof body === 'string' ? body : Readable.from(body)
    } catch (error) {
      if (!(error instanceof Redirect)) throw error
      ctx.status = 303
      ctx.redirect(error.location)
    }
  })
  return createServer(app.callback())
}

function shopOn({ name, serve }: Adapter): Shop {
  return {
    name: `our middleware on ${name}`,
    async serve(t, cluster) {
      const port = await serve(t, { cluster, ...quiet }, visit =>
        handle(visit.url, {
          bag: () => visit.session,
          regenerate: () => visit.session.regenerate(),
          destroy: () => visit.session.destroy(),
        }),
      )
      return serverAt(port)
    },
  }
}

function isBasic({ name }: Adapter): boolean {
  return name === 'Express' || name === 'fetch'
}

/** express-session with its own store, in one process. It gives the right results. */
export function controlShop(): Server {
  return expressShop(expressSession({ secret, resave: false, saveUninitialized: false }))
}

/** The drop-in, the stores with `routeCookie`, and our middleware on Node's responses and on those of the Fetch API. */
export const SHOPS: readonly Shop[] = [
  {
    name: 'tribeline/express-session',
    serve: (_, cluster) => expressShop(dropIn({ cluster, saveUninitialized: false, ...quiet })),
  },
  {
    name: 'express-session with routeCookie',
    serve(t, cluster) {
      const options = { secret, resave: false, saveUninitialized: false, genid: () => nextId(t) }
      const store = new onExpress.TribelineStore({ cluster })
      return expressShop(onExpress.routeCookie({ cluster, ...quiet }), expressSession({ store, ...options }))
    },
  },
  { name: '@fastify/session with routeCookie', serve: (t, cluster) => fastifyShop(fastifySession, t, cluster) },
  { name: '@fastify/session 11.2 with routeCookie', serve: (t, cluster) => fastifyShop(fastifySession112, t, cluster) },
  { name: 'koa-session with routeCookie', serve: koaShop },
  ...adapters.filter(isBasic).map(shopOn),
]

/** Our middleware in the other frameworks. */
export const ADAPTER_SHOPS: readonly Shop[] = adapters.filter(one => !isBasic(one)).map(shopOn)
