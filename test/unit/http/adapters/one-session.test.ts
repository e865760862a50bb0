import { once } from 'node:events'
import { IncomingMessage, ServerResponse } from 'node:http'
import { type AddressInfo, Socket } from 'node:net'
import { setImmediate as turn } from 'node:timers/promises'
import { type HttpBindings, serve } from '@hono/node-server'
import { RESPONSE_ALREADY_SENT } from '@hono/node-server/utils/response'
import test from 'ava'
import { type Context, Hono } from 'hono'
import { mount } from 'hono/mount'
import sinon from 'sinon'
import { fetchSession, type RequestSession } from '../../../../lib/http/fetch.js'
import { type HonoSession, honoSession } from '../../../../lib/http/hono.js'
import { sveltekitSession } from '../../../../lib/http/sveltekit.js'
import { Browser, SID, secret } from '../../../conformance/adapter-suite.js'
import { until } from '../../../helpers/loopback-cluster.js'
import { userMembers } from '../../../helpers/user-members.js'

/** These requests are not those of a browser, so a response repeats its session cookie. */
const idsIn = (response: Response): string[] => [
  ...new Set(response.headers.getSetCookie().filter(one => one.startsWith(SID))),
]

test('calls for one request share its session: side by side, overlapping, and one after the other', async t => {
  const [cluster] = userMembers()
  const withSession = fetchSession({ cluster, secret })
  const request = new Request('http://shop.test/')
  const set = (name: string, wait?: () => unknown): Promise<Response> =>
    withSession(request, async session => {
      await wait?.()
      session[name] = 1
      return new Response(null)
    })
  let late: Promise<Response> | undefined
  const first = set('a', () => void (late = set('b', () => first)))
  const responses = [...(await Promise.all([first, set('c')])), await (late as Promise<Response>), await set('d')]
  t.deepEqual(
    [...cluster.sessions].map(session => session.names().sort()),
    [['a', 'b', 'c', 'd']],
  )
  t.is(new Set(responses.map(response => String(idsIn(response)))).size, 1)
})

