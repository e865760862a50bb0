import { createRequire } from 'node:module'
import { inspect } from 'node:util'
import test from 'ava'
import type { Request } from 'express'
import theirs from 'express-session'
import sinon from 'sinon'
import { ExpressGate } from '../../lib/http/drop-in/gate.js'
import { routeCookie, TribelineStore } from '../../lib/http/express.js'
import session, { sessionOf, upgradeSession } from '../../lib/http/express-session.js'
import { clusterSession } from '../../lib/http/index.js'
import { InvalidOptionError, SessionUnavailableError } from '../../lib/index.js'
import { loopbackGroup } from '../helpers/loopback-cluster.js'
import { oneManager, twoManagers } from '../helpers/session-managers.js'
import { Browser, secret } from './adapter-suite.js'
import { call, type Handler, serveDropIn, serveWith } from './drop-in.js'
import { compareWithExpressSession } from './drop-in-comparison.js'

declare module 'express-session' {
  interface SessionData {
    clicks: number
  }
}

const HOUR_MS = 3_600_000

const shop: Handler = async req => {
  for (const step of req.path.split('/')) {
    if (step === 'click') req.session.clicks = (req.session.clicks ?? 0) + 1
    if (['save', 'destroy', 'regenerate'].includes(step)) await call(req.session, step)
    if (step === 'remember') req.session.cookie.maxAge = 9 * HOUR_MS
    if (step === 'expire') req.session.cookie.maxAge = 0
    if (step === 'remove') await call(req.sessionStore, 'destroy', req.sessionID)
    if (step === 'unset') Reflect.deleteProperty(req, 'session')
    if (step === 'left') return Math.round(Number(req.session.cookie.maxAge) / HOUR_MS)
  }
  return req.session?.clicks ?? 0
}

const textOf = async (answer: Promise<{ text: string }>): Promise<string> => (await answer).text

function upgradeOf(browser: Browser): Request {
  const cookie = [...browser.cookies].map(pair => pair.join('=')).join('; ')
  return { url: '/', method: 'GET', headers: { cookie, upgrade: 'websocket' }, socket: {} } as Request
}

test('generated requests have the same results as with express-session', t => compareWithExpressSession(t, 1, 10))

test('require returns the function', t => {
  t.is(createRequire(import.meta.url)('../../lib/http/express-session.js'), session)
  t.is(session.sessionOf, sessionOf)
})

test('req.session.regenerate refuses keep, and leaves the session as it is', async t => {
  const port = await serveDropIn(t, { cluster: oneManager() }, (req, ...rest) => {
    t.throws(() => req.session.regenerate({ keep: ['clicks'] } as never), { message: /sessionOf\(req\).regenerate/ })
    return shop(req, ...rest)
  })
  const browser = new Browser(port)
  await browser.get('/click')
  t.is(await textOf(browser.get('/click')), '2')
})

test('wrong options are refused by name', t => {
  const wrong = {
    store: new theirs.MemoryStore(),
    genid: 1,
    unset: 'x',
    secret: [],
    cookie: { sameSite: 'x' },
    maxAge: 1,
    trustProxy: true,
  }
  for (const [name, value] of Object.entries({ ...wrong, cluster: undefined })) {
    t.throws(() => session({ cluster: oneManager(), secret, [name]: value }), {
      instanceOf: InvalidOptionError,
      message: new RegExp(name),
    })
  }
  t.throws(() => session({ cluster: oneManager(), secret, cookie: { maxAge: 'long' as never } }), {
    message: 'Option cookie must be valid (maxAge must be a number or Date); got an object',
  })
})

