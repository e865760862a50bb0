import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createServer, type IncomingMessage, type RequestListener, request } from 'node:http'
import { createServer as createHttpsServer, get } from 'node:https'
import fastifyCookie from '@fastify/cookie'
import test, { type ExecutionContext } from 'ava'
import express, { type RequestHandler } from 'express'
import expressSession from 'express-session'
import fastify from 'fastify'
import Koa from 'koa'
import * as onExpress from '../../lib/http/express.js'
import dropIn from '../../lib/http/express-session.js'
import * as onFastify from '../../lib/http/fastify.js'
import { sessionOf } from '../../lib/http/index.js'
import * as onKoa from '../../lib/http/koa.js'
import { type Cluster, createCluster } from '../../lib/index.js'
import { BROWSER, portWithoutTimeouts } from '../helpers/http-client.js'
import { loopbackGroup } from '../helpers/loopback-cluster.js'
import { oneManager } from '../helpers/session-managers.js'
import { Browser, named, secret } from './adapter-suite.js'
import { adapters } from './adapters.js'
import { call, type Handler, serveDropIn, serveWith } from './drop-in.js'
import { type Bag, fastifySession, koaSession } from './session-libraries.js'

const read = (path: string): string => readFileSync(new URL(`../../../${path}`, import.meta.url), 'utf8')
const CERTIFICATE = {
  key: read('test/fixtures/certificates/member.key'),
  cert: read('test/fixtures/certificates/member.crt'),
}
const CA = read('test/fixtures/certificates/authority.crt')

/** Other session libraries set their own cookie, and need this option and their framework's trust in the proxy. */
const AUTO = { cookie: { secure: 'auto' as const } }

async function listen(t: ExecutionContext, listener: RequestListener, isTls: boolean = false): Promise<number> {
  const server = isTls ? createHttpsServer(CERTIFICATE, listener) : createServer(listener)
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => void server.close().closeAllConnections())
  return portWithoutTimeouts(server)
}

/** The cookies that a browser gets through a proxy that terminates TLS. */
async function cookiesThroughProxy(t: ExecutionContext, port: number): Promise<string[]> {
  const forward: RequestListener = (req, res) => {
    const headers = { ...req.headers, 'x-forwarded-proto': 'https' }
    const upstream = request({ host: '127.0.0.1', port, path: req.url, headers, agent: false }, response =>
      response.pipe(res.writeHead(response.statusCode ?? 502, response.headers)),
    )
    req.pipe(upstream)
  }
  const proxy = { host: '127.0.0.1', port: await listen(t, forward, true), agent: false }
  const sent = get({ ...proxy, headers: BROWSER, ca: CA, checkServerIdentity: () => undefined })
  const [response] = (await once(sent, 'response')) as [IncomingMessage]
  return response.resume().headers['set-cookie'] ?? []
}

function expressWith(t: ExecutionContext, ...middleware: RequestHandler[]): Promise<number> {
  const app = express().use(middleware)
  app.use(async (req, res) => {
    Object.assign(req.session, { cart: 'tea' })
    await sessionOf(req)?.login('ann')
    res.end()
  })
  return listen(t, app)
}

const HELPERS = ['tribeline_route', 'tribeline_seen', 'tribeline_seen.id']

type Setup = readonly [
  name: string,
  cookies: readonly string[],
  serve: (t: ExecutionContext, cluster: Cluster) => Promise<number>,
]

