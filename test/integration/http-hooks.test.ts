import { AsyncLocalStorage } from 'node:async_hooks'
import test, { type ExecutionContext } from 'ava'
import type { RequestHandler } from 'express'
import theirs from 'express-session'
import fastify from 'fastify'
import sinon from 'sinon'
import * as store from '../../lib/http/express.js'
import session from '../../lib/http/express-session.js'
import { fastifySession } from '../../lib/http/fastify.js'
import { clusterSession, type RequestSession, sessionOf } from '../../lib/http/index.js'
import type { Cluster } from '../../lib/index.js'
import { Browser, secret } from '../conformance/adapter-suite.js'
import { call, serveWith } from '../conformance/drop-in.js'
import { type Mount, mounts } from '../conformance/mounts.js'
import { libraryCopy } from '../helpers/library-copy.js'
import { loopbackGroup, until } from '../helpers/loopback-cluster.js'
import { oneManager } from '../helpers/session-managers.js'

const other = libraryCopy<typeof session>('http/express-session.js')
const otherStore = libraryCopy<typeof store>('http/express.js')

/** With a peer, responses wait for its acknowledgement. */
async function memberWithPeer(t: ExecutionContext): Promise<Cluster> {
  const start = loopbackGroup(t)
  const [a, b] = await Promise.all([start('a'), start('b')])
  const probe = a.sessions.create()
  await until(() => b.sessions.find(probe.id) !== undefined)
  return a
}

function withStore(options: store.TribelineStoreOptions): RequestHandler {
  return theirs({ secret, store: new store.TribelineStore(options), resave: false, saveUninitialized: false })
}

test('two copies of the library share one Express, and see the sessions of each other', async t => {
  const cluster = await memberWithPeer(t)
  for (const middleware of [session, other, clusterSession, session]) {
    const port = await serveWith(t, middleware({ cluster, secret }), (req, bag) => {
      bag['visits'] = Number(bag['visits'] ?? 0) + 1
      return [session, other].map(({ sessionOf }) => sessionOf(req)?.get('visits'))
    })
    const browser = new Browser(port)
    t.is((await browser.get('/')).text, '[1,1]')
    t.is((await browser.get('/')).text, '[2,2]')
  }
})

test('sessionOf finds the session of a store from another copy', async t => {
  const port = await serveWith(t, withStore({ cluster: oneManager() }), async (req, bag) => {
    bag['visits'] = 1
    await call(req.session, 'save')
    return otherStore.sessionOf(req)?.get('visits')
  })
  t.is((await new Browser(port).get('/')).text, '1')
})

test.serial('an end that throws after it has waited breaks only its response', async t => {
  const cluster = await memberWithPeer(t)
  const warn = sinon.stub(process, 'emitWarning')
  t.teardown(() => warn.restore())
  for (const middleware of [
    session({ cluster, secret }),
    clusterSession({ cluster, secret }),
    withStore({ cluster }),
  ]) {
    const port = await serveWith(t, middleware, (req, bag, res) => {
      bag['path'] = req.path
      if (req.path === '/') return 1
      req.session.save(() => {})
      res.statusCode = 5
      return 0
    })
    const browser = new Browser(port)
    await browser.get('/')
    await t.throwsAsync(browser.get('/invalid'))
    t.is((await browser.get('/')).text, '1')
  }
  const calls = warn.getCalls()
  t.is(
    calls.filter(call => call.calledWithMatch('Invalid status code', { code: 'TRIBELINE_RESPONSE_FAILED' })).length,
    1,
  )
})

test('the stream of a login closes if its connection is ended while it waits for the other members', async t => {
  const middleware = withStore({ cluster: await memberWithPeer(t) })
  let isClosed = false
  const port = await serveWith(t, middleware, async (req, bag, res) => {
    bag['passport'] = {}
    if (req.path === '/') return 0
    await call(req.session, 'regenerate')
    Object.assign(req.session, { passport: { user: 'ann' } })
    await call(req.session, 'save')
    res.on('close', () => (isClosed = true)).flushHeaders()
    // As Node does if the client has gone.
    req.socket.end()
    return await new Promise(() => {})
  })
  const browser = new Browser(port)
  await browser.get('/')
  await t.throwsAsync(browser.get('/login'))
  await until(() => isClosed)
})

