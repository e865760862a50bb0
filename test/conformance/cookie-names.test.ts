import type { IncomingMessage } from 'node:http'
import { setImmediate as nextTurn } from 'node:timers/promises'
import fastifyCookie from '@fastify/cookie'
import test, { type ExecutionContext } from 'ava'
import { sign } from 'cookie-signature'
import type { Request, RequestHandler, Response } from 'express'
import expressSession from 'express-session'
import fastify from 'fastify'
import { hasCookie, isBoundTo, opensUnder } from '../../lib/http/cookies/cookie-name.js'
import { TribelineStore } from '../../lib/http/express.js'
import { upgradeSession as upgradeDropIn } from '../../lib/http/express-session.js'
import { FastifySessionStore, routeCookie } from '../../lib/http/fastify.js'
import { upgradeSession } from '../../lib/http/index.js'
import { beforeHeaders } from '../../lib/http/requests/respond/node-headers.js'
import { httpGet, portWithoutTimeouts } from '../helpers/http-client.js'
import { type ManagerFixture, oneManager } from '../helpers/session-managers.js'
import { Browser } from './adapter-suite.js'
import { adapters } from './adapters.js'
import { serveDropIn, serveWith } from './drop-in.js'
import { type Bag, fastifySession, fastifySession112, libraries } from './session-libraries.js'

/** All applications sign with it, as they do with `cluster.cookieSecrets`. */
const secret = 'thirty-two characters at the very least'

type Serve = (t: ExecutionContext, cluster: ManagerFixture, name: string) => Promise<number>

function handle(url: string, bag: Bag): object {
  if (url.startsWith('/login')) bag.user = 'ann'
  return { user: bag.user }
}

const SITES: readonly (readonly [string, Serve])[] = [
  ...adapters.map(({ name: title, serve }): [string, Serve] => [
    title,
    (t, cluster, name) =>
      serve(t, { cluster, secret, name }, ({ url, session }) => JSON.stringify(handle(url, session))),
  ]),
  [
    'tribeline/express-session',
    (t, cluster, name) => serveDropIn(t, { cluster, secret, name }, (req, bag) => handle(req.url, bag)),
  ],
  // `routeCookie` is not told the name.
  ...libraries.map(({ name: title, serve }): [string, Serve] => [
    title,
    (t, cluster, name) => {
      const options = { name, cookieName: name, key: name, signed: false }
      return serve(t, cluster, async (url, bag) => void handle(url, bag), options, {}, { cluster })
    },
  ]),
]

const isAnn = async (port: number, cookie: string): Promise<boolean> =>
  (await httpGet(port, '/', { cookie })).text.includes('"ann"')

/** Logs in, and returns the value of the session cookie. */
async function logIn(cluster: ManagerFixture, port: number, name: string): Promise<string> {
  const [browser, known] = [new Browser(port), [...cluster.sessions.ids()]]
  await browser.get('/login')
  // A store ties its first session to the name after the response.
  while (![...cluster.sessions].some(one => !known.includes(one.id) && isBoundTo(one, name))) await nextTurn()
  return browser.cookies.get(name) as string
}

for (const [title, serve] of SITES) {
  test(`${title}: a session opens only under the name of its cookie`, async t => {
    const cluster = oneManager()
    const [shop, blog, office] = await Promise.all(['shop', 'shop', 'office'].map(name => serve(t, cluster, name)))
    for (const _ of ['first', 'later']) {
      const value = await logIn(cluster, shop!, 'shop')
      const escaped = [...decodeURIComponent(value)].map(one => `%${one.charCodeAt(0).toString(16)}`).join('')
      for (const cookie of [`office=${value}`, `shop=${value}; office=${value}`, `shop=${value}; office=${escaped}`])
        t.false(await isAnn(office!, cookie), cookie)
      t.true(await isAnn(shop!, `shop=${value}`))
      t.true(await isAnn(blog!, `shop=${value}; office=${await logIn(cluster, office!, 'office')}`))
    }
  })

  test(`${title}: a session that is tied to no name opens`, async t => {
    const cluster = oneManager()
    const port = await serve(t, cluster, 'shop')
    const value = await logIn(cluster, port, 'shop')
    for (const session of cluster.sessions) {
      session.setReserved('\u0000name', undefined)
      await cluster.sessions.commit(session)
    }
    t.true(await isAnn(await serve(t, cluster, 'office'), `office=${value}`))
  })
}

for (const upgrade of [upgradeSession, upgradeDropIn]) {
  test(`upgradeSession of ${upgrade === upgradeSession ? 'tribeline/http' : 'the drop-in'} refuses a renamed cookie`, async t => {
    const cluster = oneManager()
    const value = await logIn(cluster, await SITES[0]![1](t, cluster, 'shop'), 'shop')
    const userAt = async (name: string): Promise<unknown> => {
      const req = { url: '/', headers: { cookie: `${name}=${value}` } } as IncomingMessage
      return (await upgrade({ cluster, secret, name })(req))?.get('user')
    }
    t.deepEqual([await userAt('shop'), await userAt('office')], ['ann', undefined])
  })
}

