import { createServer, type RequestListener } from 'node:http'
import { Authenticator } from '@fastify/passport'
import type { ExecutionContext } from 'ava'
import flash from 'connect-flash'
import express from 'express'
import fastify from 'fastify'
import Koa from 'koa'
import koaPassport from 'koa-passport'
import passport from 'passport'
import { Strategy } from 'passport-local'
import dropIn from '../../lib/http/express-session.js'
import { fastifySession, sessionOf as sessionOfFastify } from '../../lib/http/fastify.js'
import { clusterSession, type SessionHandler, sessionOf } from '../../lib/http/index.js'
import { koaSession, sessionOf as sessionOfKoa } from '../../lib/http/koa.js'
import type { SessionHost } from '../../lib/http/requests/session-host.js'
import { portWithoutTimeouts } from '../helpers/http-client.js'
import { SID, secret } from './adapter-suite.js'

/** An application with a login by Passport: `/login`, `/logout`, `/add`, and what a client is shown at `/`. */
type Serve = (t: ExecutionContext, cluster: SessionHost) => Promise<number>

export interface User {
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

export async function listen(t: ExecutionContext, listener: RequestListener): Promise<number> {
  const server = createServer(listener)
  await new Promise<void>(resolve => server.listen(0, '127.0.0.1', resolve))
  t.teardown(() => {
    server.close()
    server.closeAllConnections()
  })
  return portWithoutTimeouts(server)
}

export const onExpress: (middleware: (cluster: SessionHost) => SessionHandler) => Serve =
  middleware => (t, cluster) => {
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
      req.logout({ keepSessionInfo: keeps(req.url) }, error => {
        if (error) return next(error)
        if (req.url.includes('flash')) req.flash('info', 'bye')
        res.redirect('/')
      })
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
  return portWithoutTimeouts(app.server)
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

export const applications: Record<string, Serve> = {
  Express: onExpress(cluster => clusterSession({ cluster, secret })),
  'tribeline/express-session': onExpress(cluster => dropIn({ cluster, secret, name: SID, saveUninitialized: false })),
  Fastify: onFastify,
  Koa: onKoa,
}
