// The member `c` gets its messages late. A logout waits for it, and nothing else does.
import { promisify } from 'node:util'
import test from 'ava'
import { endAllSessions } from '../../../lib/admin/end-all-sessions.js'
import type { ClusterOptions } from '../../../lib/index.js'
import { AccountSite, type Handler } from '../../conformance/account-site.js'
import { acrossSetUps } from '../../conformance/across-set-ups.js'
import { Browser } from '../../conformance/adapter-suite.js'
import { mounts, regenerate } from '../../conformance/mounts.js'
import { EMBEDDED, EXTERNAL, type SimulatedGroup } from '../../conformance/set-ups.js'

type Jar = Map<string, string>

const LAG_MS = 600
/** The longest wait of a login, and some round trips. */
const SHORT_MS = 300
const DELTA = EMBEDDED[0]!
const withThreeOwners: typeof DELTA = {
  ...DELTA,
  name: 'backup with two backups',
  start: (t, options) =>
    EMBEDDED.find(({ name }) => name === 'backup')!.start(t, {
      ...options,
      sessions: { ...options?.sessions, backupCopies: 2 },
    }),
}
const SET_UPS = [...EMBEDDED.filter(({ isDurable }) => !isDurable), withThreeOwners, ...EXTERNAL]
const OPTIONS = { principalOf: (data: Record<string, string>) => data['userId'] ?? Object(data['passport']).user }

const byLogin: Handler = session => session().login('ann')
const byAttribute: Handler = session => (session().userId = 'ann')
const byPassport: Handler = (_, req) => promisify<string, void>(req.login).call(req, 'ann')
const unnamed: Handler = session => (session().name = 'ann')
const show: Handler<boolean> = session => (session().principal ?? session().name) !== undefined

/** Each way to log out, with its login. */
function logoutsIn({ web: [a] }: SimulatedGroup): Record<string, readonly [login: Handler, logout: Handler]> {
  return {
    logout: [byLogin, session => session().logout()],
    'a logout that is not awaited': [byLogin, session => void session().logout()],
    destroy: [byLogin, (_, { session }) => promisify(session.destroy).call(session)],
    'destroy without a known user': [unnamed, (_, { session }) => promisify(session.destroy).call(session)],
    invalidate: [unnamed, session => a.sessions.find(session().id)!.invalidate()],
    'users.end': [byLogin, session => a.users.end(session().id)],
    regenerate: [byLogin, (_, { session }) => promisify(session.regenerate).call(session)],
    Passport: [byPassport, (_, req) => promisify<void>(req.logout).call(req)],
    principalOf: [byAttribute, session => delete session().userId],
  }
}

/** A user whose session `c` has read. */
async function loggedIn(group: SimulatedGroup, site: AccountSite, login: Handler): Promise<Jar> {
  const jar: Jar = new Map()
  await group.settled(site.send(jar, login, 0))
  await group.elapse(2 * LAG_MS)
  await group.settled(site.send(new Map(jar), show, 2))
  return jar
}

async function msOf(group: SimulatedGroup, work: () => unknown): Promise<number> {
  const beganMs = group.nowMs()
  return await group.settled(Promise.resolve(work()).then(() => group.nowMs() - beganMs))
}

acrossSetUps(test, SET_UPS, (test, setUp) => {
  for (const mount of ['middleware', 'drop-in'] as const) {
    test(`${setUp.name}, ${mount}: after the response to a logout, no member accepts a copy of the cookie`, async t => {
      const group = await setUp.start(t)
      const site = new AccountSite(group, mount, OPTIONS)
      const [a, , c] = group.web
      for (const [way, [login, logout]] of Object.entries(logoutsIn(group))) {
        // With partitions, `c` owns only some of the sessions.
        for (let round = 0; round < 3; round++) {
          const jar = await loggedIn(group, site, login)
          const copy = new Map(jar)
          group.delay(a, c, LAG_MS)
          group.loseNotices?.()
          const replayed = site.send(jar, logout, 0).then(() => site.send(copy, show, 2))
          t.false(await group.settled(replayed), way)
          group.delay(a, c, 0)
        }
      }
    })
  }
})

for (const mount of ['middleware', 'drop-in'] as const) {
  test(`${mount}: a member that hangs delays a logout by a second, and by nothing once it is known to be silent`, async t => {
    const group = await DELTA.start(t)
    const site = new AccountSite(group, mount, OPTIONS)
    const shortfalls: unknown[] = []
    group.web[0].sessions.on('shortfall', event => shortfalls.push(event))
    for (const [way, [login, logout]] of Object.entries(logoutsIn(group))) {
      const [first, second] = [await loggedIn(group, site, login), await loggedIn(group, site, login)]
      group.pause(group.web[2], 2_900)
      const ms = await msOf(group, () => site.send(first, logout, 0))
      t.true(ms >= 1_000 && ms < 1_000 + SHORT_MS, `${way}: ${ms} ms`)
      await group.elapse(2_600 - ms)
      t.true((await msOf(group, () => site.send(second, logout, 0))) < 50, way)
      await group.elapse(3_000)
    }
    t.deepEqual(shortfalls, [])
  })

  test(`${mount}: logins, other writes and ends that are no logout do not wait for a slow member`, async t => {
    const group = await DELTA.start(t)
    const site = new AccountSite(group, mount, OPTIONS)
    const [a, , c] = group.web
    const requests: Record<string, readonly [Handler, Handler]> = {
      'a write': [byLogin, session => (session().cart = 'tea')],
      'a further login': [byLogin, session => session().login('bob', { keep: [] })],
      'a login that ends another': [byLogin, session => session().login('ann', { keep: [], maxSessions: 1 })],
      "Passport's login": [byPassport, byPassport],
      "a guest's regenerate": [unnamed, (_, { session }) => promisify(session.regenerate).call(session)],
      'a new id': [byLogin, session => session().changeId()],
      'an expiry': [byLogin, session => a.sessions.find(session().id)!.invalidate({ why: 'expired' })],
      "ack: 'none'": [byLogin, session => a.users.end(session().id, { ack: 'none' })],
    }
    for (const [what, [login, request]] of Object.entries(requests)) {
      const jar = await loggedIn(group, site, login)
      group.delay(a, c, LAG_MS)
      t.true((await msOf(group, () => site.send(jar, request, 0))) < SHORT_MS, what)
      group.delay(a, c, 0)
    }
  })
}

