import { once } from 'node:events'
import { createServer, type RequestListener, type ServerResponse } from 'node:http'
import { connect, createServer as createHttp2Server } from 'node:http2'
import type { AddressInfo } from 'node:net'
import { fileURLToPath } from 'node:url'
import test, { type ExecutionContext } from 'ava'
import express, { type Request, type Response } from 'express'
import session from 'express-session'
import { SessionUnavailableError } from '../../lib/base/errors.js'
import { routeCookie, TribelineStore } from '../../lib/http/express.js'
import { clusterSession, sessionOf } from '../../lib/http/index.js'
import type { RequestSession } from '../../lib/http/requests/use/request-session.js'
import { ignorable } from '../../lib/sessions/session/temporary.js'
import { portWithoutTimeouts } from '../helpers/http-client.js'
import { oneManager } from '../helpers/session-managers.js'
import { Browser, secret, unreadable } from './adapter-suite.js'
import { cartAt } from './front-ends.js'

/** A member that loses each write a moment after it was made, from the call of `lose` on. */
function losingMember() {
  const cluster = oneManager()
  const lose = (): void => {
    const lost = (): Promise<never> =>
      ignorable(new Promise((_, reject) => setTimeout(reject, 20, new SessionUnavailableError())))
    Object.assign(cluster.sessions, { commit: lost })
    cluster.sessions.logouts.endSession = lost
  }
  return { cluster, lose }
}

async function browserAt(t: ExecutionContext, listener: RequestListener): Promise<(path: string) => Promise<string>> {
  const server = createServer(listener).listen(0, '127.0.0.1')
  await once(server, 'listening')
  t.teardown(() => server.close().closeAllConnections())
  const browser = new Browser(0)
  return path => cartAt(browser, portWithoutTimeouts(server), path)
}

const plain: Record<string, [expected: string, handle: (session: RequestSession, res: ServerResponse) => unknown]> = {
  'a destroy that nobody awaits': ['503', (session, res) => [session.destroy(), res.end()]],
  'a change before flushed headers': [
    'broken',
    (session, res) => [session.set('n', 1), res.writeHead(204).flushHeaders()],
  ],
  'a change before a handler that responds if nobody has': [
    '503',
    (session, res) => [session.set('n', 1), res.end(), res.headersSent || res.writeHead(404).flushHeaders()],
  ],
  'a regenerate': ['503', (session, res) => [session.regenerate(), res.end()]],
  'a save whose error is ignored': ['503', (session, res) => [session.set('n', 1), session.save(() => res.end())]],
  'a change before writeHead': ['broken', (session, res) => [session.set('n', 1), res.writeHead(200).end()]],
  'a change before a whole body of known length': [
    'broken',
    (session, res) => [session.set('n', 1), res.writeHead(200, { 'Content-Length': 2 }).write('ok')],
  ],
}
for (const [title, [expected, handle]] of Object.entries(plain)) {
  test(`node:http: ${title} gets no success if it is lost`, async t => {
    const { cluster, lose } = losingMember()
    const withSession = clusterSession({ cluster, secret })
    const get = await browserAt(t, (req, res) =>
      withSession(req, res, () =>
        req.url === '/begin' ? res.end(sessionOf(req)?.set('n', 0).id) : handle(sessionOf(req)!, res),
      ),
    )
    t.is(await get('/begin'), 'none')
    lose()
    t.is(await get('/'), expected)
  })
}

test('node:http: a change that cannot be stored replaces the status of writeHead, unless that is an error itself', async t => {
  const withSession = clusterSession({ cluster: oneManager(), secret, onError: () => {} })
  const get = await browserAt(t, (req, res) =>
    withSession(req, res, () => {
      sessionOf(req)?.set('bad', unreadable)
      res.writeHead(Number(req.url?.slice(1)), { Location: '/', 'Content-Length': 2 }).end('ok')
    }),
  )
  t.deepEqual([await get('/200'), await get('/302'), await get('/413')], ['500', '500', '413'])
})

const change = (req: Request): Request['session'] => Object.assign(req.session, { n: 1 })
const stock: Record<string, [expected: string, handle: (req: Request, res: Response) => unknown]> = {
  'a change': ['broken', (req, res) => [change(req), res.send('ok')]],
  'a change before writeHead': ['broken', (req, res) => [change(req), res.writeHead(200).end('ok')]],
  'a change before two calls of end': ['broken', (req, res) => [change(req), res.send('ok'), res.end()]],
  'a change before sendFile': [
    'broken',
    (req, res) => [change(req), res.sendFile(fileURLToPath(import.meta.url), { dotfiles: 'allow' })],
  ],
  'a change behind middleware that has taken res.end': [
    'broken',
    (req, res) => {
      const { end } = res
      change(req)
      Reflect.apply(end, res.writeHead(302), [])
    },
  ],
  'a save that nobody waits for': ['503', (req, res) => [change(req).save(), res.send('ok')]],
  'a destroy that nobody waits for': ['503', (req, res) => [req.session.destroy(() => {}), res.redirect('/')]],
  'a destroy whose error is ignored': ['503', (req, res) => req.session.destroy(() => res.send('bye'))],
  'a session that is unset': ['broken', (req, res) => [Object.assign(req, { session: null }), res.send('bye')]],
  'a regenerate whose error is ignored': ['503', (req, res) => req.session.regenerate(() => res.send('ok'))],
}
for (const [title, [expected, handle]] of Object.entries(stock)) {
  for (const routes of [false, true]) {
    test(`express-session${routes ? ' with routeCookie' : ''}: ${title} gets no success if it is lost`, async t => {
      const { cluster, lose } = losingMember()
      const app = express().set('env', 'test')
      if (routes) app.use(routeCookie({ cluster, secret }))
      app.use(
        session({
          secret,
          store: new TribelineStore({ cluster }),
          resave: false,
          saveUninitialized: false,
          unset: 'destroy',
        }),
      )
      app.get('/begin', (req, res) => void res.json(Object.assign(req.session, { cart: 'old' })))
      app.get('/', (req, res) => void handle(req, res))
      const get = await browserAt(t, app)
      t.is(await get('/begin'), 'old')
      lose()
      t.is(await get('/'), expected)
    })
  }
}

test('HTTP/2: a change that is lost after the headers resets the stream', async t => {
  const { cluster, lose } = losingMember()
  const withSession = clusterSession({ cluster, secret })
  const listener: RequestListener = (req, res) =>
    withSession(req, res, () => [sessionOf(req)?.set('n', 1), res.writeHead(200).end()])
  const server = createHttp2Server(listener as never).listen(0, '127.0.0.1')
  await once(server, 'listening')
  const client = connect(`http://127.0.0.1:${(server.address() as AddressInfo).port}`)
  t.teardown(() => void [client.destroy(), server.close()])
  lose()
  await t.throwsAsync(once(client.request().resume(), 'close'), { code: 'ERR_HTTP2_STREAM_ERROR' })
})