test.serial('a function on the session of the replacement for express-session gives a warning', async t => {
  const warn = sinon.stub(process, 'emitWarning')
  t.teardown(() => warn.restore())
  const port = await serveWith(t, session({ cluster: oneManager(), secret }), (_req, bag) => {
    bag['greet'] = () => 'hello'
    return typeof bag['greet']
  })
  t.is((await new Browser(port).get('/')).text, '"function"')
  t.true(warn.calledWithMatch('"greet"', { code: 'TRIBELINE_FUNCTION_ATTRIBUTE' }))
})

test.serial('with Fastify, each of parallel requests keeps its async context, also under fake timers', async t => {
  const context = new AsyncLocalStorage<string>()
  const app = fastify().addHook('onRequest', ({ url }, _reply, next) => context.run(url, next))
  await app.register(fastifySession, { cluster: oneManager(), secret })
  app.get('/*', async () => context.getStore())
  await app.ready()
  const timers = sinon.useFakeTimers({ toFake: ['setImmediate'] })
  t.teardown(() => timers.restore())
  const bodies = await Promise.all(['/a', '/b'].map(async url => (await app.inject(url)).body))
  t.deepEqual(bodies, ['/a', '/b'])
})

// A process gives that warning only once, so this test is first.
test.serial('with a store, logins and logouts in turn lead to no warning about new ids', async t => {
  const warn = sinon.stub(process, 'emitWarning')
  t.teardown(() => warn.restore())
  const { serve } = mounts.find(({ name }) => name === 'express-session') as Mount
  // As Passport logs out.
  const browser = new Browser(
    await serve(t, { cluster: await memberWithPeer(t) }, async (url, session) => {
      if (url !== '/logout') return
      delete session.passport
      await call(session, 'save')
      await call(session, 'regenerate')
    }),
  )
  for (let count = 0; count < 24; count++) await browser.get(count % 2 === 0 ? '/?passport={"user":"ann"}' : '/logout')
  t.false(warn.calledWithMatch('new session id'))
})

test.serial('a new id in every request leads to a warning, and a few new ids do not', async t => {
  const warn = sinon.stub(process, 'emitWarning')
  t.teardown(() => warn.restore())
  const cluster = await memberWithPeer(t)
  const port = await serveWith(t, clusterSession({ cluster, secret }), async req => {
    const session = sessionOf(req)
    if (req.url === '/login') await session?.regenerate().login('ann')
    else if (req.url === '/regenerate') session?.regenerate().set('cart', 'tea')
    else await session?.set('cart', 'tea').changeId()
    return 'done'
  })
  // Passport gives a new id at each login and at each logout.
  const user = new Browser(port)
  for (let count = 0; count < 12; count++) await user.get(count % 2 === 0 ? '/login' : '/regenerate')
  const browser = new Browser(port)
  const warnsAfter = async (requests: number): Promise<boolean> => {
    for (let count = 0; count < requests; count++) await browser.get(count % 2 === 0 ? '/' : '/regenerate')
    return warn.calledWithMatch('new session id', { code: 'TRIBELINE_ID_CHANGES' })
  }
  t.deepEqual([await warnsAfter(10), await warnsAfter(2)], [false, true])
})

test.serial('regenerate warns if it keeps the user and drops the login, and only then', async t => {
  const warn = sinon.stub(process, 'emitWarning')
  t.teardown(() => warn.restore())
  const cluster = await memberWithPeer(t)
  const port = await serveWith(t, clusterSession({ cluster, secret }), async req => {
    const [, keep = '', again] = req.url.split('/')
    const first = Object.assign(sessionOf(req) as RequestSession, { user: { id: 'ann' }, cart: 'tea' })
    await first.login('ann')
    const next = first.regenerate([keep])
    if (again !== undefined) await next.login('ann')
    return 'done'
  })
  const warnsAt = async (path: string): Promise<boolean> => {
    t.is((await new Browser(port).get(path)).status, 200)
    return warn.calledWithMatch('endAll', { code: 'TRIBELINE_PRINCIPAL_DROPPED' })
  }
  t.deepEqual([await warnsAt('/cart'), await warnsAt('/user/again'), await warnsAt('/user')], [false, false, true])
})
