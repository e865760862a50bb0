import { once } from 'node:events'
import { createServer, type IncomingMessage, type RequestListener } from 'node:http'
import { connect, createServer as createHttp2Server } from 'node:http2'
import type { AddressInfo } from 'node:net'
import fastifyCookie from '@fastify/cookie'
import test, { type ExecutionContext } from 'ava'
import { sign } from 'cookie-signature'
import type { Request, RequestHandler, Response } from 'express'
import expressSession from 'express-session'
import fastify from 'fastify'
import Koa from 'koa'
import sinon from 'sinon'
import { routeCookie, TribelineStore } from '../../lib/http/express.js'
import { upgradeSession as upgradeDropIn } from '../../lib/http/express-session.js'
import * as onFastify from '../../lib/http/fastify.js'
import { upgradeSession } from '../../lib/http/index.js'
import * as onKoa from '../../lib/http/koa.js'
import { BROWSER, httpGet, portWithoutTimeouts } from '../helpers/http-client.js'
import { type ManagerFixture, oneManager, twoManagers } from '../helpers/session-managers.js'
import { Browser } from './adapter-suite.js'
import { adapters } from './adapters.js'
import { serveDropIn, serveWith } from './drop-in.js'
import { type Bag, fastifySession, fastifySession112, koaSession } from './session-libraries.js'

/** All applications sign with it, as they do with `cluster.cookieSecrets`. */
const secret = 'thirty-two characters at the very least'

type Serve = (t: ExecutionContext, cluster: ManagerFixture, name: string) => Promise<number>

interface Setup {
  /** The name that the library is told. Default: its own. */
  readonly name?: string
  /** The options of `routeCookie`, or false if it is not mounted. Default: the same name. */
  readonly route?: { readonly name?: string; readonly filter?: RegExp } | false
  readonly http2?: boolean
}

/** A session library with our store. If the path has `copy`, the handler sets a second cookie with the signed id. */
interface Store {
  readonly title: string
  readonly defaultName: string
  listener(cluster: ManagerFixture, setup: Setup): Promise<RequestListener>
}

function handle(url: string, bag: Bag): object {
  if (url.startsWith('/login')) bag.user = 'ann'
  return { user: bag.user }
}

const routeOf = ({ name, route }: Setup): Setup['route'] & {} => route ?? (name === undefined ? {} : { name })

function expressWith(cluster: ManagerFixture, setup: Setup, store = new TribelineStore({ cluster })): RequestHandler {
  const route = routeOf(setup)
  const session = expressSession({ name: setup.name, store, secret, resave: false, saveUninitialized: false })
  if (route === false) return session
  const routed = routeCookie({ cluster, secret, ...route })
  return (req, res, next) => routed(req, res, () => session(req, res, next))
}

const EXPRESS: Store = {
  title: 'express-session',
  defaultName: 'connect.sid',
  async listener(cluster, setup) {
    const middleware = expressWith(cluster, setup)
    const listener = (req: Request, res: Response): void => {
      // express-session calls this private method, which responses of HTTP/2 lack.
      if (setup.http2) Object.assign(res, { _implicitHeader: () => res.headersSent || res.writeHead(res.statusCode) })
      middleware(req, res, () => {
        if (req.url.includes('copy')) res.setHeader('set-cookie', `copy=s:${sign(req.sessionID, secret)}`)
        res.end(JSON.stringify(handle(req.url, req.session as unknown as Bag)))
      })
    }
    return listener as RequestListener
  },
}

const fastifyStore = (title: string, library: typeof fastifySession, options: object = {}): Store => ({
  title,
  defaultName: 'sessionId',
  async listener(cluster, setup) {
    const [app, route] = [fastify({ pluginTimeout: 0 }), routeOf(setup)]
    const store = new onFastify.FastifySessionStore({ cluster })
    if (route === false) await app.register(store.plugin)
    else await app.register(onFastify.routeCookie, { cluster, secret, ...route })
    await app.register(fastifyCookie)
    await app.register(library, { secret, store, cookieName: setup.name, cookie: { secure: false }, ...options })
    app.get('/*', async (request, reply) => {
      const { session } = request as unknown as { session: Bag }
      if (request.url.includes('copy')) reply.setCookie('copy', sign(session.sessionId as string, secret))
      return handle(request.url, session)
    })
    await app.ready()
    return app.routing
  },
})

