import { once } from 'node:events'
import { type ClientRequest, type IncomingMessage, request } from 'node:http'
import type { Readable } from 'node:stream'
import fastifyCookie from '@fastify/cookie'
import test, { type ExecutionContext } from 'ava'
import fastify from 'fastify'
import sinon from 'sinon'
import { FastifySessionStore } from '../../../../lib/http/fastify.js'
import { HistoryTable } from '../../../../lib/sessions/session/ids/history-table.js'
import { IdHistory } from '../../../../lib/sessions/session/ids/id-history.js'
import { Browser } from '../../../conformance/adapter-suite.js'
import { fastifySession, fastifySession112 } from '../../../conformance/session-libraries.js'
import { portWithoutTimeouts } from '../../../helpers/http-client.js'
import { type ManagerFixture, oneManager } from '../../../helpers/session-managers.js'
import { userMembers } from '../../../helpers/user-members.js'

const secret = 'thirty-two characters at the very least'

type Session = Record<string, unknown> & Record<'destroy' | 'regenerate' | 'save', () => Promise<void>>

/** Answers an upload from a callback of its stream, which has the async context of the connection, not of the request. */
async function serve(t: ExecutionContext, { sessions }: ManagerFixture, hasPlugin: boolean): Promise<number> {
  const store = new FastifySessionStore({ sessions, readOnly: /^\/look/ })
  const app = fastify({ forceCloseConnections: true })
  if (hasPlugin) await app.register(store.plugin)
  await app.register(fastifyCookie)
  await app.register(fastifySession, { secret, store, cookie: { secure: false } })
  app.addContentTypeParser('*', (_request, payload, done) => done(null, payload))
  const sessionOf = (one: unknown): Session => (one as { session: Session }).session
  app.get('/begin', async one => Object.assign(sessionOf(one), { a: 0, b: 0 }))
  app.get('/fast', async one => Object.assign(sessionOf(one), { b: 1 }))
  app.get('/end', async one => sessionOf(one).destroy())
  app.get('/', async one => sessionOf(one))
  app.post('/*', (one, reply) => {
    sessionOf(one).a = 1
    const body = one.body as Readable
    body.resume().on('end', () => reply.send('done'))
  })
  await app.listen({ port: 0, host: '127.0.0.1' })
  t.teardown(() => app.close())
  return portWithoutTimeouts(app.server)
}

/** An upload of which the handler has seen the first part; to be ended by `finish`. */
async function upload(t: ExecutionContext, port: number, path: string, browser: Browser): Promise<ClientRequest> {
  const cookie = [...browser.cookies].map(pair => pair.join('=')).join('; ')
  const headers = { cookie, 'content-type': 'application/octet-stream', expect: '100-continue' }
  const req = request({ host: '127.0.0.1', port, path, method: 'POST', headers })
  t.teardown(() => req.destroy())
  req.flushHeaders()
  await once(req, 'continue')
  req.write('first')
  return req
}

async function finish(req: ClientRequest): Promise<number | undefined> {
  req.end('last')
  const [res] = (await once(req, 'response')) as [IncomingMessage]
  await once(res.resume(), 'end')
  return res.statusCode
}

for (const hasPlugin of [false, true]) {
  const how = hasPlugin ? 'with the store’s plugin' : 'without a plugin'

  test(`an answer from a stream’s callback loses no write and ends no logout, ${how}`, async t => {
    const cluster = oneManager()
    const port = await serve(t, cluster, hasPlugin)
    const browser = new Browser(port)
    await browser.get('/begin')
    let slow = await upload(t, port, '/upload', browser)
    await browser.get('/fast')
    t.is(await finish(slow), 200)
    t.like(JSON.parse((await browser.get('/')).text), { a: 1, b: 1 })
    slow = await upload(t, port, '/upload', browser)
    await browser.get('/end')
    await finish(slow)
    t.is(cluster.sessions.size, 0)
  })

  test(`an answer from a stream’s callback is read-only if its request is, ${how}`, async t => {
    const cluster = oneManager()
    const port = await serve(t, cluster, hasPlugin)
    const browser = new Browser(port)
    await browser.get('/begin')
    t.is(await finish(await upload(t, port, '/look', browser)), 500)
    t.like(JSON.parse((await browser.get('/')).text), { a: 0, b: 0 })
  })
}

type Handler = (url: string, current: () => Session) => unknown

/** With @fastify/session 11.2. Without `store` it uses its own, which shows what it expects of a store. */
async function serve112(
  t: ExecutionContext,
  store: FastifySessionStore | undefined,
  handler: Handler,
  more: object = {},
): Promise<number> {
  const app = fastify({ forceCloseConnections: true })
  await app.register(fastifyCookie)
  await app.register(fastifySession112, { secret, store, cookie: { secure: false }, ...more })
  app.get('/*', async (one, reply) => {
    if (one.url === '/public') reply.header('cache-control', 'public, max-age=60')
    const current = (): Session => (one as unknown as { session: Session }).session
    await handler(one.url, current)
    return { ...current(), id: current()?.sessionId }
  })
  await app.listen({ port: 0, host: '127.0.0.1' })
  t.teardown(() => app.close())
  return portWithoutTimeouts(app.server)
}