test('a store that two middlewares share keeps their sessions apart, and both work', async t => {
  const cluster = oneManager()
  const store = new TribelineStore({ cluster })
  const middleware = (name: string): RequestHandler =>
    expressSession({ name, store, secret, resave: false, saveUninitialized: false })
  const names = ['shop', 'office']
  const ports = await Promise.all(names.map(name => serveWith(t, middleware(name), (req, bag) => handle(req.url, bag))))
  for (const own of [0, 0, 1, 0, 1]) {
    const value = await logIn(cluster, ports[own]!, names[own]!)
    for (const at of [0, 1]) t.is(await isAnn(ports[at]!, `${names[at]}=${value}`), at === own)
  }
})

for (const [title, serve] of SITES) {
  test(`${title}: a token of the application that has the session id does not close the session`, async t => {
    const cluster = oneManager()
    const port = await serve(t, cluster, 'shop')
    const value = await logIn(cluster, port, 'shop')
    const [id = ''] = cluster.sessions.ids()
    t.true(await isAnn(port, `trace=${id}; csrf=${sign(id, 'another secret')}; shop=${value}`))
    t.true(await isAnn(port, `csrf=s:${sign(`${id}.token`, secret)}; shop=${value}`))
  })
}

/** Sites whose handler sets a second signed cookie with the session id, if the path has `copy`. */
const COPYING: readonly (readonly [string, Serve])[] = [
  [
    'express-session',
    (t, cluster, name) => {
      const options = { name, store: new TribelineStore({ cluster }), secret, resave: false, saveUninitialized: false }
      return serveWith(t, expressSession(options), (req, bag) => {
        if (req.url.includes('copy'))
          for (const id of ['replaced', req.sessionID]) req.res!.cookie('copy', `s:${sign(id, 'another secret')}`)
        return handle(req.url, bag)
      })
    },
  ],
  ...[fastifySession, fastifySession112].flatMap((library, at) =>
    [true, false].map((rolling): [string, Serve] => [
      `@fastify/session 11.${at + 1} with rolling: ${rolling}`,
      async (t, cluster, cookieName) => {
        const app = fastify({ forceCloseConnections: true })
        const store = new FastifySessionStore({ cluster })
        await app.register(routeCookie, { cluster, secret })
        await app.register(fastifyCookie)
        await app.register(library, { secret, store, cookieName, rolling, cookie: { secure: false } })
        app.get('/*', async (request, reply) => {
          const { session } = request as unknown as { session: Bag }
          if (request.url.includes('copy')) reply.setCookie('copy', sign(session.sessionId as string, secret))
          return handle(request.url, session)
        })
        await app.listen({ port: 0, host: '127.0.0.1' })
        t.teardown(() => app.close())
        return portWithoutTimeouts(app.server)
      },
    ]),
  ),
]

for (const [title, serve] of COPYING) {
  test(`${title}: a second signed cookie that the application sets does not close the session`, async t => {
    const cluster = oneManager()
    const [shop, restarted, office] = await Promise.all(['shop', 'shop', 'office'].map(name => serve(t, cluster, name)))
    // The store learns the name of its cookie from the second of these.
    for (const paths of [['/login-and-copy'], ['/login', '/copy'], ['/login-and-copy']]) {
      const browser = new Browser(shop!)
      for (const path of paths) {
        await browser.get(path)
        while ([...cluster.sessions].some(one => opensUnder(one, 'another'))) await nextTurn()
      }
      const [value, copy] = ['shop', 'copy'].map(name => browser.cookies.get(name))
      t.truthy(copy)
      for (const port of [shop!, restarted!]) t.true(await isAnn(port, `shop=${value}; copy=${copy}`), paths.join())
      for (const _ of ['first', 'again']) t.false(await isAnn(office!, `shop=${value}; copy=${copy}; office=${value}`))
    }
  })
}

test('a store records a second cookie even if the session is tied to its name only later', async t => {
  const cluster = oneManager()
  const port = await COPYING[0]![1](t, cluster, 'shop')
  const value = await logIn(cluster, port, 'shop')
  const bind = async (name: Uint8Array | undefined): Promise<void> => {
    const [session] = cluster.sessions
    session!.setReserved('\u0000name', name)
    await cluster.sessions.commit(session!)
  }
  await bind(undefined)
  await httpGet(port, '/copy', { cookie: `shop=${value}` })
  await bind(Buffer.from('shop'))
  t.true(await isAnn(port, `shop=${value}; copy=${value}`))
})

const copyOf = (req: Request): Response => req.res!.cookie('copy', `s:${sign(req.sessionID, 'another secret')}`)

/** A site with express-session, and with middleware before and after it. */
function serveBetween(
  t: ExecutionContext,
  cluster: ManagerFixture,
  before: (req: Request) => unknown,
  after: typeof before,
) {
  const store = new TribelineStore({ cluster })
  const session = expressSession({ name: 'shop', store, secret, resave: false, saveUninitialized: false })
  const all: RequestHandler = (req, res, next) => {
    before(req)
    session(req, res, async () => {
      await after(req)
      next()
    })
  }
  return serveWith(t, all, (req, bag) => handle(req.url, bag))
}

