import { createServer, type Server } from 'node:http'
import express, { type RequestHandler } from 'express'
import session from 'express-session'
import { routeCookie, TribelineStore } from '../../lib/http/express.js'
import dropIn from '../../lib/http/express-session.js'
import type { MigrateOptions } from '../../lib/http/stores/migrate/options.js'
import type { Cluster } from '../../lib/index.js'

/** The two ways to use the option `migrate`. */
export const INTEGRATIONS = ['tribeline/express-session', 'TribelineStore'] as const
export type Integration = (typeof INTEGRATIONS)[number]
export type Step = 0 | 1 | 2 | 3

/** What differs between the applications of the tests. */
export interface ShopOptions {
  readonly cookie?: { readonly maxAge?: number }
  readonly ttl?: number
  readonly prefix?: string
  readonly maxLifetime?: number
  readonly maxInactiveInterval?: number
  readonly passive?: boolean
  readonly ids?: MigrateOptions['ids']
}

const secret = 'signs the cookies before and after the migration'

/** The session middleware in one step of a migration from `store`. */
export function sessionsAt(
  step: Step,
  integration: Integration,
  store: session.Store,
  cluster: Cluster | undefined,
  { cookie = { maxAge: 600_000 }, ids, ...more }: ShopOptions = {},
): RequestHandler[] {
  const options = { secret, resave: false, saveUninitialized: false, cookie }
  if (step === 0 || cluster === undefined) return [session({ ...options, store })]
  const migrate = step === 3 ? undefined : ({ store, ids, read: step === 1 ? 'store' : 'cluster' } as const)
  const ours = { cluster, migrate, ...more }
  if (integration === 'tribeline/express-session') return [dropIn({ ...options, ...ours })]
  return [routeCookie({ cluster, secret }), session({ ...options, store: new TribelineStore(ours) })]
}

/** Each page shows the user and the cart. */
export function migratingShop(sessions: RequestHandler[]): Server {
  const app = express().set('env', 'test').use(sessions)
  const dataOf = (req: express.Request) => req.session as unknown as { passport?: { user: unknown }; cart?: unknown }
  const page = (req: express.Request): string => `${dataOf(req)?.passport?.user ?? 'nobody'}:${dataOf(req)?.cart ?? ''}`
  const route = (path: string, ...handlers: RequestHandler[]): unknown =>
    app.get(path, ...handlers, (req, res) => void res.send(page(req)))
  const setUser: RequestHandler = (req, _res, next) => {
    dataOf(req).passport = { user: req.params.user }
    next()
  }
  const setCart: RequestHandler = (req, _res, next) => {
    dataOf(req).cart = req.params.cart
    next()
  }
  route('/')
  route(
    '/login/:user',
    (req, _res, next) => void req.session.regenerate(next),
    setUser,
    (req, _res, next) => void req.session.save(next),
  )
  route('/enter/:user', setUser)
  route('/logout', (req, _res, next) => void req.session.destroy(next))
  route('/careless-logout', (req, _res, next) => next(void req.session.destroy(() => {})))
  route('/put/:cart', setCart)
  route('/careless-save/:cart', (req, _res, next) => next(void req.session.save()), setCart)
  route(
    '/stream/:cart',
    setCart,
    (req, res) => void res.writeHead(200, { 'content-length': page(req).length }).end(page(req)),
  )
  route('/change-id', (req, _res, next) => next(void dropIn.sessionOf(req)?.changeId()))
  return createServer(app)
}