for (const sessions of [{ copies: 0 }, { ackTimeoutMs: LAG_MS / 4 }]) {
  test(`with two members and ${JSON.stringify(sessions)}, a logout waits for the other member`, async t => {
    const group = await DELTA.start(t, { sessions })
    const [a, b, c] = group.web
    await group.settled(b.leave())
    const session = a.sessions.create()
    await group.elapse(100)
    t.truthy(c.sessions.find(session.id))
    group.delay(a, c, LAG_MS)
    await group.settled(session.invalidate())
    t.is(c.sessions.find(session.id), undefined)
  })
}

test('backup: with maxSessions, a logout does not wait for a member that is known to be silent', async t => {
  const group = await EMBEDDED.find(({ name }) => name === 'backup')!.start(t, { users: { maxSessions: 100 } })
  const site = new AccountSite(group, 'drop-in', OPTIONS)
  const [a, , c] = group.web
  const isAtC: Handler<boolean> = session => a.holders(session().id).includes(c.name)
  let jar: Jar
  do {
    jar = await loggedIn(group, site, unnamed)
    await group.settled(site.send(jar, byLogin, 0))
  } while (await group.settled(site.send(jar, isAtC, 0)))
  group.pause(c, 5_000)
  await group.elapse(2_600)
  t.true((await msOf(group, () => site.send(jar, session => session().logout(), 0))) < SHORT_MS)
})

test('store.clear waits only for its ping of all members', async t => {
  const group = await DELTA.start(t)
  const site = new AccountSite(group, 'drop-in', OPTIONS)
  const jar = await loggedIn(group, site, byLogin)
  group.delay(group.web[0], group.web[2], LAG_MS)
  const clear: Handler = (_, { sessionStore }) => promisify(sessionStore.clear!).call(sessionStore)
  t.true((await msOf(group, () => site.send(jar, clear, 0))) < LAG_MS + SHORT_MS)
})

test('the receipt of a logout counts the same members as before the wait', async t => {
  const group = await DELTA.start(t)
  const [a, , c] = group.web
  const session = a.sessions.create()
  await group.elapse(100)
  group.pause(c, 1_500)
  t.like(await group.settled(session.invalidate()), { outcome: 'met', wanted: 1, applied: 1, faulty: [] })
})

test('with a database, a logout of all users does not wait for a slow member', async t => {
  const group = await EXTERNAL[0]!.start(t)
  const [a, , c] = group.web
  const { id } = a.sessions.create()
  await group.elapse(100)
  group.delay(a, c, LAG_MS)
  const index = { scan: async () => ({ items: [id], isComplete: true }) }
  // Each of its two passes ends with a wait of 200 ms.
  t.true((await msOf(group, () => endAllSessions(a, index, group.clockOf(a)))) < LAG_MS)
  t.is(a.sessions.find(id), undefined)
})

for (const mount of mounts.filter(({ hasStore }) => hasStore)) {
  for (const [path, isLogout, options] of [
    ['/end', true, {}],
    ['/regenerate', true, {}],
    ['/regenerate/login', false, {}],
    ['/end', false, { sessions: { ack: 'none' } }],
  ] as const satisfies readonly (readonly [string, boolean, ClusterOptions])[]) {
    const title = `${mount.name}: ${path} with ${JSON.stringify(options)}`
    test(`${title} ${isLogout ? 'waits' : 'does not wait'} for a slow member`, async t => {
      const group = await DELTA.start(t, options)
      const [a, , c] = group.web
      const port = await mount.serve(t, { cluster: a, ...OPTIONS }, async (url, session, current) => {
        if (!url.startsWith('/regenerate')) return
        await regenerate(session, mount.name)
        // koa-session keeps the attributes.
        current()['userId'] = url.endsWith('login') ? 'bob' : undefined
      })
      const browser = new Browser(port)
      await group.settled(browser.get(path === '/end' ? '/?cart=1' : '/?userId="ann"'))
      await group.elapse(100)
      const [id] = c.sessions.ids()
      group.delay(a, c, 900)
      await group.settled(browser.get(path))
      t.is(c.sessions.find(id!) === undefined, isLogout)
    })
  }
}
