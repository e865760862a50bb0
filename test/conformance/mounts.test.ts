import test, { type ExecutionContext } from 'ava'
import type { Session } from '../../lib/index.js'
import { userMembers } from '../helpers/user-members.js'
import { Browser, gate, named } from './adapter-suite.js'
import { type Midway, type Mount, mounts, regenerate } from './mounts.js'

const PUBLIC = { 'x-cache': 'public, max-age=60, s-maxage=600' }
const hasCart = async (browser: Browser): Promise<boolean> => (await browser.get('/')).text.includes('"cart":1')

class ObjectId {
  toJSON(): string {
    return '5f1a'
  }
}

const warnings: string[] = []
process.on('warning', ({ message }) => warnings.push(message))

/** Fastify takes its options only in a later turn. */
function rejected(message: string): Promise<never> {
  const failed = Promise.reject(new Error(message))
  failed.catch(() => {})
  return failed
}

type Step = 'regenerate' | 'endAll' | 'endAll except' | 'endAll of bob' | 'destroy'

/** What happens between the start of a request and the moment in which it sets the user that it came with. */
const BEFORE_LOGIN: Record<string, readonly Step[]> = {
  'it regenerates twice': ['regenerate', 'regenerate'],
  'another user is logged out': ['regenerate', 'endAll of bob'],
  'it spares its own session': ['endAll except', 'regenerate'],
  'it ends all sessions, as after a change of the password': ['endAll', 'regenerate'],
  'it ends all sessions after it has regenerated': ['regenerate', 'endAll', 'regenerate'],
}
const BEFORE_LATE_WRITE: readonly Step[] = ['endAll', 'destroy']

async function afterSteps(t: ExecutionContext, { name, serve }: Mount, steps: readonly Step[]) {
  const [cluster, other] = userMembers()
  const stored = (): Session => [...other.sessions][0] as Session
  const midway: Midway = async (url, session, current) => {
    if (url !== '/refresh') return
    const { passport } = session
    for (const step of steps) {
      if (step === 'regenerate') await regenerate(current(), name)
      else if (step === 'destroy') await stored().invalidate()
      else if (step === 'endAll except') await other.users.endAll('ann', { except: stored() })
      else await other.users.endAll(step === 'endAll' ? 'ann' : 'bob')
    }
    current().passport = { ...(passport as object), isRefreshed: true }
  }
  const browser = new Browser(await serve(t, { cluster }, midway))
  // An earlier logout does not matter.
  await cluster.users.endAll('ann')
  await browser.get('/?passport={"user":"ann"}')
  await browser.get('/refresh')
  return { cluster, browser }
}

