import type { IncomingMessage } from 'node:http'
import test from 'ava'
import { nextSessionOn } from '../../../lib/http/adapters/next.js'
import type { CookieJar } from '../../../lib/http/adapters/next-cookies.js'
import { routeCookie, TribelineStore } from '../../../lib/http/express.js'
import expressSession from '../../../lib/http/express-session.js'
import { clusterSession, upgradeSession } from '../../../lib/http/index.js'
import { tomcatHome } from '../../../lib/integrations/tomcat/index.js'
import { Browser, counting, named, secret, signed, type VisitHandler } from '../../conformance/adapter-suite.js'
import { adapters } from '../../conformance/adapters.js'
import { serveDropIn } from '../../conformance/drop-in.js'
import { type Bag, libraries } from '../../conformance/session-libraries.js'
import { EMBEDDED, TOMCAT } from '../../conformance/set-ups.js'
import { oneManager } from '../../helpers/session-managers.js'

const routed = { secret, routing: 'tomcat' } as const
const home = tomcatHome({ context: '/shop', cookie: { name: 'SHOP', domain: 'shop.test' } })
const { serve } = adapters[0]!

const shop: VisitHandler = async visit => {
  if (visit.url.endsWith('/login')) await visit.session.login('ann')
  if (visit.url.endsWith('/renew')) visit.session.regenerate({ keep: true })
  return counting(visit)
}

test.serial('each adapter uses the cookie of the Tomcats, and never changes its route', async t => {
  const { web, settled } = await TOMCAT.start(t, { sessions: { home } })
  const form = /^SHOP=[\dA-F]{32}\.a; Domain=shop.test; Path=\/shop; HttpOnly; SameSite=Lax$/
  for (const adapter of adapters) {
    const browser = new Browser(await adapter.serve(t, { cluster: web[0], ...routed }, shop))
    const there = await adapter.serve(t, { cluster: web[1], ...routed, onMoved: () => t.fail() }, shop)
    t.regex(String(named((await settled(browser.get('/shop'))).set, 'SHOP')), form)
    const [id = ''] = String(browser.cookies.get('SHOP')).split('.')
    for (const value of [`${id}.a`, id, `${id}.java.example:1`, `"${id}.a"`, `${'0'.repeat(32)}; SHOP=${id}`]) {
      t.is(named((await settled(new Browser(there, [['SHOP', value]]).get('/shop'))).set, 'SHOP'), undefined, value)
    }
    t.regex(String(named((await settled(browser.at(there, '/shop/login'))).set, 'SHOP')), form)
    t.is((await settled(browser.get('/shop'))).text, '8')
    t.is(web[2].sessions.find(id), undefined)
  }
})

test.serial('a server action and a WebSocket find the cookie of the Tomcats', async t => {
  const { web, settled } = await TOMCAT.start(t, { sessions: { home } })
  const { id } = web[0].sessions.create({ attributes: [['n', 1]] })
  const jar: CookieJar = { getAll: () => [{ name: 'SHOP', value: `${id}.a` }], set() {}, delete() {} }
  const next = { cookies: async () => jar, headers: async () => new Headers() }
  await settled(nextSessionOn(next, { cluster: () => web[1], ...routed }).withSession(session => session.n++))
  const upgrade = { url: '/shop/chat', headers: { cookie: `SHOP=${id}.a` } } as IncomingMessage
  t.is((await upgradeSession({ cluster: web[2], ...routed })(upgrade))?.get('n'), 2)
})

for (const setUp of EMBEDDED.filter(({ isDurable }) => !isDurable)) {
  test.serial(`${setUp.name}: without the home, new ids keep their form and the route follows the client`, async t => {
    const { web, settled } = await setUp.start(t)
    const ports = await Promise.all(web.map(cluster => serve(t, { cluster, ...routed }, shop)))
    const browser = new Browser(0)
    for (const [n, path] of ['/', '/login', '/', '/renew', '/renew', '/'].entries()) {
      t.is((await settled(browser.at(ports[n % 3]!, path))).text, String(n + 1))
      const route = setUp.kind === 'delta' ? web[n % 3]!.name : '[abc]'
      t.regex(String(browser.cookies.get('JSESSIONID')), new RegExp(`^[\\dA-F]{32}\\.${route}$`))
    }
  })
}

test('an unsigned cookie opens only known ids in the form of Tomcat, and only with this routing', async t => {
  const cluster = oneManager()
  const attributes = [['views', 10]] as const
  const [hex = '', ...others] = [{ hexId: true }, {}, { id: 'A'.repeat(31) }, { id: 'a'.repeat(32) }].map(
    options => cluster.sessions.create({ ...options, attributes }).id,
  )
  const port = await serve(t, { cluster, ...routed }, counting)
  const views = async (at: number, value: string, path = '/'): Promise<string> =>
    (await new Browser(at, [['JSESSIONID', value]]).get(path)).text
  const unknown = 'B'.repeat(32)
  for (const value of [...others, unknown, signed(hex)[1], '%', '']) t.is(await views(port, value), '1', value)
  t.is(cluster.sessions.find(unknown), undefined)
  t.is(await views(port, '', `/;jsessionid=${hex}`), '1')
  for (const routing of ['cookie', 'suffix', 'jvmRoute'] as const) {
    t.is(await views(await serve(t, { cluster, secret, routing, name: 'JSESSIONID' }, counting), `${hex}.a`), '1')
  }
  t.is(await views(port, `${hex}.a`), '11')
})

test('an unsigned cookie does not open a session that was made for a signed one, whatever its id is', async t => {
  const cluster = oneManager()
  const port = await serve(t, { cluster, ...routed }, counting)
  let count = 0
  const genid = (): string => String(++count).padStart(32, 'A')
  const begin = async (_: unknown, bag: Bag): Promise<undefined> => void (bag.views = 10)
  const signedPorts = [await serveDropIn(t, { cluster, genid }, begin)]
  for (const library of libraries)
    signedPorts.push(await library.serve(t, cluster, begin, { genid, idGenerator: genid }))
  for (const signedPort of signedPorts) {
    await new Browser(signedPort).get('/')
    const id = String(count).padStart(32, 'A')
    t.is((await new Browser(port, [['JSESSIONID', id]]).get('/')).text, '1')
    t.is(cluster.sessions.find(id)?.get('views'), 10)
  }
})

test.serial('whatever would replace the cookie of the Tomcats is refused', async t => {
  const [cluster] = (await TOMCAT.start(t)).web
  const refusal = { code: 'INVALID_OPTION', message: /cannot use Tomcat's cookie \(clusterSession/ }
  t.throws(() => clusterSession({ cluster, secret }), { message: /'tomcat' with tomcatHome/ })
  t.throws(() => new TribelineStore({ sessions: cluster.sessions }), refusal)
  for (const library of libraries)
    await t.throwsAsync(async () => library.serve(t, cluster, async () => undefined), refusal)
  for (const options of [
    { cluster, secret },
    { cluster: oneManager(), ...routed },
  ]) {
    t.throws(() => expressSession(options), refusal)
    t.throws(() => routeCookie(options), refusal)
  }
})
