import { createServer, type RequestListener } from 'node:http'
import type { AddressInfo } from 'node:net'
import { Authenticator } from '@fastify/passport'
import test, { type ExecutionContext } from 'ava'
import flash from 'connect-flash'
import express from 'express'
import fastify from 'fastify'
import Koa from 'koa'
import koaPassport from 'koa-passport'
import passport from 'passport'
import { Strategy } from 'passport-local'
import dropIn from '../../lib/web/http/express-session.js'
import { fastifySession, sessionOf as sessionOfFastify } from '../../lib/web/http/fastify.js'
import { clusterSession, type SessionHandler, sessionOf } from '../../lib/web/http/index.js'
import { koaSession, sessionOf as sessionOfKoa } from '../../lib/web/http/koa.js'
import type { SessionHost } from '../../lib/web/http/requests/session-host.js'
import { loopbackGroup } from '../helpers/loopback-cluster.js'
import { oneManager, twoManagers } from '../helpers/session-managers.js'
import { userMembers } from '../helpers/user-members.js'
import { Browser, SID, secret } from './adapter-suite.js'

/** An application with a login by Passport: `/login`, `/logout`, `/add`, and what a client is shown at `/`. */
type Serve = (t: ExecutionContext, cluster: SessionHost) => Promise<number>

interface User {
  readonly name: string
}

const local = (): Strategy =>
  new Strategy((username, password, done) => {
    if (password === 'fault') done(new Error('no database'))
    else done(null, password === 'open' ? { name: username } : false, REFUSED)
  })

/** With the type, which @fastify/passport wants to see, and the types of Passport do not know. */
const REFUSED = { type: 'error', message: 'wrong password' }

const keeps = (url: string): boolean => url.includes('keep')

async function listen(t: ExecutionContext, listener: RequestListener): Promise<number> {
  const server = createServer(listener)
  await new Promise<void>(resolve => server.listen(0, '127.0.0.1', resolve))
  t.teardown(() => {
    server.close()
    server.closeAllConnections()
  })
  return (server.address() as AddressInfo).port
}

const onExpress =
  (middleware: (cluster: SessionHost) => SessionHandler): Serve =>
  (t, cluster) => {
    const auth = new passport.Passport()
    auth.use(local())
    auth.serializeUser((user, done) => done(null, (user as User).name))
    auth.deserializeUser((name, done) => done(null, { name }))
    const app = express()
    app.use(middleware(cluster))
    app.use(flash())
    app.use(auth.session())
    app.get('/login', (req, res, next) => {
      auth.authenticate('local', {
        successRedirect: '/',
        failureRedirect: '/',
        failureFlash: true,
        keepSessionInfo: keeps(req.url),
      })(req, res, next)
    })
    app.get('/logout', (req, res, next) => {
      req.logout({ keepSessionInfo: keeps(req.url) }, error => (error ? next(error) : res.redirect('/')))
    })
    app.get('/add', (req, res) => {
      const session = sessionOf(req)!
      session.cart = [...(session.cart ?? []), 'apples']
      res.end()
    })
    app.get('/', (req, res) => {
      const user = req.user as User | undefined
      res.json({ user: user?.name, cart: sessionOf(req)?.cart, told: req.flash('error') })
    })
    return listen(t, app)
  }

const onFastify: Serve = async (t, cluster) => {
  const auth = new Authenticator()
  auth.use(local() as never)
  auth.registerUserSerializer(async (user: User) => user.name)
  auth.registerUserDeserializer(async (name: string) => ({ name }))
  const app = fastify()
  await app.register(fastifySession, { cluster, secret })
  await app.register(auth.initialize())
  await app.register(auth.secureSession())
  for (const keep of ['', '/keep']) {
    const options = { successRedirect: '/', failureRedirect: '/', failureFlash: true, keepSessionInfo: keep !== '' }
    app.get(`/login${keep}`, { preValidation: auth.authenticate('local', options) }, () => {})
  }
  app.get('/logout', async (request, reply) => {
    await request.logout()
    return reply.redirect('/')
  })
  app.get('/add', async request => {
    const session = sessionOfFastify(request)!
    session.cart = [...(session.cart ?? []), 'apples']
    return ''
  })
  app.get('/', async (request, reply) => {
    const user = request.user as User | undefined
    return { user: user?.name, cart: sessionOfFastify(request)?.cart, told: reply.flash('error') }
  })
  t.teardown(() => app.close())
  await app.listen({ port: 0, host: '127.0.0.1' })
  return (app.server.address() as AddressInfo).port
}

const onKoa: Serve = (t, cluster) => {
  const auth = new koaPassport.KoaPassport()
  auth.use(local())
  auth.serializeUser((user, done) => done(null, (user as User).name))
  auth.deserializeUser((name, done) => done(null, { name }))
  const app = new Koa()
  app.silent = true
  app.use(koaSession({ cluster, secret }))
  app.use(auth.initialize())
  app.use(auth.session())
  app.use(async (ctx, next) => {
    const session = sessionOfKoa(ctx)!
    const keepSessionInfo = keeps(ctx.url)
    if (ctx.path === '/login') {
      const options = { successRedirect: '/', failureRedirect: '/', failureMessage: true, keepSessionInfo }
      return auth.authenticate('local', options)(ctx, next)
    }
    if (ctx.path === '/logout') {
      await (ctx.logout as (options: object) => Promise<void>)({ keepSessionInfo })
      return ctx.redirect('/')
    }
    if (ctx.path === '/add') {
      session.cart = [...(session.cart ?? []), 'apples']
      ctx.body = ''
      return
    }
    const { messages } = session
    delete session.messages
    ctx.body = { user: (ctx.state.user as User | undefined)?.name, cart: session.cart, told: messages ?? [] }
  })
  return listen(t, app.callback())
}