const SETUPS: readonly Setup[] = [
  [
    'the drop-in',
    ['connect.sid', 'tribeline.sso'],
    (t, cluster) => expressWith(t, dropIn({ cluster, application: 'shop', signOn: true })),
  ],
  [
    'the store for express-session',
    ['connect.sid'],
    (t, cluster) => {
      const options = { secret: cluster.cookieSecrets, resave: false, saveUninitialized: false, ...AUTO }
      const store = new onExpress.TribelineStore({ cluster })
      return expressWith(t, onExpress.routeCookie({ cluster }), expressSession({ ...options, proxy: true, store }))
    },
  ],
  [
    'the store for @fastify/session',
    ['sessionId'],
    async (t, cluster) => {
      const app = fastify({ trustProxy: true, pluginTimeout: 0 })
      const store = new onFastify.FastifySessionStore({ cluster })
      await app.register(onFastify.routeCookie, { cluster })
      await app.register(fastifyCookie)
      await app.register(fastifySession, { secret: cluster.cookieSecrets, store, ...AUTO })
      app.get('/', async visit => ((visit as unknown as { session: Bag }).session['cart'] = 'tea'))
      await app.ready()
      return listen(t, app.routing)
    },
  ],
  [
    'the store for koa-session',
    ['koa.sess', 'koa.sess.sig'],
    (t, cluster) => {
      const app = new Koa({ proxy: true, keys: cluster.cookieSecrets })
      app.use(onKoa.routeCookie({ cluster }))
      app.use(koaSession({ store: new onKoa.KoaSessionStore({ cluster }) }, app))
      app.use(ctx => (ctx.body = (ctx as unknown as { session: Bag }).session['cart'] = 'tea'))
      return listen(t, app.callback())
    },
  ],
  ...adapters.map(
    ({ name, serve }): Setup => [
      `the middleware for ${name}`,
      ['tribeline.sid', 'tribeline.sso'],
      (t, cluster) => {
        const options = { cluster, application: 'shop', signOn: true }
        return serve(t, options, async ({ session }) => String(await session.login('ann')))
      },
    ],
  ),
]

for (const [name, own, serve] of SETUPS) {
  test(`behind a proxy that terminates TLS, all cookies are Secure with ${name}`, async t => {
    const cluster = await createCluster({
      secret: 'a secret that only this test knows',
      membership: { service: 'static', members: [] },
      receiver: { address: '127.0.0.1', port: 0 },
      replication: { joinTimeoutMs: 0 },
    })
    t.teardown(() => cluster.leave())
    const cookies = await cookiesThroughProxy(t, await serve(t, cluster))
    t.deepEqual([...new Set(cookies.map(one => one.split('=')[0]))].sort(), [...own, ...HELPERS].sort())
    t.deepEqual(
      cookies.filter(one => !/; secure(;|$)/i.test(one)),
      [],
    )
  })
}

const isSecure = (set: readonly string[]): boolean[] => [...new Set(set.map(one => /; secure(;|$)/i.test(one)))]
const over = (proto: string): Record<string, string> => ({ 'x-forwarded-proto': proto })

for (const { name, serve } of adapters) {
  test(`secure: 'auto' follows each request with the middleware for ${name}`, async t => {
    const port = await serve(t, { cluster: oneManager(), secret, ...AUTO }, async ({ session }) =>
      String(await session.login('ann')),
    )
    const browser = new Browser(port)
    for (const proto of ['http', 'https', 'http'])
      t.deepEqual(isSecure((await browser.get('/', over(proto))).set), [proto === 'https'])
  })
}

test("by default and with secure: 'auto', the cookies of the drop-in follow each request", async t => {
  for (const [options, overTls] of [
    [{}, true],
    [{ cookie: () => ({}) }, true],
    [AUTO, true],
    [{ cookie: () => AUTO.cookie }, true],
    [{ ...AUTO, proxy: false }, false],
    [{ cookie: { secure: false } }, false],
    [{ proxy: false }, false],
  ] as const) {
    const browser = new Browser(await expressWith(t, dropIn({ cluster: oneManager(), secret, ...options })))
    for (const proto of ['http', 'https', 'http']) {
      const { set } = await browser.get('/', { 'x-forwarded-proto': proto })
      t.truthy(named(set, 'connect.sid'))
      t.deepEqual(isSecure(set), [overTls && proto === 'https'], JSON.stringify([options, proto]))
    }
  }
})

test("with 'auto' and a prefix, the new session of a login over HTTPS is Secure", async t => {
  const browser = new Browser(await expressWith(t, dropIn({ cluster: oneManager(), secret, ...AUTO, prefix: 'shop:' })))
  for (const proto of ['http', 'https'])
    t.deepEqual(isSecure((await browser.get('/', over(proto))).set), [proto === 'https'])
})