for (const isOurs of [true, false]) {
  test(`11.2 with ${isOurs ? 'our' : 'its own'} store: the old cookie cannot end a regenerated session`, async t => {
    const store = isOurs ? new FastifySessionStore({ sessions: oneManager().sessions }) : undefined
    const port = await serve112(t, store, async (url, current) => {
      if (url === '/login') await current().regenerate()
      if (url === '/login') current().user = 'ann'
      if (url === '/logout') await current().destroy()
    })
    const browser = new Browser(port)
    await browser.get('/login')
    const old = new Browser(port, browser.cookies)
    await browser.get('/login')
    t.is((await old.get('/logout')).status, 200)
    t.regex((await browser.get('/')).text, /ann/)
  })

  for (const ending of ['destroy', 'regenerate'] as const) {
    for (const late of ['save', 'regenerate'] as const) {
      test(`11.2 with ${isOurs ? 'our' : 'its own'} store: a late ${late} after ${ending} gets ENOENT`, async t => {
        const store = isOurs ? new FastifySessionStore({ sessions: oneManager().sessions }) : undefined
        const port = await serve112(t, store, async (url, current) => {
          if (url === '/begin') current().user = 'ann'
          if (url === '/end') await current()[ending]()
          if (url !== '/slow') return
          await browser.get('/end')
          await current()[late]()
        })
        const browser = new Browser(port)
        await browser.get('/begin')
        const old = new Map(browser.cookies)
        t.like(JSON.parse((await new Browser(port, old).get('/slow')).text), { code: 'ENOENT' })
        for (const one of [browser, new Browser(port, old)]) t.false((await one.get('/')).text.includes('ann'))
      })
    }
  }
}

test('11.2: a regenerated session has its own key, so a late write at another member cannot reach it', async t => {
  const [one, other] = userMembers()
  const handler: Handler = async (url, current) => {
    if (url === '/login') await current().regenerate()
    if (url === '/slow') await browser.get('/login')
    current()[url] = true
  }
  const browser = new Browser(await serve112(t, new FastifySessionStore({ cluster: one }), handler))
  const there = await serve112(t, new FastifySessionStore({ cluster: other }), handler)
  // The first `regenerate` comes before the session is stored.
  await browser.get('/login')
  const late = await new Browser(there, browser.cookies).get('/slow')
  t.deepEqual(late.set, [], 'the late response neither brings back the old cookie nor removes the new one')
  const { id } = JSON.parse((await new Browser(there, browser.cookies).get('/')).text)
  t.deepEqual(
    [...one.sessions].map(session => [session.id, session.names()]),
    [[id, ['/login', '/']]],
  )
})

test('11.2: a destroy that has heard only of the end of its session still asks to end the successor', async t => {
  const { sessions } = oneManager()
  const endLineage = sinon.spy()
  const history = sinon.createStubInstance(IdHistory)
  Object.assign(history, {
    end: endLineage,
    endSetAside() {},
    table: new HistoryTable(() => 0),
    notices: { send() {} },
  })
  sinon.stub(sessions, 'history').get(() => history)
  const port = await serve112(t, new FastifySessionStore({ sessions }), async (url, current) => {
    if (url !== '/logout') return
    await [...sessions][0]?.invalidate()
    await current().destroy()
  })
  const browser = new Browser(port)
  const { id } = JSON.parse((await browser.get('/')).text)
  await browser.get('/logout')
  t.deepEqual(
    endLineage.args.map(([view]) => view.id),
    [id],
  )
})

const LEAN = { rolling: false, saveUninitialized: false }

test('11.2: a cookie of an old form or secret is not renewed in a public or late response', async t => {
  for (const isOldForm of [true, false]) {
    const cluster = oneManager()
    const store = new FastifySessionStore({ cluster })
    const handler: Handler = async (url, current) => {
      if (url === '/begin') current().a = 0
      if (url === '/slow' || url === '/regenerate') await [...cluster.sessions][0]?.invalidate()
      if (url === '/regenerate') await t.throwsAsync(current().regenerate(), { code: 'ENOENT' })
    }
    const browser = new Browser(isOldForm ? await serve(t, cluster, false) : await serve112(t, store, handler))
    await browser.get('/begin')
    const port = await serve112(t, store, handler, { ...LEAN, secret: [`the next of ${secret}`, secret] })
    const visit = async (path: string): Promise<number> =>
      (await new Browser(port, browser.cookies).get(path)).set.length
    t.deepEqual([await visit('/public'), await visit('/'), await visit('/slow')], [0, 1, 0])
    browser.cookies.clear()
    await browser.get('/begin')
    t.is(await visit('/regenerate'), 0)
  }
})

test('11.2: after another request has regenerated the session, destroy fails, and no late request removes the new cookie', async t => {
  const late: Record<string, [(session: Session) => Promise<unknown>, status: number]> = {
    '/destroy': [session => session.destroy(), 503],
    '/regenerate': [session => session.regenerate(), 500],
    '/caught': [session => session.save().catch(() => {}), 200],
  }
  for (const options of [{}, LEAN]) {
    const handler: Handler = async (url, current) => {
      if (url === '/login') await current().regenerate()
      if (late[url] === undefined) return
      await browser.get('/login')
      await late[url][0](current())
    }
    const port = await serve112(t, new FastifySessionStore({ cluster: oneManager() }), handler, options)
    const browser = new Browser(port)
    await browser.get('/login')
    for (const [path, [, status]] of Object.entries(late))
      t.like(await new Browser(port, browser.cookies).get(path), { status, set: [] })
  }
})
