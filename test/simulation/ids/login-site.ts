import { createServer, type Server } from 'node:http'
import Koa from 'koa'
import type { Cluster } from '../../../lib/index.js'
import type { RequestSession } from '../../../lib/web/http/index.js'
import { KoaSessionStore, koaSession, routeCookie } from '../../../lib/web/http/koa.js'
import { koaSession as theirSession } from '../../conformance/session-libraries.js'

/** Our middleware, or koa-session with our store. */
export type Mount = 'middleware' | 'store'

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
  | 'read'
  | 'write'
  | 'keep'
  | 'changeId'
  | 'logout'
  | 'message'
  | 'passport'
  | 'login'
  | 'loginAnew'
  | 'endAll'

const secret = 'signs the cookies of the login site'
const principalOf = (session: { readonly user?: string }): string | undefined => session.user

/** A server that carries out the {@link Order} in its query. */
export function loginSite(cluster: Cluster, mount: Mount, sleep: (ms: number) => Promise<void>): Server {
  const app = Object.assign(new Koa({ keys: [secret] }), { silent: true })
  const isOwn = mount === 'middleware'
  if (isOwn) app.use(koaSession({ cluster, secret, principalOf, rolling: true, onError() {} }))
  else
    app
      .use(routeCookie({ cluster, secret }))
      .use(theirSession({ store: new KoaSessionStore({ cluster, principalOf }), rolling: true }, app))
  app.use(async context => {
    const {
      action,
      user = '',
      login,
      waitsMs: [before, after] = [0, 0],
    } = JSON.parse(String(context.query.order)) as Order
    const request = context as unknown as { session: RequestSession }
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
      login: () => Object.assign(request.session, { user, privileges: login }).login(user),
      loginAnew: () =>
        request.session
          .login(user, { keep: ['cart'] })
          .then(() => Object.assign(request.session, { user, privileges: login })),
      endAll: async () => context.assert((await cluster.users.endAll(user)).outcome === 'met', 503),
    }
    if (before > 0) await sleep(before)
    await actions[action]()
    const left = request.session?.privileges
    if (after > 0) await sleep(after)
    context.body = { found, left } satisfies Page
  })
  return createServer(app.callback())
}