const BOTH_AUTO = { cookie: { secure: 'auto', sameSite: 'auto' } } as const

/** The query has attributes to assign to the cookie. */
const assigning: Handler = async req => {
  Object.assign(req.session.cookie, JSON.parse(String(req.query.assign ?? '{}')))
  if (req.path === '/regenerate') await call(req.session, 'regenerate')
  if (req.path !== '/read') Object.assign(req.session, { cart: 'tea' })
  return [req.session.cookie.secure, req.session.cookie.sameSite]
}

/** What the response has after `HttpOnly` in the session cookie. */
async function attributesAt(browser: Browser, port: number, proto: string, assign: object = {}): Promise<unknown> {
  const { set } = await browser.at(port, `/?assign=${encodeURIComponent(JSON.stringify(assign))}`, over(proto))
  return named(set, 'connect.sid')?.split('HttpOnly; ')[1]
}

test("with 'auto', a Secure cookie is not renewed without that attribute", async t => {
  const port = await serveDropIn(t, { cluster: oneManager(), rolling: true, ...BOTH_AUTO }, assigning)
  const browser = new Browser(port)
  for (const assign of [{}, { maxAge: 60_000 }, { maxAge: null }]) {
    t.is(await attributesAt(browser, port, 'https', assign), 'Secure; SameSite=None')
    t.is(await attributesAt(browser, port, 'http', assign), undefined)
  }
})

test("with 'auto', a write over HTTPS sends the cookie again with Secure, because it may be a login", async t => {
  const port = await serveDropIn(
    t,
    { cluster: oneManager(), ...AUTO },
    async req => (Object(req.session).user = req.url),
  )
  const browser = new Browser(port)
  await browser.get('/guest', over('http'))
  t.regex(String(named((await browser.get('/ann', over('https'))).set, 'connect.sid')), /; Secure/)
})

test("req.session.cookie shows what 'auto' means for this request, and reading it writes nothing", async t => {
  const browser = new Browser(await serveDropIn(t, { cluster: oneManager(), ...BOTH_AUTO }, assigning))
  t.is((await browser.get('/', over('http'))).text, '[false,"lax"]')
  t.like(await browser.get('/read', over('https')), { text: '[true,"lax"]', set: [] })
})

test("a session keeps what the application has assigned in place of 'auto'", async t => {
  const port = await serveDropIn(t, { cluster: oneManager(), rolling: true, ...BOTH_AUTO }, assigning)
  for (const [proto, assign, overHttp, overHttps] of [
    ['https', { secure: false, sameSite: 'lax' }, 'SameSite=Lax', 'SameSite=Lax'],
    ['http', { sameSite: 'strict' }, 'SameSite=Strict', 'Secure; SameSite=Strict'],
    ['http', { secure: true }, undefined, 'Secure; SameSite=Lax'],
  ] as const) {
    const browser = new Browser(port)
    await browser.get('/', over('http'))
    await attributesAt(browser, port, proto, assign)
    t.is(await attributesAt(browser, port, 'http', { maxAge: 60_000 }), overHttp)
    t.is(await attributesAt(browser, port, 'https'), overHttps)
  }
})

test("with 'auto', a session that express-session has stored gains Secure, and loses no protection", async t => {
  const cluster = oneManager()
  const options = { secret, resave: false, saveUninitialized: false, rolling: true, ...BOTH_AUTO }
  const store = new onExpress.TribelineStore({ cluster })
  const theirs = await serveWith(t, expressSession({ ...options, store } as never), assigning)
  const ours = await serveDropIn(t, { cluster, ...options }, assigning)
  const [plain, secure, rolledBack] = [new Browser(ours), new Browser(ours), new Browser(ours)]
  await attributesAt(plain, theirs, 'http')
  t.is(await attributesAt(plain, ours, 'https'), 'Secure; SameSite=Lax')
  await attributesAt(secure, theirs, 'https', { sameSite: 'lax' })
  t.is(await attributesAt(secure, ours, 'http'), undefined)
  t.is(await attributesAt(secure, ours, 'https'), 'Secure; SameSite=Lax')
  await attributesAt(rolledBack, ours, 'https')
  t.is(await attributesAt(rolledBack, theirs, 'https'), 'Secure; SameSite=None')
})

