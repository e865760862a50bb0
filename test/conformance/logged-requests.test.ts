import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import type { IncomingMessage, ServerResponse } from 'node:http'
import { format, inspect, types } from 'node:util'
import test, { type ExecutionContext } from 'ava'
import { Hono } from 'hono'
import dropIn from '../../lib/http/express-session.js'
import { fetchSession } from '../../lib/http/fetch.js'
import { honoSession } from '../../lib/http/hono.js'
import type { Cluster } from '../../lib/index.js'
import { loopbackGroup } from '../helpers/loopback-cluster.js'
import { Browser } from './adapter-suite.js'
import { adapters } from './adapters.js'
import { serveWith } from './drop-in.js'
import { libraries } from './session-libraries.js'

const [ofCluster, ofCookies, ofSignOn] = ['cluster', 'cookies', 'sign-on'].map(
  name => `the secret of the ${name}, long enough`,
)
const OPTIONS = { secret: ofCookies!, signOn: { secret: ofSignOn! } }

/** All text that `inspect` can show of a value at any depth. `inspect` itself would print shared parts again and again. */
function reachableText(value: unknown): string {
  const seen = new Set([value])
  const texts: string[] = []
  for (const one of seen) {
    if (typeof one === 'string') texts.push(one)
    else if (types.isProxy(one))
      texts.push(inspect(one, { depth: 6, showHidden: true, showProxy: true, customInspect: false }))
    else if (Object(one) === one && !ArrayBuffer.isView(one)) {
      for (const key of Reflect.ownKeys(one as object)) seen.add(Object.getOwnPropertyDescriptor(one, key)?.value)
      if (types.isMap(one) || types.isSet(one)) seen.add([...one.entries()])
    }
  }
  return texts.join()
}

/** A cluster in which another user has just logged in, and a function that lists the secrets that the log of some objects shows. */
async function setUp(t: ExecutionContext): Promise<[Cluster, (...logged: unknown[]) => string[]]> {
  const cluster = await loopbackGroup(t)('a', { secret: ofCluster, replication: { joinTimeoutMs: 0 } })
  const other = cluster.sessions.create({ attributes: [['card', 'the card of another user']] })
  await cluster.users.login(other, 'bob')
  const secrets = [ofCluster!, ofCookies!, ofSignOn!, ...cluster.cookieSecrets, other.id, 'the card of another user']
  return [
    cluster,
    (...logged) => {
      const log = logged.map(one => format('%o', one) + reachableText(one)).join()
      return secrets.filter(one => log.includes(one))
    },
  ]
}

type Serve = (t: ExecutionContext, cluster: Cluster, log: (session: unknown) => void) => Promise<number>

const SITES: readonly (readonly [string, Serve])[] = [
  ...adapters.map(({ name, serve }): [string, Serve] => [
    name,
    (t, cluster, log) =>
      serve(t, { cluster, ...OPTIONS }, async ({ session }) => {
        await session.login('ann')
        return String(log(session))
      }),
  ]),
  ...[OPTIONS, {}].map((options): [string, Serve] => [
    `tribeline/express-session with ${'secret' in options ? 'its own' : "the cluster's"} secret`,
    (t, cluster, log) =>
      serveWith(t, dropIn({ cluster, ...options }), (req, bag) =>
        log([Object.assign(bag, { n: 1 }), req.sessionStore]),
      ),
  ]),
  ...libraries.map(({ name, serve }): [string, Serve] => [
    name,
    (t, cluster, log) =>
      serve(
        t,
        cluster,
        async (_, bag) => void log(Object.assign(bag, { n: 1 })),
        {},
        {},
        { cluster, secret: ofCookies! },
      ),
  ]),
]

for (const [name, serve] of SITES) {
  test(`${name}: a logged request, response or session shows no secret`, async t => {
    const [cluster, shownBy] = await setUp(t)
    let exchange: object | undefined
    const port = await serve(t, cluster, session => t.deepEqual(shownBy(exchange, session), []))
    const note = (message: unknown): void => {
      const { request, response } = message as { request: IncomingMessage; response: ServerResponse }
      if (request.socket.localPort === port) exchange = { request, response }
    }
    subscribe('http.server.request.start', note)
    t.teardown(() => void unsubscribe('http.server.request.start', note))
    const browser = new Browser(port)
    for (const _ of ['new', 'loaded']) t.is((await browser.get('/')).status, 200)
    t.truthy(exchange)
  })
}

test('a logged Request of the Fetch API, or context of Hono, shows no secret', async t => {
  const [cluster, shownBy] = await setUp(t)
  const request = new Request('http://shop.test/')
  await fetchSession({ cluster, ...OPTIONS })(request, (session, context) =>
    Response.json(shownBy(request, session, context)),
  ).then(async response => t.deepEqual(await response.json(), []))
  const app = new Hono().use(honoSession({ cluster, ...OPTIONS })).get('/', c => c.json(shownBy(c, c.req.raw)))
  t.deepEqual(await (await app.request('/')).json(), [])
})