/** Whether the request that follows a login at once has its user. */
async function staysLoggedIn(port: number): Promise<boolean> {
  const browser = new Browser(port)
  await browser.get('/login')
  return (await browser.get('/')).text.includes('"ann"')
}

for (const odd of ['aborted', 'insecure']) {
  test(`an ${odd} response that has only the second cookie does not break later logins`, async t => {
    const closed = Promise.withResolvers<void>()
    const after = async (req: Request): Promise<void> => {
      copyOf(req)
      if (req.url !== '/login-oddly') return
      // express-session sets no secure cookie over plain HTTP.
      req.session.cookie.secure = odd === 'insecure'
      await new Promise(done => req.session.save(done))
      req.res!.once('close', closed.resolve)
      if (odd === 'insecure') return
      req.socket.destroy()
      await closed.promise
    }
    const port = await serveBetween(t, oneManager(), () => {}, after)
    await Promise.allSettled([httpGet(port, '/login-oddly', {}), closed.promise])
    for (const _ of ['first', 'later']) t.true(await staysLoggedIn(port))
  })
}

test('a store records a second cookie before the headers are made, so that routeCookie can name that write', async t => {
  const cluster = oneManager()
  const recorded: boolean[] = []
  const before = (req: Request): void =>
    beforeHeaders(req.res!, () => recorded.push([...cluster.sessions].some(one => hasCookie(one, 'copy'))))
  const port = await serveBetween(t, cluster, before, req => req.url === '/copy' && copyOf(req))
  await httpGet(port, '/copy', { cookie: `shop=${await logIn(cluster, port, 'shop')}` })
  t.deepEqual(recorded, [false, true])
})

test('a store records a second cookie that a hook of earlier middleware sets', async t => {
  const cluster = oneManager()
  let setsCopy = false
  const before = (req: Request): void => beforeHeaders(req.res!, () => setsCopy && copyOf(req))
  const port = await serveBetween(t, cluster, before, () => {})
  const value = await logIn(cluster, port, 'shop')
  setsCopy = true
  t.true(await staysLoggedIn(port))
  t.true(await isAnn(port, `shop=${value}`))
  t.true(await isAnn(port, `shop=${value}; copy=${value}`))
})

test('a renamed cookie that express-session sends back is not recorded while the session is tied to no name', async t => {
  const cluster = oneManager()
  const value = await logIn(cluster, await COPYING[0]![1](t, cluster, 'shop'), 'shop')
  const [session] = cluster.sessions
  session!.setReserved('\u0000name', undefined)
  await cluster.sessions.commit(session!)
  const store = new TribelineStore({ cluster })
  const office = expressSession({
    name: 'office',
    store,
    secret,
    rolling: true,
    resave: false,
    saveUninitialized: false,
  })
  t.true(await isAnn(await serveWith(t, office, (req, bag) => handle(req.url, bag)), `office=${value}`))
  t.false(hasCookie(cluster.sessions.find(session!.id)!, 'office'))
})

test('a store finds a renamed cookie that only an earlier middleware has decoded', async t => {
  const cluster = oneManager()
  const serve = (name: string): Promise<number> => {
    const options = { name, store: new TribelineStore({ cluster }), secret, resave: false, saveUninitialized: false }
    const session = expressSession(options)
    const decode: RequestHandler = (req, res, next) => {
      req.cookies = { [name]: Buffer.from(req.headers.cookie?.slice('hex='.length) ?? '', 'hex').toString() }
      session(req, res, next)
    }
    return serveWith(t, decode, (req, bag) => handle(req.url, bag))
  }
  const [shop, office] = await Promise.all([serve('shop'), serve('office')])
  const cookie = `hex=${Buffer.from(decodeURIComponent(await logIn(cluster, shop, 'shop'))).toString('hex')}`
  t.deepEqual([await isAnn(shop, cookie), await isAnn(office, cookie)], [true, false])
})

test('a store that two middlewares share never ties a session to the other name', async t => {
  const cluster = oneManager()
  const store = new TribelineStore({ cluster })
  const [shop, office] = ['shop', 'office'].map(name =>
    expressSession({ name, store, secret, resave: false, saveUninitialized: false }),
  )
  await logIn(cluster, await serveWith(t, shop!, (req, bag) => handle(req.url, bag)), 'shop')
  const opens: boolean[] = []
  cluster.sessions.on('created', ({ id }) => opens.push(opensUnder(cluster.sessions.find(id)!, 'office')))
  await logIn(cluster, await serveWith(t, office!, (req, bag) => handle(req.url, bag)), 'office')
  t.deepEqual(opens, [true])
})

test('@fastify/session 11.2 refuses a renamed cookie in the form of earlier releases', async t => {
  const cluster = oneManager()
  const [earlier, later] = ['@fastify/session', '@fastify/session 11.2'].map(title => new Map(SITES).get(title))
  const value = await logIn(cluster, await earlier!(t, cluster, 'shop'), 'shop')
  for (const name of ['office', 'shop'])
    t.is(await isAnn(await later!(t, cluster, name), `${name}=${value}`), name === 'shop')
})
