import { createServer, type Server } from 'node:http'
import { promisify } from 'node:util'
import express, { type ErrorRequestHandler, type Express, type Request } from 'express'
import session from 'express-session'
import {
  isStale,
  type RouteCookieOptions,
  routeCookie,
  sessionOf as storedOf,
  TribelineStore,
} from '../../../lib/http/express.js'
import { clusterSession, sessionOf } from '../../../lib/http/index.js'
import type { Cluster } from '../../../lib/index.js'

/** The ways in which an application gets its sessions. */
export const APIS = ['middleware', 'store', 'store with routeCookie'] as const
/** One of them. */
export type Api = (typeof APIS)[number]

/** The body of a successful response. */
export interface Page {
  readonly id?: string
  readonly user?: string
  readonly items?: readonly string[]
  readonly isStale?: boolean
  readonly outcome?: string
  readonly ids?: readonly string[]
  readonly length?: number
}

/** What differs between the middleware and express-session. */
interface Sessions {
  data(req: Request): Record<string, unknown>
  login(req: Request, user: string, regenerates: boolean): Promise<unknown>
  logout(req: Request): Promise<unknown>
  isStale(req: Request): boolean
}

type Options = Omit<RouteCookieOptions, 'cookie'> & { readonly cluster: Cluster }

const secret = 'the secret of a simulated shop'
const TOO_LARGE = 'x'.repeat(1_100_000)

/** An application that uses only the public API. The server does not listen: hand it connections. */
export function shop(cluster: Cluster, api: Api, genid: () => string, catchUpMs?: number): Server {
  // With this `env`, Express logs no errors.
  const app = express().set('env', 'test').set('etag', false)
  const options = { cluster, secret, onError() {}, ...(catchUpMs !== undefined && { catchUpMs }) }
  const sessions = api === 'middleware' ? useMiddleware(app, options) : useStore(app, options, api, genid)
  const page = (req: Request): object => {
    const data = sessions.data(req)
    const user = data['user']
    const items = String(req.query['items'])
      .split(',')
      .filter(item => data[item] !== undefined)
    return { user, items, id: user === undefined ? undefined : data['id'], isStale: sessions.isStale(req) }
  }
  app.get('/read', (req, res) => res.json(page(req)))
  app.get('/login/:user/:how', async (req, res) => {
    await sessions.login(req, req.params.user, req.params.how === 'regenerate')
    sessions.data(req)['user'] = req.params.user
    res.json(page(req))
  })
  app.get('/write/:item/:size', (req, res) => {
    const data = sessions.data(req)
    if (data['user'] !== undefined) data[req.params.item] = req.params.size === 'large' ? TOO_LARGE : 1
    res.json(page(req))
  })
  app.get('/logout', async (req, res) => {
    const before = page(req)
    if (sessions.data(req)['user'] !== undefined) await sessions.logout(req)
    res.json(before)
  })
  app.get('/endAll/:user', async (req, res) =>
    res.json({ outcome: (await cluster.users.endAll(req.params.user)).outcome }),
  )
  return createServer(app.use(onError))
}

/** It leaves a response alone that has begun, so only the library can keep a dropped change from looking like a success. */
const onError: ErrorRequestHandler = (error, _req, res, _next) => {
  if (res.headersSent) return
  res
    .status(error.status ?? error.statusCode ?? 500)
    .set(error.headers ?? {})
    .send(String(error))
}

function useMiddleware(app: Express, options: Options): Sessions {
  app.use(clusterSession(options))
  return {
    data: req => sessionOf(req) as never,
    login: (req, user, regenerates) => (regenerates ? sessionOf(req)!.regenerate() : sessionOf(req)!).login(user),
    logout: req => sessionOf(req)!.logout(),
    isStale: req => sessionOf(req)!.stale,
  }
}

function useStore(app: Express, options: Options, api: Api, genid: () => string): Sessions {
  const { cluster } = options
  const store = new TribelineStore({ cluster })
  const call = (target: object, method: string): Promise<object> => promisify(Reflect.get(target, method)).call(target)
  app.get('/all', async (_req, res) => res.json({ ids: Object.keys(await call(store, 'all')) }))
  app.get('/length', async (_req, res) => res.json({ length: await call(store, 'length') }))
  app.get('/clear', async (_req, res) => res.json(await call(store, 'clear').then(() => ({ outcome: 'met' }))))
  if (api === 'store with routeCookie') app.use(routeCookie(options))
  app.use(session({ secret, store, genid, resave: false, saveUninitialized: false }))
  return {
    data: req => req.session as never,
    async login(req, user, regenerates) {
      if (regenerates) await call(req.session, 'regenerate')
      await call(req.session, 'save')
      await cluster.users.login(storedOf(req)!, user, { keepId: true })
    },
    logout: req => call(req.session, 'destroy'),
    isStale,
  }
}