test("with the store for express-session, regenerate decides anew what 'auto' means", async t => {
  const cluster = oneManager()
  const store = new onExpress.TribelineStore({ cluster })
  const theirs = expressSession({ secret, resave: false, saveUninitialized: false, store, ...AUTO })
  const browser = new Browser(await serveWith(t, [onExpress.routeCookie({ cluster, secret }), theirs], assigning))
  t.deepEqual(isSecure((await browser.get('/', over('http'))).set), [false])
  t.deepEqual(isSecure((await browser.get('/regenerate', over('https'))).set), [true])
})

test('Fastify with trustProxy takes the last protocol of a list, and so does its middleware', async t => {
  const app = fastify({ trustProxy: true, pluginTimeout: 0 })
  await app.register(onFastify.fastifySession, { cluster: oneManager(), secret })
  app.get('/', async visit => ((visit as unknown as { session: Bag }).session['cart'] = visit.protocol))
  await app.ready()
  const port = await listen(t, app.routing)
  for (const proto of ['http, https', 'wss']) {
    const { text, set } = await new Browser(port).get('/', over(proto))
    t.deepEqual(isSecure(set), [text === 'https'], proto)
  }
})

test('secure: false also applies to sessions that began without it', async t => {
  const cluster = oneManager()
  const serve = (cookie: object): Promise<number> => {
    const app = express().use(dropIn({ cluster, secret, rolling: true, cookie }), (_, res) => res.end())
    return listen(t, app)
  }
  const browser = new Browser(await serve({}))
  await browser.get('/')
  const { set } = await browser.at(await serve({ secure: false }), '/', { 'x-forwarded-proto': 'https' })
  t.notRegex(named(set, 'connect.sid')!, /; secure/i)
  t.is(cluster.sessions.size, 1)
})

test("sameSite: 'auto' is None only behind a trusted proxy, as with express-session", async t => {
  for (const isTrusted of [false, true])
    for (const proxy of [undefined, false, true]) {
      const cookie = { secure: 'auto', sameSite: 'auto' } as never
      const options = { secret, resave: false, saveUninitialized: true, cookie, ...(proxy !== undefined && { proxy }) }
      const sites = []
      for (const sessions of [dropIn({ cluster: oneManager(), ...options } as never), expressSession(options)]) {
        const app = express().set('trust proxy', isTrusted)
        app.use(sessions, (_, res) => res.end())
        const cookies = await cookiesThroughProxy(t, await listen(t, app))
        sites.push(new Set(cookies.map(one => /SameSite=(\w+)/.exec(one)?.[1])))
      }
      t.deepEqual(sites[0], sites[1], JSON.stringify({ isTrusted, proxy }))
    }
})

test('secure: false also applies to the sign-on cookie of the drop-in', async t => {
  const options = { secret, application: 'shop', signOn: true, cookie: { secure: false } }
  const port = await expressWith(t, dropIn({ cluster: await loopbackGroup(t)('a'), ...options }))
  t.notRegex(String(await cookiesThroughProxy(t, port)), /; secure/i)
})

test('the drop-in with signOn accepts each way to say that its cookie is not secure', async t => {
  const cluster = await loopbackGroup(t)('a')
  for (const cookie of [{ secure: '' }, { secure: false, sameSite: 'none' }, { secure: false, partitioned: true }])
    t.notThrows(() => dropIn({ cluster, secret, signOn: true, cookie: cookie as never }))
  for (const signOn of [{ sameSite: 'none' }, { partitioned: true }, { name: '__Host-sso' }] as const)
    t.notThrows(() => dropIn({ cluster, secret, signOn, cookie: { secure: false } }))
})