for (const { name, cookie, serve } of mounts) {
  // This library demands of its stores that `regenerate` fails if the session has ended.
  const refusesEnded = name === '@fastify/session 11.2'

  test(`${name}: a shared cache gets no session id`, async t => {
    const [cluster] = userMembers()
    const browser = new Browser(await serve(t, { cluster }))
    const first = await browser.get('/?cart=1', PUBLIC)
    t.truthy(named(first.set, cookie))
    t.is(first.headers.get('cache-control'), 'private, max-age=60', 'the client needs this cookie')

    browser.cookies.delete('tribeline_route')
    const news = await browser.get('/', PUBLIC)
    t.deepEqual(
      news.set.filter(one => !one.startsWith('tribeline_seen')),
      [],
      'this one is only a renewal',
    )
    t.is(news.headers.get('cache-control'), PUBLIC['x-cache'])

    const later = await browser.get('/')
    t.truthy(named(later.set, cookie))
    t.is(later.headers.get('cache-control'), 'private')
  })

  test(`${name}: Expires follows each Max-Age, or Java would quote the value`, async t => {
    const [cluster] = userMembers()
    const { set } = await new Browser(await serve(t, { cluster })).get('/?cart=1')
    t.regex(String(named(set, 'tribeline_seen.id')), /; Max-Age=60;/)
    for (const one of set) if (one.includes('Max-Age')) t.regex(one, /; Max-Age=.*; Expires=/)
  })

  test(`${name}: a late response does not bring back an id that has ended`, async t => {
    const [cluster] = userMembers()
    const [arrived, goesOn] = [gate(), gate()]
    const midway = async (url: string): Promise<void> => {
      if (url !== '/slow') return
      arrived.open()
      await goesOn.opened
    }
    const browser = new Browser(await serve(t, { cluster }, midway))
    await browser.get('/?cart=1')
    const slow = browser.get('/slow')
    await arrived.opened
    for (const session of cluster.sessions) session.invalidate()
    goesOn.open()
    t.is(named((await slow).set, cookie), undefined)
  })

  test(`${name}: requests wait for the start of a cluster`, async t => {
    const [cluster] = userMembers()
    for (const lazy of [
      (started: Promise<typeof cluster>) => started,
      (started: Promise<typeof cluster>) => () => started,
    ]) {
      const start = gate()
      const browser = new Browser(await serve(t, { cluster: lazy(start.opened.then(() => cluster)) }))
      const first = browser.get('/?cart=1')
      t.is(await Promise.race([first, new Promise(resolve => setTimeout(resolve, 20, 'waiting'))]), 'waiting')
      start.open()
      t.is((await first).status, 200)
      t.true(await hasCart(browser))
    }
  })

  test(`${name}: if the promise of a cluster rejects, a warning says why, and requests get 503`, async t => {
    const browser = new Browser(await serve(t, { cluster: rejected(`no secret for ${name}.`) }))
    t.is((await browser.get('/?cart=1')).status, 503)
    t.true(warnings.some(text => text.endsWith(`the start failed: no secret for ${name}.`)))
  })

  // `fetchSession` throws the error of a function into the framework.
  if (name !== 'fetch') {
    test(`${name}: a failed start is reported, and the next request tries again`, async t => {
      const [member] = userMembers()
      let works = false
      const cluster = async (): Promise<typeof member> =>
        works ? member : Promise.reject(new Error(`no port for ${name}.`))
      const browser = new Browser(await serve(t, { cluster }))
      t.is((await browser.get('/?cart=1')).status, 503)
      t.true(warnings.some(text => text.endsWith(`the start failed: no port for ${name}.`)))
      works = true
      t.is((await browser.get('/?cart=1')).status, 200)
    })
  }

  test(`${name}: Passport's user is the principal`, async t => {
    const [cluster] = userMembers()
    const port = await serve(t, { cluster })
    for (const [user, principal] of [
      ['ann', 'ann'],
      [7, '7'],
      [{ id: 8, name: 'bob' }, '8'],
    ] as const) {
      const browser = new Browser(port)
      await browser.get(`/?cart=1&passport=${JSON.stringify({ user })}`)
      t.is(cluster.users.count(principal), 1)
      await cluster.users.endAll(principal)
      t.false(await hasCart(browser))
    }
    await new Browser(await serve(t, { cluster }, (_, session) => (session.passport = { user: new ObjectId() }))).get(
      '/',
    )
    t.is(cluster.users.count('5f1a'), 1)
    t.is((await new Browser(port).get('/?passport={"user":{"name":"no id"}}')).status, 200)
  })

  test(`${name}: principalOf follows the attributes, and a call of login wins`, async t => {
    const [cluster] = userMembers()
    const browser = new Browser(await serve(t, { cluster, principalOf: session => session.userId }))
    const after = (path: string): Promise<string[]> => browser.get(path).then(() => [...cluster.users.principals()])
    t.deepEqual(await after('/?userId=1'), ['1'])
    t.deepEqual(await after('/?userId=2'), ['2'])
    t.deepEqual(await after('/?userId=null'), [])
    for (const session of cluster.sessions) await cluster.users.login(session, 'ann', { keepId: true })
    t.deepEqual(await after('/?userId=3'), ['ann'])
    t.deepEqual(await after('/?userId=null'), ['ann'])
  })

  test(`${name}: if a slow request writes its user over a later one, the principal follows`, async t => {
    const [cluster] = userMembers()
    const midway = (url: string): unknown => url.startsWith('/slow') && browser.get('/?user={"name":"bob"}')
    const browser = new Browser(await serve(t, { cluster, principalOf: ({ user }) => user?.name }, midway))
    await browser.get('/?user={"name":"ann"}')
    await browser.get('/slow?user={"name":"ann","theme":"dark"}')
    t.deepEqual(
      [...cluster.sessions].map(session => [session.principal, session.get('user')]),
      [['ann', { name: 'ann', theme: 'dark' }]],
    )
  })

  for (const step of BEFORE_LATE_WRITE) {
    test(`${name}: a running request that writes its user does not undo a logout: ${step}`, async t => {
      const { cluster } = await afterSteps(t, { name, cookie, serve }, [step])
      t.deepEqual([...cluster.users.principals()], [])
      t.false([...cluster.sessions].some(session => session.has('passport')))
    })
  }

  for (const [title, steps] of Object.entries(BEFORE_LOGIN)) {
    if (refusesEnded && steps[0] === 'endAll') {
      test(`${name}: a session that has ended is not regenerated: ${title}`, async t => {
        const { cluster } = await afterSteps(t, { name, cookie, serve }, steps)
        t.is(cluster.sessions.size, 0)
      })
      continue
    }
    test(`${name}: a user in a new session is a login, which the next endAll ends: ${title}`, async t => {
      const { cluster, browser } = await afterSteps(t, { name, cookie, serve }, steps)
      t.deepEqual([...cluster.users.principals()], ['ann'])
      await browser.get('/?cart=1')
      t.deepEqual(
        [...cluster.sessions].map(session => [session.principal, session.get('cart')]),
        [['ann', 1]],
      )
      await cluster.users.endAll('ann')
      t.false(await hasCart(browser))
    })
  }

  test(`${name}: if a user logs in again twice at the same moment, each request that succeeds is a login`, async t => {
    const [cluster] = userMembers()
    const both = gate()
    let arrived = 0
    const midway: Midway = async (url, _, current) => {
      if (url !== '/again') return
      if (++arrived === 2) both.open()
      await both.opened
      await regenerate(current(), name)
      current().passport = { user: 'ann' }
    }
    const port = await serve(t, { cluster }, midway)
    const browser = new Browser(port)
    await browser.get('/?passport={"user":"ann"}')
    await Promise.all([browser, new Browser(port, browser.cookies)].map(one => one.get('/again')))
    t.is(cluster.users.count('ann'), refusesEnded ? 1 : 2)
  })

  test(`${name}: of two parallel requests that regenerate and copy their user, each that succeeds gives the client a login`, async t => {
    const [cluster] = userMembers()
    const midway: Midway = async (url, session, current) => {
      // After a double click, a browser drops the first response.
      if (url === '/slow') await new Browser(port, browser.cookies).get('/quick')
      if (url !== '/slow' && url !== '/quick') return
      const { passport } = session
      await regenerate(current(), name)
      current().passport = passport
    }
    const port = await serve(t, { cluster }, midway)
    const browser = new Browser(port)
    await browser.get('/?passport={"user":"ann"}')
    await browser.get('/slow')
    await browser.get('/?cart=1')
    t.deepEqual(
      cluster.users
        .sessions('ann')
        .map(session => session.get('cart'))
        .sort(),
      refusesEnded ? [undefined] : [1, undefined],
    )
  })
}

test('endAll says what it takes as except, and ends nothing', t => {
  const [{ users, sessions }] = userMembers()
  users.login(sessions.create(), 'ann')
  for (const except of ['an id', { id: 'of a store' }])
    t.throws(() => users.endAll('ann', { except } as never), { message: /except.*sessionOf\(req\)/ })
  t.is(users.count('ann'), 1)
})
