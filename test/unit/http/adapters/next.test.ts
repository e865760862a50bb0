import { setImmediate as turn } from 'node:timers/promises'
import test from 'ava'
import { SessionUnavailableError } from '../../../../lib/base/errors.js'
import { fetchSession } from '../../../../lib/http/adapters/fetch.js'
import { nextSessionOn } from '../../../../lib/http/adapters/next.js'
import { type CookieJar, cookieHeader } from '../../../../lib/http/adapters/next-cookies.js'
import type { RequestSession } from '../../../../lib/http/index.js'
import { userMembers } from '../../../helpers/user-members.js'

/** With a stand-in for `next/headers`. `.ci/run frameworks` runs Next.js itself. */

function setUp(options = {}) {
  const [cluster] = userMembers()
  const values = new Map<string, string>()
  const jar: CookieJar = {
    getAll: () => [...values].map(([name, value]) => ({ name, value })),
    set: ({ name, value = '' }) => values.set(name, value),
    delete: name => values.delete(name),
  }
  const refuse = (): never => {
    throw new Error('sealed')
  }
  const phase = { isRendering: false }
  const next = {
    cookies: async () => (phase.isRendering ? { ...jar, set: refuse, delete: refuse } : jar),
    headers: async () => new Headers(),
  }
  const ways = nextSessionOn(next, { cluster: () => cluster, secret: 'keep it', onError() {}, ...options })
  return { ...ways, cluster, jar, phase }
}

test('a login stays if an action or a route handler redirects by throwing', async t => {
  const { withSession, readSession } = setUp()
  const login = (name: string) => (session: RequestSession) =>
    session.login(name).then(() => Promise.reject(new Error('NEXT_REDIRECT')))
  await t.throwsAsync(withSession(login('ann')), { message: 'NEXT_REDIRECT' })
  t.is((await readSession()).principal, 'ann')
  await withSession(session => session.logout())
  t.is((await readSession()).principal, undefined)
  await t.throwsAsync(withSession(new Request('http://shop.test/'), login('bob')), { message: 'NEXT_REDIRECT' })
  t.is((await readSession()).principal, 'bob')
})

test('an action ends only when its write is acknowledged', async t => {
  const { withSession, cluster } = setUp()
  cluster.store.outcome = undefined
  const action = withSession(session => (session.n = 1))
  while (cluster.store.sends.length === 0) await turn()
  t.is(await Promise.race([action, turn('waiting')]), 'waiting')
  cluster.store.sends[0]!.settled?.({ outcome: 'met', wanted: 1, received: 1, applied: 1, faulty: [] })
  t.is(await action, 1)
})

test('a redirect does not hide a dropped change', async t => {
  const action = setUp().withSession(session => {
    session.bad = Symbol('cannot be stored')
    throw new Error('NEXT_REDIRECT')
  })
  await t.throwsAsync(action, { message: /was not stored/ })
})

test('a server component cannot write in any way, and the next action can', async t => {
  const { withSession, readSession, phase } = setUp()
  await withSession(session => (session.cart = [{ n: 1 }]))
  phase.isRendering = true
  const writes: ((session: RequestSession) => unknown)[] = [
    session => (session.n = 1),
    session => delete session.cart,
    session => session.set('n', 1),
    session => session.login('ann'),
    session => session.destroy(),
  ]
  const refused = { code: 'SESSION_READ_ONLY', message: /in a server action or a route handler/ }
  for (const write of writes) {
    await t.throwsAsync(readSession().then(write), refused)
    await t.throwsAsync(withSession(write), refused)
  }
  await t.throwsAsync(
    readSession().then(session => session.cart[0].n++),
    { name: 'TypeError' },
  )
  phase.isRendering = false
  t.is(await withSession(session => ++session.cart[0].n), 2)
})

test('calls inside withSession share its session', async t => {
  const { withSession, readSession, cluster } = setUp()
  await withSession(async outer => {
    outer.n = 1
    await withSession(inner => inner.n++)
    t.is((await readSession()).n, 2)
  })
  t.is(cluster.sessions.size, 1)
})