const FASTIFY = fastifyStore('@fastify/session', fastifySession)
const FASTIFY_112 = fastifyStore('@fastify/session 11.2', fastifySession112)

const KOA: Store = {
  title: 'koa-session',
  defaultName: 'koa.sess',
  async listener(cluster, setup) {
    const [app, route] = [new Koa({ keys: [secret] }), routeOf(setup)]
    if (route !== false) app.use(onKoa.routeCookie({ cluster, secret, ...route }))
    // A signature would cover the name.
    const options = { store: new onKoa.KoaSessionStore({ cluster }), signed: false }
    app.use(koaSession({ ...options, ...(setup.name && { key: setup.name }) }, app))
    app.use(ctx => {
      const { session } = ctx as unknown as { session: Bag }
      if (ctx.url.includes('copy')) ctx.cookies.set('copy', session.externalKey as string, { signed: true })
      ctx.body = handle(ctx.url, session)
    })
    return app.callback()
  },
}

const STORES = [EXPRESS, FASTIFY, FASTIFY_112, KOA]

async function listen(t: ExecutionContext, listener: RequestListener): Promise<number> {
  const server = createServer(listener).listen(0, '127.0.0.1')
  await once(server, 'listening')
  t.teardown(() => void server.close().closeAllConnections())
  return portWithoutTimeouts(server)
}

const serveStore = async (t: ExecutionContext, store: Store, cluster: ManagerFixture, setup: Setup): Promise<number> =>
  listen(t, await store.listener(cluster, setup))

const withName =
  (store: Store): Serve =>
  (t, cluster, name) =>
    serveStore(t, store, cluster, { name })

const OURS: readonly (readonly [string, Serve])[] = [
  ...adapters.map(({ name: title, serve }): [string, Serve] => [
    title,
    (t, cluster, name) =>
      serve(t, { cluster, secret, name }, ({ url, session }) => JSON.stringify(handle(url, session))),
  ]),
  [
    'tribeline/express-session',
    (t, cluster, name) => serveDropIn(t, { cluster, secret, name }, (req, bag) => handle(req.url, bag)),
  ],
]

const isAnn = async (port: number, cookie: string, path = '/'): Promise<boolean> =>
  (await httpGet(port, path, { cookie })).text.includes('"ann"')

/** Logs in, and returns the value of the session cookie. */
async function logIn(port: number, name: string, path = '/login'): Promise<string> {
  const browser = new Browser(port)
  await browser.get(path)
  return browser.cookies.get(name) as string
}

/** Gives all sessions the reserved attributes that release 0.10.0 has stored for these names. */
async function storeNames({ sessions }: ManagerFixture, first?: string, ...others: string[]): Promise<void> {
  for (const session of sessions) {
    session.setReserved('\u0000storeName', undefined)
    session.setReserved('\u0000name', first === undefined ? undefined : Buffer.from(first))
    for (const other of others) session.setReserved(`\u0000name:${other}`, new Uint8Array(1))
    await sessions.commit(session)
  }
}