test('two wrappers share the session of a request, unless their options give it another one', async t => {
  for (const [other, isShared] of [
    [{}, true],
    [{ rolling: true }, true],
    [{ name: 'admin.sid' }, false],
    [{ application: 'admin' }, false],
    [{ readOnly: true }, false],
    [{ filter: /^\// }, false],
  ] as const) {
    const [cluster] = userMembers()
    const [outer, inner] = [fetchSession({ cluster, secret }), fetchSession({ cluster, secret, ...other })]
    const request = new Request('http://shop.test/')
    const response = await outer(request, session => {
      session.cart = 'tea'
      return inner(request, own => Response.json(own === session))
    })
    t.is(await response.json(), isShared, Object.keys(other).join())
  }
})

for (const isOnNode of [true, false]) {
  test(`Hono ${isOnNode ? 'on' : 'without'} its Node server: inner requests share the session, and no cache gets it`, async t => {
    const [cluster] = userMembers()
    const withSession = fetchSession({ cluster, secret })
    const logIn = async (session: RequestSession): Promise<Response> => {
      session.hasCart = session.cart !== undefined
      await session.login('ann')
      return new Response('done')
    }
    const inner = new Hono<HonoSession>().use(honoSession({ cluster, secret })).get('/*', c => logIn(c.var.session))
    const calls: Record<string, (c: Context) => Response | Promise<Response>> = {
      same: c => inner.fetch(c.req.raw),
      ...(isOnNode && { copy: c => inner.fetch(new Request(c.req.url), c.env) }),
      wrapper: c => withSession(c.req.raw, logIn),
      stranger: () => inner.request('/', { headers: { cookie: 'of=another' } }),
    }
    const app = new Hono<HonoSession>().use(honoSession({ cluster, secret })).use(async (c, next) => {
      if (c.req.path !== '/stranger') c.var.session.cart = 'tea'
      await next()
      c.header('Cache-Control', 'public, max-age=60')
    })
    for (const [name, call] of Object.entries(calls)) app.get(`/${name}`, call)
    app.all('/mounted/*', mount(inner.fetch, isOnNode ? {} : { replaceRequest: false }))
    let get = async (path: string): Promise<Response> => await app.request(path)
    if (isOnNode) {
      const server = serve({ fetch: app.fetch, port: 0, hostname: '127.0.0.1', overrideGlobalObjects: false })
      t.teardown(() => void server.close())
      await once(server, 'listening')
      get = path => fetch(`http://127.0.0.1:${(server.address() as AddressInfo).port}${path}`)
    }
    for (const name of [...Object.keys(calls), 'mounted']) {
      const response = await get(`/${name}`)
      await response.text()
      t.deepEqual([idsIn(response).length, response.headers.get('cache-control')], [1, 'private, max-age=60'], name)
      t.deepEqual(
        [...cluster.sessions].map(session => session.get('hasCart')),
        [name !== 'stranger'],
        name,
      )
      await cluster.users.endAll('ann')
    }
  })
}

test.serial('Hono: a warning says if a mounted application has got a session of its own', async t => {
  const warn = sinon.stub(process, 'emitWarning')
  t.teardown(() => warn.restore())
  const [cluster] = userMembers()
  const counter = (options?: object) =>
    new Hono<HonoSession>().use(honoSession({ cluster, secret, ...options })).use((c, next) => {
      c.var.session.count = (c.var.session.count ?? 0) + 1
      return next()
    })
  const app = counter({ cookie: { domain: 'shop.test' } })
    .all('/same/*', mount(counter().fetch, { replaceRequest: false }))
    .all('/other/*', mount(counter({ name: 'admin.sid' }).fetch))
    .get('/path', c => counter({ cookie: { domain: 'shop.test', path: '/path' } }).fetch(new Request(c.req.url)))
    .all('/copy/*', mount(counter({ cookie: { domain: '.Shop.test' } }).fetch))
  const warnsAt = async (path: string): Promise<boolean> => {
    await app.request(path)
    return warn.calledWithMatch('replaceRequest', { code: 'TRIBELINE_TWO_SESSIONS' })
  }
  for (const path of ['/same', '/other', '/path']) t.false(await warnsAt(path), path)
  t.true(await warnsAt('/copy'))
})

test('Hono without its Node server: an earlier middleware cannot make a session cookie public', async t => {
  const [cluster] = userMembers()
  const ways: ((c: Context) => void)[] = [
    c => c.header('Cache-Control', 'public, max-age=60'),
    c => {
      c.header('X-Other', '1')
      c.res.headers.set('Cache-Control', 'public, max-age=60')
    },
    c => (c.res = new Response('new', { headers: { 'Cache-Control': 'public, max-age=60' } })),
  ]
  for (const makePublic of ways) {
    const app = new Hono<HonoSession>().use((c, next) => next().then(() => makePublic(c)))
    app.use(honoSession({ cluster, secret })).get('/', c => c.text(String((c.var.session.cart = 'tea'))))
    const response = await app.request('/')
    t.is(idsIn(response).length, 1)
    t.regex(response.headers.get('cache-control') ?? '', /^private/)
  }
})

test('Hono: a handler can write the response of Node itself, and its changes are stored or reported', async t => {
  const [cluster] = userMembers()
  const errors: unknown[] = []
  const app = new Hono<HonoSession & { Bindings: HttpBindings }>()
  app.use(honoSession({ cluster, secret, rolling: true, onError: error => errors.push(error) })).get('/*', c => {
    c.var.session[c.req.path] = 1
    if (c.req.path !== '/raw') return c.text('')
    c.env.outgoing.write('first ')
    void until(() => errors.length > 0 || [...cluster.sessions].some(one => one.has('/raw')))
      .then(() => turn())
      .then(() => c.env.outgoing.end('last'))
    return RESPONSE_ALREADY_SENT
  })
  const server = serve({ fetch: app.fetch, port: 0, hostname: '127.0.0.1', overrideGlobalObjects: false })
  t.teardown(() => void server.close())
  await once(server, 'listening')
  const browser = new Browser((server.address() as AddressInfo).port)
  await browser.get('/')
  t.like(await browser.get('/raw'), { status: 200, text: 'first last' })
  t.deepEqual(errors, [])
  browser.cookies.clear()
  await browser.get('/raw')
  t.regex(String(errors), /after the headers were sent/)
})

test('Hono: a client gets nothing of another one, although it has the same env and async context', async t => {
  const [cluster] = userMembers()
  const env = { outgoing: new ServerResponse(new IncomingMessage(new Socket())) }
  const app: Hono<HonoSession> = new Hono<HonoSession>()
    .use(honoSession({ cluster, secret }))
    .get('/cart', c => c.json(c.var.session.cart ?? null))
    .get('/', c => {
      c.var.session.cart = 'tea'
      // As a queue does that begins the job of the next client.
      return app.request('/cart', {}, env)
    })
  t.is(await (await app.request('/', {}, env)).json(), null)
})

test('a change after the response is stored, or reported if its client has no session', async t => {
  const [cluster] = userMembers()
  const errors: unknown[] = []
  const withSession = fetchSession({ cluster, secret, onError: error => errors.push(error) })
  for (const isStored of [true, false]) {
    let kept!: RequestSession
    await withSession(new Request('http://shop.test/'), session => {
      kept = session
      if (isStored) session.early = 1
      return new Response(null)
    })
    await turn()
    kept.late = 1
  }
  await until(() => errors.length > 0)
  t.regex(String(errors), /after the headers were sent/)
  t.deepEqual(
    [...cluster.sessions].map(session => session.names()),
    [['early', 'late']],
  )
})

/** A stand-in for the event. `.ci/run frameworks` runs SvelteKit itself. */
const eventOf = (isSubRequest: boolean, init?: RequestInit, path = '/') => ({
  request: new Request(`http://shop.test${path}`, init),
  cookies: { set() {} },
  isDataRequest: false,
  isSubRequest,
  locals: {} as { session?: RequestSession },
})

test('SvelteKit: an inner request shares the session unless it omits its credentials, and a build has none', async t => {
  const [cluster] = userMembers()
  const { handle } = sveltekitSession({ cluster, secret, building: false })
  const nameFor = async (init?: RequestInit): Promise<string> =>
    (
      await handle({ event: eventOf(true, init), resolve: ({ locals }) => new Response(locals.session?.principal) })
    ).text()
  await handle({
    event: eventOf(false),
    async resolve({ locals }) {
      await locals.session?.login('ann')
      t.deepEqual([await nameFor(), await nameFor({ credentials: 'omit' })], ['ann', ''])
      return new Response(null)
    },
  })
  const build = sveltekitSession({ cluster: () => t.fail('joined') as never, building: true })
  await build.init()
  const event = eventOf(false)
  await build.handle({ event, resolve: () => new Response(null) })
  t.deepEqual(event.locals, {})
  t.throws(() => sveltekitSession({ cluster } as never), { message: /\$app\/environment/ })
})

test('SvelteKit: the cookie of an inner request reaches no shared cache, and no client that it is not for', async t => {
  const [cluster] = userMembers()
  const { handle } = sveltekitSession({ cluster, secret, building: false, filter: /^\/news/ })
  /** As SvelteKit, the page takes over the cookies of its inner requests. */
  const page = (path: string, outer: RequestInit, inner: RequestInit): Promise<Response> =>
    handle({
      event: eventOf(false, outer, path),
      async resolve() {
        const count = (): Promise<Response> =>
          handle({
            event: eventOf(true, inner),
            resolve: ({ locals: { session } }) =>
              new Response(null, { status: session?.set('n', (session.n ?? 0) + 1) ? 204 : 500 }),
          })
        const cookies = new Set((await Promise.all([count(), count()])).flatMap(idsIn))
        const headers = new Headers({ 'cache-control': 'public, max-age=60' })
        for (const cookie of cookies) headers.append('set-cookie', cookie)
        return new Response(null, { headers })
      },
    })
  const outcomeOf = (response: Response): unknown[] => [idsIn(response).length, response.headers.get('cache-control')]
  t.deepEqual(outcomeOf(await page('/news', {}, {})), [1, 'private, max-age=60'])
  t.deepEqual(outcomeOf(await page('/', { headers: { cookie: '' } }, {})), [1, 'private, max-age=60'])
  t.deepEqual(
    [...cluster.sessions].map(session => session.get('n')),
    [2, 2],
  )
  t.deepEqual(outcomeOf(await page('/', {}, { credentials: 'omit' })), [0, 'public, max-age=60'])
})
