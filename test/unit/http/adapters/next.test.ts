import { setImmediate as turn } from 'node:timers/promises'
import test from 'ava'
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
