import { once } from 'node:events'
import type { Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { serve } from '@hono/node-server'
import test from 'ava'
import { Hono } from 'hono'
import { type HonoSession, honoSession } from '../../../../lib/http/hono.js'
import { Browser, SID, secret } from '../../../conformance/adapter-suite.js'
import { oneManager } from '../../../helpers/session-managers.js'

test('Hono: responses with immutable headers get their cookies, and a text keeps its length', async t => {
  const app = new Hono<HonoSession>().use(honoSession({ cluster: oneManager(), secret }))
  app.get('/plain', c => c.text('prices'))
  app.use((c, next) => {
    c.var.session.asked = true
    return next()
  })
  app.get('/proxied', c => fetch(new URL('/plain', c.req.url)))
  app.get('/redirect', c => Response.redirect(new URL('/plain', c.req.url), 302))
  const server = serve({ fetch: app.fetch, port: 0, hostname: '127.0.0.1' })
  await once(server, 'listening')
  t.teardown(() => void (server as Server).close().closeAllConnections())
  const { port } = server.address() as AddressInfo
  for (const [path, status] of [
    ['/proxied', 200],
    ['/redirect', 302],
  ] as const) {
    const browser = new Browser(port)
    t.is((await browser.get(path)).status, status)
    t.true(browser.cookies.has(SID))
  }
  t.is((await new Browser(port).get('/plain')).headers.get('content-length'), '6')
})

test('Hono: with another name, the variable `session` is left to other libraries', async t => {
  const cluster = oneManager()
  const app = new Hono<HonoSession<'visit'> & { Variables: { session: null } }>()
  app.use(honoSession({ cluster, secret, variable: 'visit' }))
  app.get('/', c => {
    c.set('session', null)
    c.var.visit.n = 1
    return c.text('')
  })
  await app.request('/')
  t.deepEqual(
    [...cluster.sessions].map(session => session.get('n')),
    [1],
  )
})

test('Hono: a mounted application shares the session of its request', async t => {
  const cluster = oneManager()
  const sessions = honoSession({ cluster, secret })
  const inner = new Hono<HonoSession>().use(sessions).get('*', c => c.json((c.var.session.inner = 2)))
  const app = new Hono<HonoSession>().use(sessions).get('*', c => {
    c.var.session.outer = 1
    return inner.fetch(c.req.raw)
  })
  await app.request('/')
  t.deepEqual(
    [...cluster.sessions].map(session => session.names()),
    [['outer', 'inner']],
  )
})