for (const [title, serve] of [...OURS, ...STORES.map(store => [store.title, withName(store)] as const)]) {
  test(`${title}: a session opens only under the name of its cookie`, async t => {
    const cluster = oneManager()
    const [shop, blog, office] = await Promise.all(['shop', 'shop', 'office'].map(name => serve(t, cluster, name)))
    const value = await logIn(shop!, 'shop')
    const escaped = [...decodeURIComponent(value)].map(one => `%${one.charCodeAt(0).toString(16)}`).join('')
    for (const sent of [value, escaped, `"${value}"`, `${value}; office=other`, `other; office=${value}`])
      for (const cookie of [`office=${sent}`, `shop=${value}; office=${sent}`])
        t.false(await isAnn(office!, cookie), cookie)
    t.true(await isAnn(shop!, `shop=${value}`))
    t.true(await isAnn(blog!, `shop=${value}; office=${await logIn(office!, 'office')}`))
  })

  test(`${title}: a session that is tied to no name opens`, async t => {
    const cluster = oneManager()
    const value = await logIn(await serve(t, cluster, 'shop'), 'shop')
    await storeNames(cluster)
    t.true(await isAnn(await serve(t, cluster, 'office'), `office=${value}`))
  })

  test(`${title}: a session that release 0.10.0 has tied to one or two names opens under these`, async t => {
    for (const names of [['shop'], ['shop', 'copy'], ['copy', 'shop']]) {
      const cluster = oneManager()
      const [shop, office] = [await serve(t, cluster, 'shop'), await serve(t, cluster, 'office')]
      const value = await logIn(shop, 'shop')
      await storeNames(cluster, ...names)
      t.true(await isAnn(shop, `shop=${value}; copy=${value}`), names.join())
      t.false(await isAnn(office, `office=${value}`), names.join())
    }
  })
}

