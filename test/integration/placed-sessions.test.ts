import { once } from 'node:events'
import anyTest from 'ava'
import express from 'express'
import session from 'express-session'
import sinon from 'sinon'
import { SeenCookie } from '../../lib/http/cookies/seen-cookie.js'
import { TribelineStore } from '../../lib/http/express.js'
import { Browser, counting, secret, type VisitHandler } from '../conformance/adapter-suite.js'
import { adapters } from '../conformance/adapters.js'
import { visitTwoServers } from '../conformance/two-servers.js'
import { portWithoutTimeouts } from '../helpers/http-client.js'
import { until } from '../helpers/loopback-cluster.js'
import { patientRuntime } from '../helpers/patient-runtime.js'
import { type PlacedServers, placedServers } from '../helpers/placed-servers.js'

// The tests share their servers, and one of them moves the clock.
const test = anyTest.serial
const runtime = patientRuntime()
let servers: PlacedServers

test.before(async () => {
  servers = await placedServers(runtime)
})

test.after.always(() => Promise.all(Object.values(servers).map(cluster => cluster.leave())))

for (const adapter of adapters) {
  test(`${adapter.name}: a server that holds no sessions serves them like any other`, t =>
    visitTwoServers(t, adapter, [servers.web, servers.holder]))
}

test('parallel requests on several servers lose nothing', async t => {
  const { holder, web } = servers
  const count: VisitHandler = ({ url, session }) => {
    if (url !== '/') session[url.slice(1)] = true
    return String(session.names().length)
  }
  const [adapter] = adapters
  const ports = await Promise.all([holder, web].map(cluster => adapter!.serve(t, { cluster, secret }, count)))
  const browser = new Browser(ports[0]!)
  await browser.get('/first')
  await Promise.all(Array.from({ length: 20 }, (_, index) => browser.at(ports[index % 2]!, `/n${index}`)))
  for (const port of ports) t.is((await browser.at(port, '/')).text, '21')
})

test('an owner checks the signature of the last write only if it lacks that write', async t => {
  const isOurs = sinon.spy(SeenCookie.prototype, 'isOurs')
  t.teardown(() => isOurs.restore())
  const browser = new Browser(await adapters[0]!.serve(t, { cluster: servers.holder, secret }, counting))
  await browser.get('/')
  t.is((await browser.get('/')).text, '2')
  t.false(isOurs.called)
  for (const [name, value] of browser.cookies)
    if (name.startsWith('tribeline_seen')) browser.cookies.set(name, value.replace(/\.\w+~/, '.zzzz~'))
  t.like(await browser.get('/'), { status: 200, text: '3' })
  t.true(isOurs.alwaysReturned(false))
})

test('a server that holds no sessions learns when a session ends that it uses', async t => {
  const { holder, web } = servers
  const { id } = holder.sessions.create({ attributes: [['n', 1]] })
  await web.sessions.load?.(id)
  const signal = web.sessions.find(id)?.signal
  t.false(signal?.aborted)
  holder.sessions.find(id)?.invalidate()
  await until(() => signal?.aborted === true)
  t.is(web.sessions.find(id), undefined)
})

test('a server that holds no sessions writes what a request changed after it kept the process busy', async t => {
  const { holder, web } = servers
  const work: VisitHandler = async visit => {
    const { url, session } = visit
    session['last'] = url
    // Longer than `replication.stallFenceMs`.
    if (url !== '/') runtime.block(1_100)
    if (url === '/save') await session.save()
    const stored = String(holder.sessions.find(session.id)?.get('last'))
    if (url === '/logout') visit.end()
    return stored
  }
  const [adapter] = adapters
  const port = await adapter!.serve(t, { cluster: web, secret }, work)
  const browser = new Browser(port)
  await browser.get('/')
  t.is((await browser.get('/save')).text, '/save')
  await browser.get('/work')
  const old = new Browser(port, browser.cookies)
  t.is((await browser.get('/logout')).text, '/work')
  t.is((await old.get('/')).text, 'undefined', 'the logout ended the session')
})

test('with genid as in the documentation, new sessions of express-session lie on the server that made them', async t => {
  const { holder } = servers
  const store = new TribelineStore({ cluster: holder })
  const genid = (): string => holder.sessions.create({ deferred: true }).id
  const app = express()
  app.use(session({ secret, store, genid, resave: false, saveUninitialized: true }))
  app.get('/', (req, res) => void res.send(holder.holders(req.sessionID)[0]))
  const server = app.listen(0, '127.0.0.1')
  await once(server, 'listening')
  const port = portWithoutTimeouts(server)
  const owners = await Promise.all(Array.from({ length: 8 }, async () => (await new Browser(port).get('/')).text))
  server.close()
  t.deepEqual([...new Set(owners)], ['holder'])
})

test('the figures of replication include the partitions', t => {
  const { holder } = servers
  holder.sessions.create({ attributes: [['n', 1]] })
  t.is(holder.replication.stats().records, 0, 'only sign-ons lie on every server')
  t.true(holder.stats().replication.records > 0)
  t.like(holder.stats().replication, { internalErrors: 0, unreadable: 0, divergences: 0 })
})