/** Logs in as `proxy.js` would. Returns the request headers that Next.js then passes on, if they are replaced. */
async function loginInProxy(answer: Record<string, string>) {
  const { withSession, cluster } = setUp()
  const request = new Request('http://shop.test/', {
    headers: { accept: 'text/html', cookie: 'a=b:c; tribeline.sid=old' },
  })
  const { headers } = await withSession(request, async session => {
    await session.login('ann')
    return new Response(null, { headers: answer })
  })
  const names = headers.get('x-middleware-override-headers')?.split(',') ?? []
  return {
    cluster,
    passed: Object.fromEntries(names.map(name => [name, headers.get(`x-middleware-request-${name}`)!])),
  }
}

test('the rest of the request gets the session that the proxy began', async t => {
  for (const answer of [{ 'x-middleware-next': '1' }, { 'x-middleware-rewrite': 'http://shop.test/en' }]) {
    const { cluster, passed } = await loginInProxy(answer)
    t.is(passed['accept'], 'text/html')
    t.regex(passed['cookie']!, /^a=b:c; tribeline\.sid=s/)
    t.notRegex(passed['cookie']!, /tribeline_route/)
    const request = new Request('http://shop.test/', { headers: passed })
    const response = await fetchSession({ cluster, secret: 'keep it' })(
      request,
      ({ principal }) => new Response(principal),
    )
    t.is(await response.text(), 'ann')
  }
})

test('the request headers that the proxy chose stay', async t => {
  const { passed } = await loginInProxy({
    'x-middleware-next': '1',
    'x-middleware-override-headers': 'nonce',
    'x-middleware-request-nonce': '7',
  })
  t.deepEqual(Object.keys(passed), ['nonce', 'cookie'])
  t.is(passed['nonce'], '7')
})

test('request headers are passed on neither to another site nor to the client', async t => {
  t.deepEqual((await loginInProxy({ 'x-middleware-rewrite': 'http://other.test/' })).passed, {})
  t.deepEqual((await loginInProxy({})).passed, {})
})

test('a route handler reports a session cookie that is lost by an error', async t => {
  for (const [message, expected] of Object.entries({ broken: 1, NEXT_REDIRECT: 0 })) {
    let reports = 0
    const response = setUp({ onError: () => reports++ }).withSession(
      new Request('http://shop.test/'),
      async session => {
        await session.login('ann')
        throw new Error(message)
      },
    )
    await t.throwsAsync(response, { message })
    t.is(reports, expected)
  }
})

test('a route handler responds with 503 if the process stops before it has joined', async t => {
  const { withSession } = setUp({ cluster: () => Promise.reject(new SessionUnavailableError()) })
  t.is((await withSession(new Request('http://shop.test/'), () => new Response())).status, 503)
})

test('the cookie header keeps repeated cookies, and follows the changes of the request', t => {
  const { jar } = setUp()
  for (const [name, value] of Object.entries({ a: '2', b: 's:new', c: '' })) jar.set({ name, value })
  t.is(cookieHeader(jar, 'a=1; b=old; a=2; c=gone'), 'a=1; a=2; b=s%3Anew')
})

test('a joined cluster, and options that need a path, are refused', t => {
  t.throws(() => setUp({ cluster: userMembers()[0] }), {
    message: /^Option cluster must be the result of sharedCluster/,
  })
  for (const name of ['filter', 'readOnly']) t.throws(() => setUp({ [name]: /x/ }), { message: /must be left out/ })
})

test('actions side by side share one session', async t => {
  const { withSession, cluster } = setUp()
  await Promise.all(['a', 'b'].map(name => withSession(session => (session[name] = 1))))
  t.deepEqual(
    [...cluster.sessions].map(session => session.names()),
    [['a', 'b']],
  )
})

test('an action that only reads puts no cookie into the jar', async t => {
  const { withSession, jar } = setUp({ rolling: true })
  await withSession(session => (session.n = 1))
  jar.set = () => t.fail('Next.js would render again')
  t.is(await withSession(session => session.n), 1)
})