for (const store of STORES) {
  const { title, defaultName } = store

  test(`${title}: a proxy that repeats the session cookie under a second name logs nobody out`, async t => {
    for (const setup of [{}, { route: false }] as const) {
      const port = await serveStore(t, store, oneManager(), setup)
      const proxy = await listen(t, async (req, res) => {
        const { status, set, text } = await httpGet(port, req.url!, { ...BROWSER, cookie: req.headers.cookie ?? '' })
        const copies = set.filter(one => one.startsWith(`${defaultName}=`)).map(one => `legacy-${one}`)
        res.writeHead(status, { 'set-cookie': [...set, ...copies] }).end(text)
      })
      const browser = new Browser(proxy)
      await browser.get('/login')
      t.truthy(browser.cookies.get(`legacy-${defaultName}`))
      for (const _ of ['first', 'again']) t.regex((await browser.get('/')).text, /"ann"/)
    }
  })

  test(`${title}: a second cookie with the signed id costs no write, and opens no other application`, async t => {
    const cluster = oneManager()
    const [shop, other] = await Promise.all(['shop', 'copy'].map(name => serveStore(t, store, cluster, { name })))
    const [creates, writes] = [sinon.spy(cluster.store, 'create'), sinon.spy(cluster.store, 'write')]
    const values: unknown[] = []
    for (const paths of [['/login-and-copy'], ['/login', '/copy']]) {
      const browser = new Browser(shop!)
      for (const path of paths) await browser.get(path)
      t.truthy(browser.cookies.get('copy'))
      t.regex((await browser.get('/')).text, /"ann"/)
      values.push(browser.cookies.get('shop'))
    }
    t.deepEqual([creates.callCount, writes.callCount], [2, 0])
    for (const value of values) t.false(await isAnn(other!, `copy=${value}`))
  })

  test(`${title}: with HTTP/2, a session opens on another member beside a second cookie, but not under another name`, async t => {
    const [first, second] = twoManagers()
    const client = async (cluster: ManagerFixture, name: string) => {
      const listener = await store.listener(cluster, { name, http2: true })
      const server = createHttp2Server(listener as never).listen(0, '127.0.0.1')
      await once(server, 'listening')
      const connection = connect(`http://127.0.0.1:${(server.address() as AddressInfo).port}`)
      t.teardown(() => void [connection.destroy(), server.close()])
      return async (path: string, cookie: string[] = []): Promise<{ pairs: string[]; isAnn: boolean }> => {
        const stream = connection.request({ ':path': path, ...BROWSER, cookie: cookie as never })
        const [headers] = await once(stream, 'response')
        const pairs = (headers['set-cookie'] ?? []).map((one: string) => one.split(';')[0])
        return { pairs, isAnn: (await stream.toArray()).join('').includes('"ann"') }
      }
    }
    const [here, there, office] = await Promise.all([
      client(first, 'shop'),
      client(second, 'shop'),
      client(second, 'office'),
    ])
    const { pairs } = await here('/login-and-copy')
    const own = pairs.find(pair => pair.startsWith('shop='))!
    t.true((await there('/', [...pairs, `legacy-${own}`])).isAnn)
    t.false((await office('/', [...pairs, own.replace('shop', 'office')])).isAnn)
  })

  test(`${title}: routeCookie uses the library's default name`, async t => {
    const cluster = oneManager()
    const [usual, office] = await Promise.all([{}, { name: 'office' }].map(one => serveStore(t, store, cluster, one)))
    t.false(await isAnn(office!, `office=${await logIn(usual!, defaultName)}`))
    t.false(await isAnn(usual!, `${defaultName}=${await logIn(office!, 'office')}`))
  })

  test(`${title}: the name also counts in requests that the filter of routeCookie excludes`, async t => {
    const cluster = oneManager()
    const [shop, office] = await Promise.all(
      ['shop', 'office'].map(name => serveStore(t, store, cluster, { name, route: { name, filter: /excluded/ } })),
    )
    const value = await logIn(shop!, 'shop', '/login-excluded')
    t.true(await isAnn(shop!, `shop=${value}`, '/excluded'))
    t.false(await isAnn(office!, `office=${value}`, '/excluded'))
  })

  test(`${title}: applications that rename their cookies without telling routeCookie keep their users`, async t => {
    // The sessions begin here, in release 0.10.0, or while `routeCookie` is told the name.
    for (const begun of ['here', 'earlier', 'told']) {
      const [cluster, browser] = [oneManager(), new Browser(0)]
      const ports: number[] = []
      for (const name of ['shop', 'blog']) {
        ports.push(await serveStore(t, store, cluster, { name, route: {} }))
        await browser.at(begun === 'told' ? await withName(store)(t, cluster, name) : ports.at(-1)!, '/login')
      }
      if (begun === 'earlier') await storeNames(cluster, 'shop', 'blog')
      // A third application on the host has the default name.
      ports.push(await serveStore(t, store, cluster, {}))
      await browser.at(ports.at(-1)!, '/login')
      for (const port of ports) t.regex((await browser.at(port, '/')).text, /"ann"/, begun)
    }
  })

  test(`${title}: without routeCookie, no name is recorded or checked`, async t => {
    const cluster = oneManager()
    const bare = await serveStore(t, store, cluster, { name: 'shop', route: false })
    const routed = await serveStore(t, store, cluster, { name: 'office' })
    t.true(await isAnn(routed, `office=${await logIn(bare, 'shop')}`))
    t.true(await isAnn(bare, `shop=${await logIn(routed, 'office')}`))
  })

  test(`${title}: a new session lacks the attribute for which release 0.10.0 would refuse a second cookie`, async t => {
    const cluster = oneManager()
    await logIn(await withName(store)(t, cluster, 'shop'), 'shop')
    t.deepEqual(
      [...cluster.sessions].map(session => session.reserved('\u0000name')),
      [undefined],
    )
  })
}

// These stores read the cookie of our middleware.
for (const store of [EXPRESS, fastifyStore('@fastify/session', fastifySession, { cookiePrefix: 's:' })]) {
  for (const [title, serve] of [OURS[0]!, OURS.at(-1)!]) {
    test(`${store.title} and ${title} share a session only under the same name`, async t => {
      const cluster = oneManager()
      const sites = [withName(store), serve]
      for (const [begin, open] of [sites, sites.toReversed()]) {
        const value = await logIn(await begin!(t, cluster, 'shop'), 'shop')
        for (const name of ['office', 'shop'])
          t.is(await isAnn(await open!(t, cluster, name), `${name}=${value}`), name === 'shop')
      }
    })
  }
}

