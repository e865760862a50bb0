import test from 'ava'
import { SessionUnavailableError } from '../../../../lib/base/errors.js'
import { fetchSession, type RequestSession, readyResponse } from '../../../../lib/http/fetch.js'
import { userMembers } from '../../../helpers/user-members.js'

/** What only `Request` and `Response` have. The suites of the adapters test the rest. */

const secret = 'keep it to yourself'
const cookiesOf = (response: Response): string[] => response.headers.getSetCookie().map(one => one.split(';')[0]!)
const request = (after?: Response): Request =>
  new Request('http://shop.test/', { headers: after ? { cookie: cookiesOf(after).join('; ') } : {} })
const count = (session: RequestSession): Response => new Response(String((session.n = (session.n ?? 0) + 1)))

function setUp() {
  const [cluster] = userMembers()
  const errors: unknown[] = []
  const withSession = fetchSession({ cluster, secret, onError: error => errors.push(error) })
  return { cluster, errors, withSession }
}

for (const [name, shared] of Object.entries({
  'an immutable': Response.redirect('http://shop.test/cart', 303),
  'a shared': new Response(null, { status: 204 }),
})) {
  test(`${name} response is copied for the cookies of each client`, async t => {
    const { withSession } = setUp()
    const response = await withSession(request(), session => count(session) && shared)
    t.deepEqual([response.status, response.headers.get('location')], [shared.status, shared.headers.get('location')])
    t.deepEqual(cookiesOf(shared), [])
    t.is(await (await withSession(request(response), count)).text(), '2')
  })
}

test('a thrown response gets the cookies, and a thrown error reports a lost cookie', async t => {
  const { withSession, errors } = setUp()
  const throwing = (value: unknown, after?: Response): Promise<Response> =>
    withSession(request(after), session => count(session) && Promise.reject(value)).then(
      () => t.fail(),
      error => error,
    )
  const first = await throwing(Response.redirect('http://shop.test/login', 302))
  const error = new Error('of the application')
  t.is<unknown, unknown>(await throwing(error, first), error)
  t.deepEqual(errors, [])
  t.is(await (await withSession(request(first), count)).text(), '3')
  await throwing(error)
  t.regex(String(errors), /cannot get its new session cookie/)
})

test('a dropped change replaces the result, and keeps the other headers', async t => {
  const { withSession } = setUp()
  const headers = { 'access-control-allow-origin': '*', location: '/done', 'x-middleware-next': '1' }
  const response = await withSession(request(), session => {
    session.bad = Symbol('cannot be stored')
    return new Response('done', { headers })
  })
  t.deepEqual([response.status, await response.text()], [500, ''])
  t.deepEqual([...response.headers.keys()], ['access-control-allow-origin', 'cache-control'])
})

test('a stream is read only on demand, and a cancel reaches it and keeps its changes', async t => {
  const { withSession } = setUp()
  let reason: unknown
  const response = await withSession(request(), session => {
    session.n = 0
    const pull = (controller: ReadableStreamDefaultController): void => controller.enqueue(Uint8Array.of(++session.n))
    return new Response(new ReadableStream({ pull, cancel: why => void (reason = why) }, { highWaterMark: 0 }))
  })
  const reader = response.body!.getReader()
  t.deepEqual([(await reader.read()).value[0], (await reader.read()).value[0]], [1, 2])
  await reader.cancel('gone')
  t.is(reason, 'gone')
  t.is(await (await withSession(request(response), count)).text(), '3')
})

test('nested calls share one session', async t => {
  const { withSession, cluster } = setUp()
  const one = request()
  t.is(await (await withSession(one, session => count(session) && withSession(one, count))).text(), '2')
  t.is(cluster.sessions.size, 1)
})

test('a lazy cluster is asked for at the first request, and again only after a failure', async t => {
  const results = [new Error('no port'), new SessionUnavailableError(), userMembers()[0]]
  const withSession = fetchSession({
    secret,
    cluster() {
      const result = results.shift()!
      if (result instanceof Error) throw result
      return result
    },
  })
  t.is(results.length, 3)
  await t.throwsAsync(withSession(request(), count), { message: 'no port' })
  for (const status of [503, 200, 200]) t.is((await withSession(request(), count)).status, status)
})

test('wrong arguments and results are named', async t => {
  const { withSession, cluster } = setUp()
  t.throws(() => fetchSession({ cluster: () => cluster, resave: true } as never), { message: /^Option resave/ })
  await t.throwsAsync(withSession({ headers: {} } as never, count), { message: /takes a Request/ })
  await t.throwsAsync(
    withSession(request(), () => 'text' as never),
    { message: /must return a Response/ },
  )
})

test('readiness is a response', async t => {
  const sessions = { fresh: true }
  t.is((await readyResponse({ state: 'ready', sessions })).status, 200)
  const response = await readyResponse(() => ({ state: 'draining' as const, sessions }))
  t.deepEqual([response.status, await response.json()], [503, { ready: false, reason: 'draining' }])
})
