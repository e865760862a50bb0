import assert from 'node:assert/strict'
import { createServer, type Server } from 'node:http'
import express from 'express'
import Koa from 'koa'
import dropIn, { sessionOf } from '../../../lib/http/express-session.js'
import type { RequestSession } from '../../../lib/http/index.js'
import { KoaSessionStore, koaSession, routeCookie } from '../../../lib/http/koa.js'
import type { Cluster } from '../../../lib/index.js'
import { koaSession as theirSession } from '../../conformance/session-libraries.js'

/** Our middleware for Koa, `tribeline/express-session`, or koa-session with our store. */
export type Mount = 'middleware' | 'drop-in' | 'store'

/** What a request does. `login` names one login of `user`, and stands for its privileges. */
export interface Order {
  readonly action: Action
  readonly user?: string
  readonly login?: string
  /** How long the application takes before and after the action. */
  readonly waitsMs?: readonly [number, number]
}

/** The login of the session that a request has found, and of the one that it has left. */
export interface Page {
  readonly found?: string
  readonly left?: string
}

export type Action =
  'read' | 'write' | 'keep' | 'changeId' | 'logout' | 'message' | 'passport' | 'login' | 'loginAnew' | 'endAll'

const secret = 'signs the cookies of the login site'
const principalOf = (session: { readonly user?: string }): string | undefined => session.user

/** A server that carries out the {@link Order} in its query. */
export function loginSite(cluster: Cluster, mount: Mount, sleep: (ms: number) => Promise<void>): Server {
  const isOwn = mount !== 'store'
  const options = { cluster, secret, principalOf, rolling: true, onError() {} }

  async function carryOut(order: unknown, request: { readonly session: RequestSession }): Promise<Page> {
    const { action, user = '', login, waitsMs: [before, after] = [0, 0] } = JSON.parse(String(order)) as Order
    const found = request.session.privileges
    const beginWith = async (attributes: object): Promise<void> => {
      // koa-session would copy them.
      if (!isOwn) for (const name of ['user', 'privileges', 'cart']) delete request.session[name]
      await request.session.regenerate()
      Object.assign(request.session, attributes)
    }
    const actions: Record<Action, () => unknown> = {
      read() {},
      write: () => (request.session.cart = 'tea'),
      keep: () => (isOwn ? request.session.regenerate(['user', 'privileges', 'cart']) : request.session.regenerate()),
      changeId: () => request.session.changeId(),
      logout: () => (isOwn ? request.session.logout() : Object.assign(request, { session: null })),
      message: () => beginWith({ cart: 'logged out' }),
      passport: () => beginWith({ user, privileges: login }),
      login: () => Object.assign(request.session, { user, privileges: login }).login(user, { keep: true }),
      async loginAnew() {
        const { session } = request
        await session.login(user, { keep: ['cart'] })
        Object.assign(session, { user, privileges: login })
      },
      endAll: async () => assert.equal((await cluster.users.endAll(user)).outcome, 'met'),
    }
    if (before > 0) await sleep(before)
    await actions[action]()
    const left = request.session?.privileges
    if (after > 0) await sleep(after)
    return { found, left }
  }

  if (mount === 'drop-in') {
    const app = express().use(dropIn({ ...options, name: 'tribeline.sid', saveUninitialized: false }), (req, res) => {
      const request = {
        get session() {
          return sessionOf(req) as RequestSession
        },
      }
      carryOut(req.query.order, request).then(
        page => res.json(page),
        () => res.sendStatus(500),
      )
    })
    return createServer(app)
  }
  const app = Object.assign(new Koa({ keys: [secret] }), { silent: true })
  if (isOwn) app.use(koaSession(options))
  else
    app
      .use(routeCookie({ cluster, secret }))
      .use(theirSession({ store: new KoaSessionStore({ cluster, principalOf }), rolling: true }, app))
  app.use(async context => void (context.body = await carryOut(context.query.order, context as never)))
  return createServer(app.callback())
}