for (const upgrade of [upgradeSession, upgradeDropIn]) {
  test(`upgradeSession of ${upgrade === upgradeSession ? 'tribeline/http' : 'the drop-in'} refuses a renamed cookie`, async t => {
    const cluster = oneManager()
    for (const serve of [OURS[0]![1], withName(EXPRESS)]) {
      const value = await logIn(await serve(t, cluster, 'shop'), 'shop')
      const userAt = async (name: string): Promise<unknown> => {
        const req = { url: '/', headers: { cookie: `${name}=${value}` } } as IncomingMessage
        return (await upgrade({ cluster, secret, name })(req))?.get('user')
      }
      t.deepEqual([await userAt('shop'), await userAt('office')], ['ann', undefined])
    }
  })
}

for (const store of STORES.filter(({ title }) => !title.includes('fastify'))) {
  test(`${store.title}: a request that bypasses routeCookie, like a WebSocket's handshake, cannot rename its cookie`, async t => {
    const cluster = oneManager()
    const [shop] = await Promise.all(['shop', 'office'].map(name => withName(store)(t, cluster, name)))
    const value = await logIn(shop!, 'shop')
    const opens = async (name: string): Promise<boolean> =>
      isAnn(await serveStore(t, store, cluster, { name, route: false }), `${name}=${value}`)
    t.deepEqual([await opens('shop'), await opens('office')], [true, false])
  })
}

test('a store that two middlewares share keeps their sessions apart, and both work', async t => {
  const cluster = oneManager()
  const store = new TribelineStore({ cluster })
  const names = ['shop', 'office']
  const ports = await Promise.all(
    names.map(name => serveWith(t, expressWith(cluster, { name }, store), (req, bag) => handle(req.url, bag))),
  )
  for (const own of [0, 0, 1, 0, 1]) {
    const value = await logIn(ports[own]!, names[own]!)
    for (const at of [0, 1]) t.is(await isAnn(ports[at]!, `${names[at]}=${value}`), at === own)
  }
})

test('of several routeCookie middlewares, the one whose path covers the request names the cookie', async t => {
  const cluster = oneManager()
  const all = ['shop', 'office'].map(name => ({ name, secret, cookie: { path: `/${name}` } }))
  const middleware = [
    ...all.map(options => routeCookie({ cluster, ...options })),
    ...all.map(options =>
      expressSession({ ...options, store: new TribelineStore({ cluster }), resave: false, saveUninitialized: false }),
    ),
  ]
  const port = await serveWith(t, middleware, (req, bag) => handle(req.url.replace(/^\/\w+/, ''), bag))
  for (const own of ['shop', 'office']) {
    const value = await logIn(port, own, `/${own}/login`)
    for (const { name } of all) t.is(await isAnn(port, `${name}=${value}`, `/${name}/`), name === own)
  }
})

test('a store finds a renamed cookie that only an earlier middleware has decoded', async t => {
  const cluster = oneManager()
  const serve = (name: string): Promise<number> => {
    const decode: RequestHandler = (req, _res, next) => {
      req.cookies = { [name]: Buffer.from(req.headers.cookie?.slice('hex='.length) ?? '', 'hex').toString() }
      next()
    }
    return serveWith(t, [decode, expressWith(cluster, { name })], (req, bag) => handle(req.url, bag))
  }
  const [shop, office] = await Promise.all([serve('shop'), serve('office')])
  const cookie = `hex=${Buffer.from(decodeURIComponent(await logIn(shop, 'shop'))).toString('hex')}`
  t.deepEqual([await isAnn(shop, cookie), await isAnn(office, cookie)], [true, false])
})

test('@fastify/session 11.2 refuses a renamed cookie in the form of earlier releases', async t => {
  const cluster = oneManager()
  const value = await logIn(await withName(FASTIFY)(t, cluster, 'shop'), 'shop')
  for (const name of ['office', 'shop'])
    t.is(await isAnn(await withName(FASTIFY_112)(t, cluster, name), `${name}=${value}`), name === 'shop')
})
