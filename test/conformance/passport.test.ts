import test from 'ava'
import express from 'express'
import passport from 'passport'
import dropIn from '../../lib/http/express-session.js'
import { clusterSession, sessionOf } from '../../lib/http/index.js'
import { Session } from '../../lib/sessions/session/session.js'
import { loopbackGroup } from '../helpers/loopback-cluster.js'
import { oneManager, twoManagers } from '../helpers/session-managers.js'
import { userMembers } from '../helpers/user-members.js'
import { Browser, SID, secret } from './adapter-suite.js'
import { applications, listen, type User } from './passport-apps.js'

async function shown(browser: Browser): Promise<unknown> {
  return JSON.parse((await browser.get('/')).text)
}

for (const [name, serve] of Object.entries(applications)) {
  test(`${name}: after a login with Passport the session has a new id and the next request knows the user`, async t => {
    const cluster = oneManager()
    const browser = new Browser(await serve(t, cluster))
    await browser.get('/add')
    const before = browser.cookies.get(SID)
    t.deepEqual(await shown(browser), { cart: ['apples'], told: [] })
    t.is((await browser.get('/login?username=ann&password=open')).status, 302)
    t.not(browser.cookies.get(SID), before)
    t.deepEqual(await shown(browser), { user: 'ann', told: [] })
    t.is(cluster.sessions.size, 1, 'the old session has ended')
  })

  test(`${name}: a login with Passport keeps the attributes with keepSessionInfo`, async t => {
    const browser = new Browser(await serve(t, oneManager()))
    await browser.get('/add')
    const keep = name === 'Fastify' ? '/login/keep?' : '/login?keep&'
    await browser.get(`${keep}username=ann&password=open`)
    t.deepEqual(await shown(browser), { user: 'ann', cart: ['apples'], told: [] })
  })

  test(`${name}: after a logout with Passport no member accepts the old cookie`, async t => {
    const [one, two] = twoManagers()
    const [port, other] = [await serve(t, one), await serve(t, two)]
    const browser = new Browser(port)
    await browser.get('/login?username=ann&password=open')
    const thief = new Browser(other, browser.cookies)
    t.like(await shown(thief), { user: 'ann' })
    t.is((await browser.get('/logout')).status, 302)
    t.deepEqual(await shown(browser), { told: [] })
    t.deepEqual(await shown(thief), { told: [] })
  })

  test(`${name}: endAll ends a login with Passport`, async t => {
    const [cluster] = userMembers()
    const browser = new Browser(await serve(t, cluster))
    await browser.get('/login?username=ann&password=open')
    t.is(cluster.users.count('ann'), 1)
    await cluster.users.endAll('ann')
    t.deepEqual(await shown(browser), { told: [] })
  })

  test(`${name}: a refused login with Passport shows its message once, and an error reaches the application`, async t => {
    const browser = new Browser(await serve(t, oneManager()))
    t.is((await browser.get('/login?username=ann&password=wrong')).status, 302)
    t.deepEqual(await shown(browser), { told: ['wrong password'] })
    t.deepEqual(await shown(browser), { told: [] })
    t.is((await browser.get('/login?username=ann&password=fault')).status, 500)
  })
}

for (const [name, serve] of Object.entries(applications).filter(([name]) => name !== 'Fastify')) {
  test(`${name}: a logout with Passport keeps the other attributes with keepSessionInfo`, async t => {
    const browser = new Browser(await serve(t, oneManager()))
    await browser.get('/login?username=ann&password=open')
    await browser.get('/add')
    await browser.get('/logout?keep')
    t.deepEqual(await shown(browser), { cart: ['apples'], told: [] })
  })
}

test('the prototype of a session has save with a callback, as the OAuth library grant expects', async t => {
  const cluster = oneManager()
  const app = express().use(clusterSession({ cluster, secret }))
  app.get('/', (req, res) => {
    const session = Object.assign(sessionOf(req)!, { grant: 1 })
    const { save } = Object.getPrototypeOf(session)
    const names: string[] = []
    for (const name in session) names.push(name)
    save.call(session, () => res.json([save.length, session instanceof Session, names, cluster.sessions.size]))
  })
  t.deepEqual(await shown(new Browser(await listen(t, app))), [1, true, ['grant'], 1])
})

test('a session that has lost its user emits ended only for a logout, also if it is used again', async t => {
  const [cluster] = userMembers()
  const ended: string[] = []
  cluster.users.on('ended', ({ principal, why }) => ended.push(`${principal} ${why}`))
  const app = express().use(dropIn({ cluster, secret, principalOf: ({ user }) => user }))
  app.get('/', (req, res) => res.send(void Object.assign(req.session, { user: req.query.user })))
  const browser = new Browser(await listen(t, app))
  for (const path of ['/?user=ann', '/', '/', '/?user=bob', '/']) await browser.get(path)
  t.deepEqual(ended, ['ann logout', 'bob logout'])
})

for (const manager of ['delta', 'backup'] as const) {
  test(`maxSessions refuses a second login by Passport, with ${manager}`, async t => {
    const users = { maxSessions: 1, whenFull: 'refuse' } as const
    const cluster = await loopbackGroup(t)('a', { users, sessions: { manager }, replication: { joinTimeoutMs: 0 } })
    const auth = new passport.Passport()
    auth.serializeUser((user, done) => done(null, (user as User).name))
    auth.deserializeUser((name: string, done) => done(null, { name }))
    const app = express().use(dropIn({ cluster, secret, saveUninitialized: false, onError() {} }), auth.session())
    app.get('/login', (req, res) => req.login({ name: 'ann' }, error => res.send(error?.code ?? 'in')))
    // The session is written when the response ends.
    app.get('/unsaved', (req, res) => res.send(void Object.assign(req.session, { passport: { user: req.query.name } })))
    app.get('/', (req, res) => res.send((req.user as User | undefined)?.name ?? 'nobody'))
    const port = await listen(t, app)
    const visit = async (path: string): Promise<unknown[]> => {
      const browser = new Browser(port)
      const { status, text } = await browser.get(path)
      return [status, text, (await browser.get('/')).text]
    }
    t.deepEqual(await visit('/login'), [200, 'in', 'ann'])
    t.deepEqual(await visit('/login'), [200, 'LOGIN_REFUSED', 'nobody'])
    t.deepEqual(await visit('/unsaved?name=ann'), [500, '', 'nobody'])
    t.deepEqual(await visit('/unsaved?name=bob'), [200, '', 'bob'])
    t.deepEqual([...cluster.users.principals()].sort(), ['ann', 'bob'])
  })
}
