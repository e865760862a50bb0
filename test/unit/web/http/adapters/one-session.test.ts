import { setImmediate as turn } from 'node:timers/promises'
import test from 'ava'
import { fetchSession, type RequestSession } from '../../../../../lib/web/http/fetch.js'
import { sveltekitSession } from '../../../../../lib/web/http/sveltekit.js'
import { SID, secret } from '../../../../conformance/adapter-suite.js'
import { until } from '../../../../helpers/loopback-cluster.js'
import { userMembers } from '../../../../helpers/user-members.js'

const idsIn = (response: Response): string[] => response.headers.getSetCookie().filter(one => one.startsWith(SID))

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
