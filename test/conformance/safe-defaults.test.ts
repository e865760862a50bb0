import test from 'ava'
import fastify from 'fastify'
import { nextSessionOn } from '../../lib/http/adapters/next.js'
import * as onExpress from '../../lib/http/express.js'
import dropIn, { sessionOf, upgradeSession as upgradeDropIn } from '../../lib/http/express-session.js'
import * as onFastify from '../../lib/http/fastify.js'
import { fetchSession } from '../../lib/http/fetch.js'
import { honoSession } from '../../lib/http/hono.js'
import { clusterSession, type RequestSession, upgradeSession } from '../../lib/http/index.js'
import * as onKoa from '../../lib/http/koa.js'
import { sveltekitSession } from '../../lib/http/sveltekit.js'
import { loopbackGroup } from '../helpers/loopback-cluster.js'
import { oneManager } from '../helpers/session-managers.js'
import { type Adapter, Browser, secret } from './adapter-suite.js'
import { adapters } from './adapters.js'
import { serveDropIn } from './drop-in.js'

const FACTORIES: Readonly<Record<string, (options: never) => unknown>> = {
  clusterSession,
  upgradeSession,
  dropIn,
  upgradeDropIn,
  honoSession,
  koaSession: onKoa.koaSession,
  routeOfExpress: onExpress.routeCookie,
  routeOfKoa: onKoa.routeCookie,
  fastifySession: options => fastify().register(onFastify.fastifySession, options).ready(),
  routeOfFastify: options => fastify().register(onFastify.routeCookie, options).ready(),
  nextSession: options => nextSessionOn({} as never, options),
  // With a function as the cluster, these two cannot tell a build from a server before their first use.
  fetchSession: options => fetchSession(options)(new Request('http://shop.test/'), () => new Response()),
  sveltekitSession: (options: object) => sveltekitSession({ ...options, building: false } as never).init(),
}

for (const [name, make] of Object.entries(FACTORIES)) {
  test(`${name} refuses a secret that is undefined or an unexpanded command`, async t => {
    const host = { ...oneManager(), cookieSecrets: [secret] }
    for (const cluster of name === 'nextSession' ? [async () => host] : [host, async () => host]) {
      for (const [options, message] of [
        [{ secret: undefined }, /^Option secret is undefined.* delete the option\. Otherwise copy/],
        [{ signOn: { secret: undefined } }, /^Option signOn\.secret is undefined/],
        [{ secret: '$(openssl rand -base64 32)' }, /^Option secret must be random/],
      ] as const)
        await t.throwsAsync(async () => make({ cluster, ...options } as never), { code: 'INVALID_OPTION', message })
    }
  })
}

test.serial('a build needs no secret of the middleware', async t => {
  const { env } = process
  const options = { cluster: () => Promise.reject(new Error('A build must not join')), secret: undefined } as never
  t.notThrows(() => fetchSession(options))
  await t.notThrowsAsync(sveltekitSession({ ...(options as object), building: true } as never).init())
  process.env = { ...env, NEXT_PHASE: 'phase-production-build' }
  t.teardown(() => void (process.env = env))
  for (const name of ['nextSession', 'dropIn']) t.notThrows(() => FACTORIES[name]?.(options))
})

const SITES: readonly Adapter[] = [
  ...adapters,
  ...['', 'shop:'].map(
    (prefix): Adapter => ({
      name: `tribeline/express-session with the prefix '${prefix}'`,
      serve: (t, { cluster }, handler) =>
        serveDropIn(t, { cluster, prefix }, async req => {
          const visit = {
            url: req.url,
            get session() {
              return sessionOf(req) as RequestSession
            },
            end() {},
          }
          return JSON.parse((await handler(visit)) as string)
        }),
    }),
  ),
]

/** Who was logged in, the options of Bob's login, and the attributes that he has then. */
const LOGINS: readonly (readonly [former: string | undefined, options: object, names: string[]])[] = [
  ['ann', {}, []],
  ['ann', { keepId: true }, []],
  ['ann', { keep: 'cart' }, ['cart']],
  ['ann', { keep: true }, ['cart', 'isAdmin']],
  ['bob', {}, ['cart', 'isAdmin']],
  [undefined, {}, ['cart', 'isAdmin']],
]

for (const { name, serve } of SITES) {
  test(`${name}: without keep, a login drops the attributes and the lifetime of another user`, async t => {
    for (const [former, options, names] of LOGINS) {
      const port = await serve(
        t,
        { cluster: await loopbackGroup(t)('a', { replication: { joinTimeoutMs: 0 } }), secret },
        async visit => {
          if (visit.url === '/first') {
            if (former !== undefined) await visit.session.login(former)
            visit.session.set('cart', 'tea').set('isAdmin', true)
            visit.session.cookie.maxAge = 86_400_000
          } else if (visit.url === '/bob') await visit.session.login('bob', options)
          const { session } = visit
          return JSON.stringify([session.principal, session.names().sort(), session.cookie.originalMaxAge])
        },
      )
      const browser = new Browser(port)
      for (const path of ['/first', '/bob']) await browser.get(path)
      const expected = ['bob', names, names.length === 2 ? 86_400_000 : null]
      t.deepEqual(JSON.parse((await browser.get('/')).text), expected, JSON.stringify([former, options]))
    }
  })

  test(`${name}: login can give another name to the user whom Passport has just logged in`, async t => {
    const port = await serve(
      t,
      { cluster: await loopbackGroup(t)('a', { replication: { joinTimeoutMs: 0 } }), secret },
      async visit => {
        if (visit.url === '/shop') visit.session.set('cart', 'tea')
        if (visit.url === '/login') {
          visit.session.set('passport', { user: 17 })
          await visit.session.save()
          await visit.session.login('ann')
        }
        return JSON.stringify([visit.session.principal, visit.session.get('passport')])
      },
    )
    for (const paths of [['/login'], ['/shop', '/login']]) {
      const browser = new Browser(port)
      for (const path of paths) await browser.get(path)
      t.deepEqual(JSON.parse((await browser.get('/')).text), ['ann', { user: 17 }], String(paths))
    }
  })
}
