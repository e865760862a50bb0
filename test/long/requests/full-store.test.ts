// With `saveUninitialized`, health checks begin sessions. They must not fail when the sessions have reached their limit.
import { setImmediate } from 'node:timers/promises'
import { promisify } from 'node:util'
import test from 'ava'
import { fetchSession } from '../../../lib/http/fetch.js'
import { outcomesOf } from '../../../lib/http/requests/request-outcomes.js'
import { createCluster } from '../../../lib/index.js'
import { AccountSite, type Handler } from '../../conformance/account-site.js'
import { Browser, secret } from '../../conformance/adapter-suite.js'
import { adapters } from '../../conformance/adapters.js'
import { EMBEDDED } from '../../conformance/set-ups.js'

const WRITES: Record<string, Handler> = {
  'an attribute': session => (session().cart = 'tea'),
  'a login': session => session().login('ann'),
  'an explicit save': (_, { session }) => promisify(session.save).call(session),
  'a write after the headers': (session, { res }) => {
    res!.writeHead(200)
    session().cart = 'tea'
  },
}

for (const mount of ['middleware', 'drop-in'] as const) {
  test(`${mount}: at the limit, a request that has stored nothing succeeds without a cookie, and a write fails`, async t => {
    const group = await EMBEDDED[0]!.start(t, { sessions: { maxActiveSessions: 1 } })
    const [{ sessions }] = group.web
    const errors: string[] = []
    const onError = ({ message }: Error): void => void errors.push(message)
    const site = new AccountSite(group, mount, { saveUninitialized: true, onError })
    const send = (jar: Map<string, string>, handler: Handler) => group.settled(site.send(jar, handler, 0))
    const [first, probe] = [new Map<string, string>(), new Map<string, string>()]
    await send(first, session => (session().cart = 'tea'))

    await send(probe, session => session().cart)
    t.deepEqual([[...probe.keys()], sessions.size, outcomesOf(sessions).unavailable['full']], [[], 1, 1])
    for (const [what, write] of Object.entries(WRITES))
      await t.throwsAsync(send(new Map(), write), { message: /Status 503|no room/ }, what)
    t.deepEqual(errors, Array(Object.keys(WRITES).length).fill('There is no room for a new session'))
    t.is(await send(first, session => session().cart), 'tea')
  })
}

for (const adapter of adapters) {
  test(`${adapter.name}: at the limit, a probe succeeds, and a stream that writes later gets status 503`, async t => {
    const cluster = await createCluster({ mode: 'standalone', sessions: { maxActiveSessions: 1 } })
    t.teardown(() => cluster.leave())
    const options = { cluster, secret, saveUninitialized: true, onError() {} }
    const port = await adapter.serve(t, options, ({ url, session }) => {
      async function* page(): AsyncIterable<string> {
        yield '<html>'
        await setImmediate()
        session.cart = 'tea'
      }
      return url === '/stream' ? page() : 'ok'
    })
    const visit = (path: string) => new Browser(port).get(path)
    t.true((await visit('/')).set.length > 0)

    const [probe, stream] = [await visit('/'), await visit('/stream')]
    t.deepEqual([probe.status, probe.text, probe.set, stream.status], [200, 'ok', [], 503])
  })
}

test('fetch: at the limit, a stream with a known length gets status 503 too', async t => {
  const cluster = await createCluster({ mode: 'standalone', sessions: { maxActiveSessions: 1 } })
  t.teardown(() => cluster.leave())
  cluster.sessions.create()
  const withSession = fetchSession({ cluster, secret, saveUninitialized: true, onError() {} })
  const statusOf = async (response: Response): Promise<number> =>
    (await withSession(new Request('http://shop.test/'), () => response)).status
  t.is(await statusOf(new Response(null, { status: 204 })), 204)
  t.is(await statusOf(new Response(new ReadableStream(), { headers: { 'Content-Length': '2' } })), 503)
})
