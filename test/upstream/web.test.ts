/** Private details of web frameworks and their session libraries. */
import { execFile } from 'node:child_process'
import { createRequire } from 'node:module'
import { promisify } from 'node:util'
import cookie from '@fastify/cookie'
import test from 'ava'
import fastify from 'fastify'
import Koa from 'koa'
import supertest from 'supertest'
import {
  anyKeyInCookie,
  carriedBy,
  carry,
  dataIn,
  type Ids,
  moveToOwnKey,
  requestOf,
} from '../../lib/http/stores/fastify-session-object.js'
import type { Session } from '../../lib/sessions/session/session.js'

/** Without their types, which would claim `request.session` for the whole program. */
const require = createRequire(import.meta.url)
const secret = 's'.repeat(32)

for (const name of ['@fastify/session', 'fastify-session11.2']) {
  test(`${name}: its symbols lead to the request and the stored cookie, and a regenerated session gets its own key`, async t => {
    const view = {} as Session
    const stored = new Map<string, string>()
    const store = {
      set(key: string, session: Ids, done: () => void): void {
        stored.set(moveToOwnKey(session) ?? key, JSON.stringify(dataIn(session)))
        done()
      },
      get(key: string, done: (error: null, data: unknown) => void): void {
        const data = JSON.parse(stored.get(key) ?? 'null')
        if (data !== null) carry(data, view)
        done(null, data)
      },
      compareAndSet(key: string, _expected: unknown, session: Ids, done: (error: null, isSet: true) => void): void {
        store.set(key, session, () => done(null, true))
      },
      destroy: (_key: string, done: () => void) => done(),
    }
    const app = fastify()
      .register(cookie)
      .register(require(name), { secret, store, cookie: { secure: false } })
    t.teardown(() => app.close())
    app.get('/*', async request => {
      if (request.url === '/regenerate') await Reflect.get(request, 'session').regenerate()
      const session = Reflect.get(request, 'session')
      return { id: session.sessionId, hasRequest: requestOf(session) === request, hasView: carriedBy(session) === view }
    })
    let sessionId = ''
    async function visit(url: string): Promise<{ id: string }> {
      const response = await app.inject({ url, cookies: { sessionId } })
      t.is(response.statusCode, 200, response.body)
      sessionId = response.cookies.at(-1)?.value ?? ''
      t.is(anyKeyInCookie(sessionId), response.json().id)
      return response.json()
    }
    const first = await visit('/')
    const { id } = await visit('/regenerate')
    t.not(id, first.id)
    t.deepEqual(await visit('/'), { id, hasRequest: true, hasView: true })
    t.deepEqual(Object.keys(JSON.parse(stored.get(id) ?? '{}')), ['cookie'])
  })
}

test('koa-session: _requireSave saves an unchanged session, and _expire and _maxAge hold its lifetime', async t => {
  const saved: Record<string, unknown>[] = []
  const store = { get: () => saved.at(-1), set: (_key: string, data: object) => saved.push({ ...data }), destroy() {} }
  const app = new Koa({ keys: [secret] })
  app.use(require('koa-session').default({ store, maxAge: 600_000 }, app))
  app.use(ctx => {
    const session = Reflect.get(ctx, 'session') as unknown as Record<string, unknown>
    ctx.body = session.user ?? 'nobody'
    session.user = 'ann'
    if (ctx.path === '/save') session._requireSave = true
  })
  const client = supertest.agent(app.callback())
  const before = Date.now()
  await client.get('/').expect('nobody')
  await client.get('/').expect('ann')
  t.is(saved.length, 1)
  t.is(saved[0]?._maxAge, 600_000)
  t.true(Number(saved[0]?._expire) >= before + 600_000)
  await client.get('/save')
  t.is(saved.length, 2)
  saved.push({ user: 'ann', _expire: before - 1 })
  await client.get('/').expect('nobody')
})

test('@hono/node-server: its Response keeps a string body under the symbol cache', async t => {
  // In another process, because it replaces the global Response.
  const code = `require('@hono/node-server').getRequestListener(() => {})
    const response = new Response('tea')
    response.headers.has('content-length')
    response[Object.getOwnPropertySymbols(response).find(({ description }) => description === 'cache')][1]`
  t.is((await promisify(execFile)(process.execPath, ['--print', code])).stdout, 'tea\n')
})