test('an unknown name in the option cookie is refused, also if a function returns it', async t => {
  const cookie = { maxage: HOUR_MS } as never
  const message = /^Option cookie\.maxage must be one of the known names \(.*maxAge/
  for (const cluster of [oneManager(), new Promise<never>(() => {})])
    for (const make of [session, upgradeSession])
      t.throws(() => make({ cluster, secret, cookie }), { instanceOf: InvalidOptionError, message })
  const port = await serveDropIn(t, { cluster: oneManager(), cookie: () => cookie }, shop)
  const { status, text } = await new Browser(port).get('/click')
  t.is(status, 500)
  t.regex(text, /Option cookie\.maxage must be/)
})

test('the option cookie takes all names that express-session or the package cookie knows', t => {
  const stored = new theirs.Cookie() as unknown as { data: object }
  const others = { maxAge: HOUR_MS, signed: true, encode: String, decode: String }
  t.notThrows(() => session({ cluster: oneManager(), secret, cookie: { ...stored.data, ...others } }))
})

test('it reads a cookie in double quotes, as express-session does', async t => {
  const options = { secret, resave: false, saveUninitialized: false }
  for (const middleware of [theirs(options), session({ cluster: oneManager(), ...options })]) {
    const browser = new Browser(await serveWith(t, middleware, shop))
    await browser.get('/click')
    browser.cookies.set('connect.sid', `"${browser.cookies.get('connect.sid')}"`)
    t.is(await textOf(browser.get('/click')), '2')
  }
})

for (const prefix of ['', 'shop:']) {
  test(`it shares sessions with a TribelineStore that has the prefix '${prefix}'`, async t => {
    const [a, b] = twoManagers()
    const options = { secret, resave: false, saveUninitialized: false, cookie: { maxAge: HOUR_MS } }
    // These stores order their writes by the clock alone.
    a.store.onChange(() => a.clock.nowMs++)
    const store = new TribelineStore({ cluster: a, prefix })
    const before = await serveWith(t, [routeCookie({ cluster: a, secret }), theirs({ ...options, store })], shop)
    const after = await serveDropIn(t, { ...options, cluster: b, prefix }, shop)
    for (const [first, second] of [
      [before, after],
      [after, before],
    ] as const) {
      const browser = new Browser(first)
      t.is(await textOf(browser.get('/click/remember')), '1')
      t.is(await textOf(browser.at(second, '/click/save')), '2')
      t.is(await textOf(browser.at(second, '/left')), '9')
      t.is(await textOf(browser.get('/click')), '3')
      await browser.at(second, '/destroy')
      t.is(await textOf(browser.get('/')), '0')
    }
  })
}

for (const { prefix, form } of ['', 'shop:'].flatMap(prefix =>
  [{}, { keep: ['principal'] }].map(form => ({ prefix, form })),
)) {
  test(`sessionOf logs in, and the attributes login and principal are only data, with ${JSON.stringify({ prefix, ...form })}`, async t => {
    const cluster = await loopbackGroup(t)('a')
    const port = await serveDropIn(t, { cluster, prefix }, async (req, bag) => {
      if (req.path === '/data') Object.assign(bag, { login: 1, principal: 'eve' })
      if (req.path === '/login') await sessionOf(req)?.login('ann', form)
      if (req.path === '/renew') await sessionOf(req)?.changeId()
      if (req.path === '/logout') await sessionOf(req)?.logout()
      return `${bag.principal} ${sessionOf(req)?.principal}`
    })
    const browser = new Browser(port)
    t.is(await textOf(browser.get('/data')), '"eve undefined"')
    for (const path of ['/login', '/renew']) {
      const earlier = new Browser(port, browser.cookies)
      await browser.get(path)
      t.is(await textOf(browser.get('/')), '"eve ann"')
      t.is(await textOf(earlier.get('/')), '"undefined undefined"')
    }
    await browser.get('/logout')
    t.is(cluster.sessions.size, 0)
  })

  test(`a request that changes the old id leaves the new cookie, with ${JSON.stringify({ prefix, ...form })}`, async t => {
    const port = await serveDropIn(t, { cluster: await loopbackGroup(t)('a'), prefix }, async req => {
      if (req.path === '/login') await sessionOf(req)?.login('ann', form)
      else sessionOf(req)?.regenerate({ keep: true })
    })
    const browser = new Browser(port)
    await browser.get('/login')
    const late = new Browser(port, browser.cookies)
    await browser.get('/')
    t.deepEqual((await late.get('/')).set, [])
  })

  test(`a slow changeId does not undo endAll, with ${JSON.stringify({ prefix, ...form })}`, async t => {
    const cluster = await loopbackGroup(t)('a')
    const port = await serveDropIn(t, { cluster, prefix }, async req => {
      if (req.path === '/login') return void (await sessionOf(req)?.login('ann', form))
      await cluster.users.endAll('ann')
      await sessionOf(req)?.changeId()
    })
    const browser = new Browser(port)
    for (const path of ['/login', '/renew']) t.is((await browser.get(path)).status, 200)
    t.is(cluster.users.count('ann'), 0)
  })
}

test('a sign-on reaches another application, with a cookie as strict as that of the session', async t => {
  const options = { cluster: await loopbackGroup(t)('a'), signOn: true, cookie: { sameSite: true } }
  const browser = new Browser(await serveDropIn(t, options, req => sessionOf(req)?.login('ann')))
  const other = await serveDropIn(t, { ...options, name: 'other' }, req => sessionOf(req)?.principal)
  t.is((await browser.get('/')).set.filter(one => one.includes('SameSite=Strict')).length, 5)
  t.is(await textOf(browser.at(other, '/')), '"ann"')
  t.true(browser.cookies.has('other'))
})

test('maxAge counts down from the last request, also if that did not look at its session', async t => {
  const cluster = oneManager()
  const handler: Handler = (req, bag, res) => req.path === '/other' || shop(req, bag, res)
  const browser = new Browser(await serveDropIn(t, { cluster, cookie: { maxAge: 3 * HOUR_MS } }, handler))
  await browser.get('/click')
  cluster.clock.nowMs += 2 * HOUR_MS
  await browser.get('/other')
  cluster.clock.nowMs += 2 * HOUR_MS
  t.is(await textOf(browser.get('/left')), '1')
  t.is(cluster.sessions.stats().committed, 1)
  cluster.clock.nowMs += 4 * HOUR_MS
  t.is(await textOf(browser.get('/')), '0')
})

test('a session that was stored with the rest of its life gets all of it at the next request', async t => {
  const cluster = oneManager()
  const browser = new Browser(await serveDropIn(t, { cluster, genid: () => 'one', ttl: 77 }, shop))
  await browser.get('/click')
  t.is(cluster.sessions.find('one')?.maxInactiveInterval, 77)
  const cookie = { originalMaxAge: HOUR_MS, expires: new Date(cluster.clock.nowMs + 5_000) }
  await call(new TribelineStore({ cluster }), 'set', 'one', { cookie })
  await browser.get('/')
  t.is(cluster.sessions.find('one')?.maxInactiveInterval, 3_600)
})

for (const logout of ['/destroy', '/unset', '/expire', '/remove']) {
  test(`a logout by ${logout} is named to the client, and a running request does not undo it`, async t => {
    const [a, b] = twoManagers()
    // Its accessor for `req.session` must not show through after `delete`.
    await new Browser(await serveWith(t, clusterSession({ cluster: a, secret }), shop)).get('/')
    const browser = new Browser(await serveDropIn(t, { cluster: a, unset: 'destroy' }, shop))
    const slow = await serveDropIn(t, { cluster: b }, async (req, bag, res) => {
      t.regex((await browser.get(logout)).set.join(), /tribeline_seen=\w/)
      return shop(req, bag, res)
    })
    await browser.get('/click')
    t.is((await browser.at(slow, '/click/save')).status, 200)
    t.is(a.sessions.size + b.sessions.size, 0)
  })

  test(`a logout by ${logout} that is not stored gets 503`, async t => {
    const cluster = oneManager()
    const port = await serveDropIn(t, { cluster, unset: 'destroy', onError: () => {} }, async (req, bag, res) => {
      if (req.path === logout) await cluster.sessions.stop()
      return shop(req, bag, res)
    })
    const browser = new Browser(port)
    await browser.get('/click')
    t.is((await browser.get(logout)).status, 503)
  })
}

test("a server waits for the client's last write, and stores no empty session in its place", async t => {
  const [a, b] = [oneManager(), oneManager()]
  sinon.stub(b.sessions, 'whereabouts').returns('coming')
  const wait = sinon.stub(b.sessions, 'whenCaughtUp').resolves(false)
  const cookie = { sameSite: 'auto', secure: 'auto' } as const
  const browser = new Browser(await serveDropIn(t, { cluster: a, proxy: true, cookie }, shop))
  const { set } = await browser.get('/click', { 'x-forwarded-proto': 'https' })
  t.is(set.filter(one => one.endsWith('Secure; SameSite=None')).length, 3)
  const behind = await serveDropIn(
    t,
    { cluster: b, saveUninitialized: true, catchUpMs: 250 },
    req => sessionOf(req)?.stale,
  )
  t.like(await browser.at(behind, '/'), { text: 'true', set: [] })
  t.is(wait.callCount, 1)
  t.is(b.sessions.size, 0)
})

test('the cookie for the last write has the lifetime of the session cookie, unless it is deleted', t => {
  const gate = new ExpressGate({ cluster: oneManager(), secret, cookie: { maxAge: HOUR_MS } })
  const cookie = (value: string): string => gate.seenCookie({ name: 'seen', value }, {} as never)
  t.regex(cookie('1'), /^seen=1; Max-Age=3600; Path=\/; HttpOnly; Expires=[^;]+$/)
  t.is(cookie(''), 'seen=; Max-Age=0; Path=/; HttpOnly; Expires=Thu, 01 Jan 1970 00:00:00 GMT')
})

test('the cookie is also sent after save, after a change of it alone, and for a new secret', async t => {
  const cluster = oneManager()
  const browser = new Browser(await serveDropIn(t, { cluster }, shop))
  t.regex((await browser.get('/save')).set.join(), /^connect.sid=/)
  t.regex((await browser.get('/remember')).set.join(), /^connect.sid=[^,]*Expires/)
  const rotated = await serveDropIn(t, { cluster, secret: ['new', secret] }, shop)
  t.regex((await browser.at(rotated, '/')).set.join(), /^connect.sid=/)
  t.is(cluster.sessions.size, 1)
})

test('a request with an id that was replaced does not overwrite the new cookie', async t => {
  const port = await serveDropIn(t, { cluster: oneManager(), saveUninitialized: true }, shop)
  const browser = new Browser(port)
  await browser.get('/click')
  const late = new Browser(port, browser.cookies)
  await browser.get('/regenerate')
  t.deepEqual((await late.get('/click')).set, [])
})

test('a Date stays one, and toJSON of a class decides what is stored', async t => {
  class User {
    password = 'hidden'
    toJSON(): string {
      return 'ann'
    }
  }
  const port = await serveDropIn(t, { cluster: oneManager() }, (_, bag) => {
    bag.login ??= { at: new Date(0), user: new User() }
    return inspect(bag)
  })
  const browser = new Browser(port)
  await browser.get('/')
  t.regex(await textOf(browser.get('/')), /login: { at: 1970-01-01T00:00:00.000Z, user: 'ann' }/)
})

test('mistakes of the application get 500', async t => {
  const statusOf = async (options: object, handler: Handler = shop): Promise<number> => {
    const cluster = oneManager()
    cluster.sessions.create({ id: 'used' })
    return (await new Browser(await serveDropIn(t, { cluster, onError: () => {}, ...options }, handler)).get('/click'))
      .status
  }
  t.is(await statusOf({ genid: () => 'used' }), 500)
  t.is(await statusOf({ genid: () => 7 }), 500)
  t.is(await statusOf({ cookie: () => ({ domain: ';' }) }), 500)
  t.is(await statusOf({ readOnly: true }), 500)
  t.is(await statusOf({}, req => Reflect.set(req, 'session', {})), 500)
  t.is(await statusOf({ saveUninitialized: true }, req => Reflect.set(req.session.cookie, 'maxAge', Number.NaN)), 500)
})

test('req.sessionStore reaches the other sessions', async t => {
  const port = await serveDropIn(t, { cluster: oneManager() }, async ({ sessionStore: store }) => {
    for (const id of ['a', 'b']) await call(store, 'set', id, { cookie: { originalMaxAge: HOUR_MS }, clicks: 1 })
    const data = Object.assign((await call(store, 'get', 'a')) as object, { clicks: 2 })
    for (const method of ['set', 'touch']) t.is(await call(store, method, 'a', data), null)
    await call(store, 'destroy', 'b')
    t.like(await call(store, 'all'), { a: { clicks: 2, cookie: { originalMaxAge: HOUR_MS } }, b: undefined })
    await call(store, 'clear')
    return call(store, 'length')
  })
  t.is(await textOf(new Browser(port).get('/')), '0')
})

test("a session's lifetime is rounded up to whole seconds", async t => {
  const options = { cluster: oneManager(), secret, cookie: { maxAge: 1_200 } }
  const browser = new Browser(await serveDropIn(t, options, shop))
  await browser.get('/click')
  t.is((await upgradeSession(options)(upgradeOf(browser)))?.maxInactiveInterval, 2)
})

test('a WebSocket reloads and saves its session without a response', async t => {
  const options = { cluster: oneManager(), secret, prefix: 'shop:' }
  const browser = new Browser(await serveDropIn(t, options, shop))
  await browser.get('/click')
  const req = upgradeOf(browser)
  t.is((await upgradeSession(options)(req))?.get('clicks'), 1)
  await new Promise(resolve => session(options)(req, {} as never, resolve))
  await browser.get('/click')
  await call(req.session, 'reload')
  req.session.clicks = Number(req.session.clicks) * 10
  await call(req.session, 'save')
  t.is(await textOf(browser.get('/')), '20')
  await browser.get('/destroy')
  t.is(await call(req.session, 'reload'), 'failed to load session')
  await options.cluster.sessions.stop()
  t.true(
    (await new Promise(resolve => session(options)(upgradeOf(browser), {} as never, resolve))) instanceof
      SessionUnavailableError,
  )
})

test('the handshake of Socket.IO gets the cookie of a new session', async t => {
  const res = { getHeader() {}, setHeader: sinon.spy(), writeHead() {}, end() {} }
  await new Promise(resolve =>
    session({ cluster: oneManager(), secret })(upgradeOf(new Browser(0)), res as never, resolve),
  )
  res.writeHead()
  t.regex(res.setHeader.args.join(), /^Set-Cookie,connect.sid=/)
})

test('errors in the options say what to write', t => {
  const { message } = t.throws(() => session({ cluster: oneManager(), secret, ...{ genId: 1 } }))
  t.regex(message, /genid/)
})
