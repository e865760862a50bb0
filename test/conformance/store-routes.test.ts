import { setTimeout as sleep } from 'node:timers/promises'
import test from 'ava'
import sinon from 'sinon'
import { SessionHttpStats, type SessionMove } from '../../lib/http/index.js'
import { twoManagers } from '../helpers/session-managers.js'
import { Browser, named } from './adapter-suite.js'
import { type Bag, libraries } from './session-libraries.js'

const HOUR_MS = 3_600_000

const handler = async (url: string, bag: Bag, isStale: boolean): Promise<'end' | undefined> => {
  if (url === '/add') bag.views = Number(bag.views ?? 0) + 1
  if (url === '/look') Object.defineProperty(bag, 'toJSON', { value: () => ({ views: bag.views, isStale }) })
  return url === '/end' ? 'end' : undefined
}

for (const { name, serve } of libraries) {
  test(`${name}: the route cookie names the member that answered, and onMoved reports a move`, async t => {
    const [a, b] = twoManagers()
    const moves: SessionMove[] = []
    const stats = new SessionHttpStats()
    const first = await serve(t, a, handler, {}, {}, { cluster: a })
    const moving = { cluster: b, stats, onMoved: (move: SessionMove) => void moves.push(move) }
    const second = await serve(t, b, handler, {}, {}, moving)
    const browser = new Browser(first)
    await browser.get('/add')
    t.is(browser.cookies.get('tribeline_route'), 'node1')
    for (let visit = 0; visit < 2; visit++) t.is((await browser.at(second, '/add')).status, 200)
    t.is(browser.cookies.get('tribeline_route'), 'node2')
    const [{ id } = { id: '' }] = a.sessions
    t.deepEqual(moves, [{ id, from: 'node1', to: 'node2' }])
    t.deepEqual([stats.requests, stats.moves], [2, 1])
  })

  test(`${name}: only a visitor with a session gets the route cookie`, async t => {
    // With another secret or a prefix, `routeCookie` cannot find the session by the library's cookie.
    for (const [storing, routing] of [
      [{}, {}],
      [{ prefix: 'shop:' }, { secret: 'not that of the library' }],
    ] as const) {
      const [a, b] = twoManagers()
      const more = { saveUninitialized: false, rolling: false }
      const first = await serve(t, a, handler, more, storing, { cluster: a, ...routing })
      const second = await serve(t, b, handler, more, storing, { cluster: b, ...routing })
      const browser = new Browser(first)
      const routeAt = async (port: number, path: string, client = browser): Promise<string | undefined> =>
        named((await client.at(port, path)).set, 'tribeline_route')?.split(/[=;]/)[1]
      t.deepEqual((await browser.get('/')).set, [])
      t.is(await routeAt(first, '/add'), 'node1')
      t.is(await routeAt(second, '/'), 'node2')
      const late = new Browser(first, browser.cookies)
      t.is(await routeAt(first, '/end'), undefined)
      t.is(await routeAt(first, '/', late), undefined)
    }
  })

  test(`${name}: an empty session that the library stores gets the route cookie too`, async t => {
    const [cluster] = twoManagers()
    const port = await serve(t, cluster, handler, { saveUninitialized: true }, {}, { cluster })
    const { set } = await new Browser(port).get('/')
    t.is(named(set, 'tribeline_route') !== undefined, cluster.sessions.size === 1)
  })

  test(`${name}: another member waits for its client’s last write or logout`, async t => {
    const [a, b] = twoManagers()
    const browser = new Browser(await serve(t, a, handler, {}, {}, { cluster: a }))
    const second = await serve(t, b, handler, {}, {}, { cluster: b, catchUpMs: 10_000 })
    /** What the other member shows once it has the change, for which it has to wait. */
    const after = async (path: string): Promise<unknown> => {
      a.store.held = true
      await browser.get(path)
      const answer = new Browser(second, browser.cookies).get('/look')
      while (b.store.waiting === 0) await new Promise(resolve => setImmediate(resolve))
      a.store.flush()
      a.store.held = false
      return JSON.parse((await answer).text)
    }
    await browser.get('/add')
    t.deepEqual(await after('/add'), { views: 2, isStale: false })
    const session = new Map(browser.cookies)
    t.deepEqual(await after('/add'), { views: 3, isStale: false })
    a.store.held = true
    await browser.get('/end')
    // Some libraries have the client forget its cookie: one that kept it is logged out all the same.
    const kept = new Browser(second, [...session, ...browser.cookies])
    const answer = kept.get('/look')
    while (b.store.waiting === 0) await new Promise(resolve => setImmediate(resolve))
    a.store.flush()
    t.deepEqual(JSON.parse((await answer).text), { isStale: false })
  })

  test(`${name}: a change that no cookie names waits for all owners, and a new expiry does not`, async t => {
    const [cluster] = twoManagers()
    const awaitOwners = sinon.spy(cluster.sessions.history, 'awaitOwners')
    const rolling = { rolling: true, maxAge: HOUR_MS, cookie: { secure: false, maxAge: HOUR_MS } }
    const longWaits = async (routing?: { cluster: typeof cluster; seenCookie?: false }, isBrowser = true) => {
      const client = new Browser(await serve(t, cluster, handler, rolling, { touchAfterMs: 0 }, routing))
      if (!isBrowser) client.headers = {}
      const waits: boolean[] = []
      for (const path of ['/add', '/add', '/']) {
        awaitOwners.resetHistory()
        // The expiry of the cookie has to move.
        await sleep(2)
        await client.get(path)
        waits.push(awaitOwners.args.some(([id, , { kind }]) => id !== undefined && kind === 'unnamed'))
      }
      return waits
    }
    t.deepEqual(await longWaits(), [true, true, false])
    t.deepEqual(await longWaits({ cluster }, false), [true, true, false])
    t.deepEqual(await longWaits({ cluster }), [false, false, false])
    t.deepEqual(await longWaits({ cluster, seenCookie: false }, false), [false, false, false])
  })

  test(`${name}: a request is stale if its client’s last write does not arrive in time`, async t => {
    const [a, b] = twoManagers()
    const browser = new Browser(await serve(t, a, handler, {}, {}, { cluster: a }))
    await browser.get('/add')
    a.store.held = true
    await browser.get('/add')
    const second = await serve(t, b, handler, {}, {}, { cluster: b, catchUpMs: 0 })
    t.deepEqual(JSON.parse((await browser.at(second, '/look')).text), { views: 1, isStale: true })
  })
}
