import test from 'ava'
import dropIn, { sessionOf } from '../../lib/http/express-session.js'
import { clusterSession } from '../../lib/http/index.js'
import { Browser, secret, type VisitHandler } from '../conformance/adapter-suite.js'
import { adapters } from '../conformance/adapters.js'
import { serveWith } from '../conformance/drop-in.js'
import { patientRuntime } from '../helpers/patient-runtime.js'
import { type PlacedServers, placedServers } from '../helpers/placed-servers.js'

const CACHED = 1_000
/** So many are brought at once. All at once would take longer than one load may, if the machine is busy. */
const AT_ONCE = 50

let servers: PlacedServers
let others: readonly string[]

test.before(async () => {
  servers = await placedServers(patientRuntime(), { cachedSessions: CACHED })
  const { sessions } = servers.holder
  others = Array.from({ length: CACHED + 100 }, () => sessions.create({ attributes: [['n', 1]] }).id)
})

test.after.always(() => Promise.all(Object.values(servers).map(cluster => cluster.leave())))

/** Brings so many other sessions to the server that its cache loses all that were there. */
async function fillCache(): Promise<void> {
  for (let from = 0; from < others.length; from += AT_ONCE) {
    await Promise.all(others.slice(from, from + AT_ONCE).map(id => servers.web.sessions.load?.(id)))
  }
}

test.serial('a request goes on with its session although the cache of its server has lost it', async t => {
  const { web } = servers
  const work: VisitHandler = async visit => {
    await fillCache()
    const { url, session } = visit
    const before = String(session['last'])
    session['last'] = url
    if (url === '/renew') session.regenerate({ keep: ['last'] })
    if (url === '/logout') visit.end()
    return before
  }
  const [adapter] = adapters
  const port = await adapter!.serve(t, { cluster: web, secret }, work)
  const browser = new Browser(port)
  const look = async (client: Browser, path: string): Promise<string> => (await client.get(path)).text
  t.is(await look(browser, '/'), 'undefined')
  t.is(await look(browser, '/first'), '/')
  const beforeRenewal = new Browser(port, browser.cookies)
  t.is(await look(browser, '/renew'), '/first')
  t.is(await look(beforeRenewal, '/'), 'undefined', 'the old session has ended')
  const beforeLogout = new Browser(port, browser.cookies)
  t.is(await look(browser, '/logout'), '/renew')
  t.is(await look(beforeLogout, '/'), 'undefined', 'the logout ended the session')
})

test.serial('a user who is not approved stays hidden although the cache has lost the session', async t => {
  const { web } = servers
  let isApproved = true
  const signOn = { requireReauthentication: 'everyRequest', reauthenticate: () => isApproved } as const
  const who: VisitHandler = async visit => {
    if (visit.url === '/login') await visit.session.login('ann')
    else await fillCache()
    return visit.session.principal ?? 'nobody'
  }
  const [adapter] = adapters
  const browser = new Browser(await adapter!.serve(t, { cluster: web, secret, signOn }, who))
  t.is((await browser.get('/login')).text, 'ann')
  t.is((await browser.get('/')).text, 'ann')
  isApproved = false
  t.is((await browser.get('/')).text, 'nobody')
})

for (const middleware of [clusterSession, dropIn]) {
  test.serial(
    `${middleware.name}: a stream gives the client the id of its login although the cache has lost the session`,
    async t => {
      const options = { cluster: servers.web, secret, saveUninitialized: false }
      const port = await serveWith(t, middleware(options), async (req, _, res) => {
        if (req.path === '/') return sessionOf(req)?.principal
        await sessionOf(req)?.login('ann')
        await fillCache()
        return res.write(' ')
      })
      const browser = new Browser(port)
      await browser.get('/login')
      t.is((await browser.get('/')).text, '"ann"')
    },
  )
}