async function shown(browser: Browser): Promise<unknown> {
  return JSON.parse((await browser.get('/')).text)
}

const applications = {
  Express: onExpress(cluster => clusterSession({ cluster, secret })),
  'tribeline/express-session': onExpress(cluster => dropIn({ cluster, secret, name: SID, saveUninitialized: false })),
  Fastify: onFastify,
  Koa: onKoa,
}

for (const [name, serve] of Object.entries(applications)) {
  test(`${name}: after a login with Passport the session has a new id and the next request knows the user`, async t => {
    const cluster = oneManager()
    const browser = new Browser(await serve(t, cluster))
    await browser.get('/add')
    const before = browser.cookies.get(SID)
    t.deepEqual(await shown(browser), { cart: ['apples'], told: [] })
    t.is((await browser.get('/login?username=ann&password=open')).status, 302)
    t.not(browser.cookies.get(SID), before)
    t.deepEqual(await shown(browser), { user: 'ann', told: [] })
    t.is(cluster.sessions.size, 1, 'the old session has ended')
  })

  test(`${name}: a login with Passport keeps the attributes with keepSessionInfo`, async t => {
    const browser = new Browser(await serve(t, oneManager()))
    await browser.get('/add')
    const keep = name === 'Fastify' ? '/login/keep?' : '/login?keep&'
    await browser.get(`${keep}username=ann&password=open`)
    t.deepEqual(await shown(browser), { user: 'ann', cart: ['apples'], told: [] })
  })

  test(`${name}: after a logout with Passport no member accepts the old cookie`, async t => {
    const [one, two] = twoManagers()
    const [port, other] = [await serve(t, one), await serve(t, two)]
    const browser = new Browser(port)
    await browser.get('/login?username=ann&password=open')
    const thief = new Browser(other, browser.cookies)
    t.like(await shown(thief), { user: 'ann' })
    t.is((await browser.get('/logout')).status, 302)
    t.deepEqual(await shown(browser), { told: [] })
    t.deepEqual(await shown(thief), { told: [] })
  })

  test(`${name}: endAll ends a login with Passport`, async t => {
    const [cluster] = userMembers()
    const browser = new Browser(await serve(t, cluster))
    await browser.get('/login?username=ann&password=open')
    t.is(cluster.users.count('ann'), 1)
    await cluster.users.endAll('ann')
    t.deepEqual(await shown(browser), { told: [] })
  })

  test(`${name}: a refused login with Passport shows its message once, and an error reaches the application`, async t => {
    const browser = new Browser(await serve(t, oneManager()))
    t.is((await browser.get('/login?username=ann&password=wrong')).status, 302)
    t.deepEqual(await shown(browser), { told: ['wrong password'] })
    t.deepEqual(await shown(browser), { told: [] })
    t.is((await browser.get('/login?username=ann&password=fault')).status, 500)
  })
}

for (const [name, serve] of Object.entries(applications).filter(([name]) => name !== 'Fastify')) {
  test(`${name}: a logout with Passport keeps the other attributes with keepSessionInfo`, async t => {
    const browser = new Browser(await serve(t, oneManager()))
    await browser.get('/login?username=ann&password=open')
    await browser.get('/add')
    await browser.get('/logout?keep')
    t.deepEqual(await shown(browser), { cart: ['apples'], told: [] })
  })
}

for (const manager of ['delta', 'backup'] as const) {
  test(`maxSessions refuses a second login by Passport, with ${manager}`, async t => {
    const users = { maxSessions: 1, whenFull: 'refuse' } as const
    const cluster = await loopbackGroup(t)('a', { users, sessions: { manager }, replication: { joinTimeoutMs: 0 } })
    const auth = new passport.Passport()
    auth.serializeUser((user, done) => done(null, (user as User).name))
    auth.deserializeUser((name: string, done) => done(null, { name }))
    const app = express().use(dropIn({ cluster, secret, saveUninitialized: false, onError() {} }), auth.session())
    app.get('/login', (req, res) => req.login({ name: 'ann' }, error => res.send(error?.code ?? 'in')))
    // The session is written when the response ends.
    app.get('/unsaved', (req, res) => res.send(void Object.assign(req.session, { passport: { user: req.query.name } })))
    app.get('/', (req, res) => res.send((req.user as User | undefined)?.name ?? 'nobody'))
    const port = await listen(t, app)
    const visit = async (path: string): Promise<unknown[]> => {
      const browser = new Browser(port)
      const { status, text } = await browser.get(path)
      return [status, text, (await browser.get('/')).text]
    }
    t.deepEqual(await visit('/login'), [200, 'in', 'ann'])
    t.deepEqual(await visit('/login'), [200, 'LOGIN_REFUSED', 'nobody'])
    t.deepEqual(await visit('/unsaved?name=ann'), [500, '', 'nobody'])
    t.deepEqual(await visit('/unsaved?name=bob'), [200, '', 'bob'])
    t.deepEqual([...cluster.users.principals()].sort(), ['ann', 'bob'])
  })
}
