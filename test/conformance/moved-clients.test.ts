import test from 'ava'
import type { ClientMover } from '../../lib/http/cookies/better-route.js'
import { twoManagers } from '../helpers/session-managers.js'
import { Browser, secret } from './adapter-suite.js'
import { adapters } from './adapters.js'
import { type Bag, libraries } from './session-libraries.js'

/** Sends each client with a route cookie of node1 to node2, once `isOn`. */
class ToNode2 implements ClientMover {
  readonly redirects: boolean
  isOn = false
  readonly #moved = new Set<string>()

  constructor(redirects: boolean) {
    this.redirects = redirects
  }

  answer(id: string, route: string | undefined, formerId: string | undefined): string {
    if (!this.redirects || formerId === undefined) this.#move(id, route)
    return this.#moved.has(id) ? 'node2' : 'node1'
  }

  sendsAway(id: string, route: string | undefined): boolean {
    return this.redirects && this.#move(id, route)
  }

  #move(id: string, route: string | undefined): boolean {
    if (!this.isOn || route !== 'node1' || this.#moved.has(id)) return false
    this.#moved.add(id)
    return true
  }
}

const PAGE = { accept: 'text/html,*/*;q=0.8' }
const add = async (_url: string, bag: Bag): Promise<undefined> => {
  bag.views = Number(bag.views ?? 0) + 1
}

const servers = [
  ...adapters.map(({ name, serve }) => ({
    name,
    start: (t: Parameters<typeof serve>[0], cluster: ReturnType<typeof twoManagers>[0]) =>
      serve(t, { cluster, secret }, ({ session }) => {
        session.views = (session.views ?? 0) + 1
        return ''
      }),
  })),
  ...libraries.map(({ name, serve }) => ({
    name,
    start: (t: Parameters<typeof serve>[0], cluster: ReturnType<typeof twoManagers>[0]) =>
      serve(t, cluster, add, {}, {}, { cluster }),
  })),
]

for (const { name, start } of servers) {
  test(`${name}: a response leads the client to another member`, async t => {
    const rebalancer = new ToNode2(false)
    const browser = new Browser(await start(t, { ...twoManagers()[0], rebalancer }))
    await browser.get('/')
    t.is(browser.cookies.get('tribeline_route'), 'node1')
    rebalancer.isOn = true
    t.is((await browser.get('/', PAGE)).status, 200)
    t.is(browser.cookies.get('tribeline_route'), 'node2')
  })

  // We cannot read the cookies of these libraries before they do.
  if (/^(koa|@fastify).session/.test(name)) {
    test(`${name}: a response leads the client away even if others are redirected`, async t => {
      const rebalancer = new ToNode2(true)
      const browser = new Browser(await start(t, { ...twoManagers()[0], rebalancer }))
      await browser.get('/')
      rebalancer.isOn = true
      t.is((await browser.get('/', PAGE)).status, 200)
      t.is(browser.cookies.get('tribeline_route'), 'node2')
    })
    continue
  }

  test(`${name}: a redirect leads the client to another member, but only from pages`, async t => {
    const rebalancer = new ToNode2(true)
    const browser = new Browser(await start(t, { ...twoManagers()[0], rebalancer }))
    await browser.get('/')
    rebalancer.isOn = true
    t.is((await browser.get('/data')).status, 200)
    t.is(browser.cookies.get('tribeline_route'), 'node1')
    const { status, headers, text } = await browser.get('/a/page?n=1', PAGE)
    t.deepEqual([status, headers.get('location'), text], [307, '?n=1', ''])
    t.is(headers.get('cache-control'), 'no-store')
    t.is(browser.cookies.get('tribeline_route'), 'node2')
    t.is((await browser.get('/a/page?n=1', PAGE)).status, 200, 'it came back, and is not redirected again')
  })
}

test('a redirect stays on the same site, whatever the path is', async t => {
  const [adapter] = adapters
  for (const [path, location] of [
    ['/a/page', './page'],
    ['/a/', './'],
    ['//elsewhere.example/x:y', './x:y'],
  ] as const) {
    const rebalancer = new ToNode2(true)
    const cluster = { ...twoManagers()[0], rebalancer }
    const port = await adapter?.serve(t, { cluster, secret }, ({ session }) => String((session.views = 1)))
    const browser = new Browser(port as number)
    await browser.get('/')
    rebalancer.isOn = true
    t.is((await browser.get(path, PAGE)).headers.get('location'), location)
  }
})
