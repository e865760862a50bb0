import type { IncomingMessage } from 'node:http'
import test, { type ExecutionContext } from 'ava'
import { upgradeSession } from '../../lib/http/index.js'
import { twoManagers } from '../helpers/session-managers.js'
import { WebBrowser } from '../helpers/web-browser.js'
import { type AdapterOptions, counting, named, SID, secret, turn, type VisitHandler } from './adapter-suite.js'
import { adapters } from './adapters.js'

/** Tests with a browser that talks to two members in turn. */

const HOME = 'http://shop.example.com/'

for (const { name: adapter, serve } of adapters) {
  const check = (title: string, body: (t: ExecutionContext) => Promise<void>): void => {
    test(`${adapter}: ${title}`, body)
  }

  /** Two members, and a browser that has no cookies yet. */
  async function members(t: ExecutionContext, options: Partial<AdapterOptions>, handler: VisitHandler = counting) {
    const clusters = twoManagers()
    const [{ clock }] = clusters
    const handle: VisitHandler = visit => {
      // Of two writes in one millisecond the later one may lose.
      clock.nowMs++
      return handler(visit)
    }
    const at = (more: Partial<AdapterOptions> = {}): Promise<number[]> =>
      Promise.all(clusters.map(cluster => serve(t, { cluster, secret, ...options, ...more }, handle)))
    return { clusters, clock, at, ports: await at(), browser: new WebBrowser(() => clock.nowMs) }
  }

  check('a login lasts as long as the session is used, and ends when it is idle', async t => {
    const { browser, clock, ports } = await members(t, { cookie: { maxAge: 60_000 } })
    for (let visit = 1; visit <= 8; visit++) {
      t.is((await browser.get(ports[visit % 2] as number, HOME)).text, String(visit))
      clock.nowMs += 40_000
    }
    clock.nowMs += 20_000
    t.is((await browser.get(ports[0] as number, HOME)).text, '1')
  })

  check('a response without changes renews the cookie only with rolling', async t => {
    const look: VisitHandler = ({ url, session }) => {
      if (url === '/write') session.user = 'ann'
      return String(session.user)
    }
    for (const rolling of [false, true]) {
      const { browser, clock, ports } = await members(t, { rolling, cookie: { maxAge: 60_000 } }, look)
      await browser.get(ports[0] as number, `${HOME}write`)
      for (const port of ports) {
        clock.nowMs += 40_000
        await browser.get(port, HOME)
      }
      t.is((await browser.get(ports[0] as number, HOME)).text, rolling ? 'ann' : 'undefined')
    }
  })

  check('a cookie of an old secret or an old format is signed anew when it is used', async t => {
    const { browser, at, ports } = await members(t, { secret: 'old' })
    await browser.get(ports[0] as number, HOME)
    const [first = 0, second = 0] = await at({ secret: ['new', 'old'] })
    const answer = await browser.get(first, HOME)
    t.is(answer.text, '2')
    t.truthy(named(answer.set, SID))
    t.falsy(named((await browser.get(first, HOME)).set, SID), 'once is enough')
    const [, renewed = 0] = await at({ secret: 'new' })
    t.is((await browser.get(renewed, HOME)).text, '4')
    const [routed = 0] = await at({ secret: 'new', routing: 'jvmRoute' })
    t.truthy(named((await browser.get(routed, HOME)).set, SID))
    t.is((await browser.get(second, HOME)).text, '6')
  })

  check('remember me: one session outlives the browser, the others do not', async t => {
    const { browser, clock, ports } = await members(t, {}, visit => {
      if (visit.url === '/remember') visit.session.cookie.maxAge = 30 * 24 * 3_600_000
      return counting(visit)
    })
    const other = new WebBrowser(() => clock.nowMs)
    const [first = 0, second = 0] = ports
    await other.get(first, HOME)
    other.close()
    t.is((await other.get(first, HOME)).text, '1')
    await browser.get(first, HOME)
    await browser.get(second, `${HOME}remember`)
    for (let day = 0; day < 60; day += 20) {
      browser.close()
      clock.nowMs += 20 * 24 * 3_600_000
      t.is((await browser.get(first, HOME)).text, String(3 + day / 20))
    }
    clock.nowMs += 31 * 24 * 3_600_000
    t.is((await browser.get(first, HOME)).text, '1')
  })

  check('an old cookie with another path or domain does not prevent a login', async t => {
    const login: VisitHandler = visit => {
      if (visit.url.endsWith('/login')) visit.session.regenerate()
      return counting(visit)
    }
    const { browser, clusters, at, ports } = await members(t, { cookie: { path: '/app' } }, login)
    const app = `${HOME}app`
    await browser.get(ports[0] as number, app)
    for (const { id } of clusters[0].sessions) clusters[0].sessions.find(id)?.invalidate()
    const onDomain = await at({ cookie: { domain: 'example.com' } })
    await browser.get(onDomain[0] as number, `${app}/login`)
    t.is(browser.header(app).split(`${SID}=`).length, 3, 'the browser has two')
    for (const [visit, port] of [...onDomain, ...onDomain].entries()) {
      const { text, set } = await browser.get(port, app)
      t.is(text, String(visit + 2))
      t.falsy(named(set, SID))
    }
    const req = { url: '/app', headers: { cookie: browser.header(app) }, socket: {} } as IncomingMessage
    for (const cluster of clusters) t.is((await upgradeSession({ cluster, secret })(req))?.get('views'), 5)
  })

  check(
    'a request waits for its client’s last write on another member, even if the client also sends an older cookie',
    async t => {
      const { browser, clusters, at, ports } = await members(t, { cookie: { path: '/app' } })
      const [one, other] = clusters
      const app = `${HOME}app`
      await browser.get(ports[0] as number, app)
      const [first = 0, second = 0] = await at({ cookie: { domain: 'example.com' } })
      await browser.get(first, app)
      one.store.held = true
      await browser.get(first, app)
      const answer = browser.get(second, app)
      while (other.store.waiting === 0) await turn()
      one.store.flush()
      t.is((await answer).text, '4')
    },
  )

  for (const keep of [true, false]) {
    const how = keep ? 'a new id' : 'a new session'
    check(`a request from before the login that gave ${how} logs nobody out, wherever it is served`, async t => {
      const handler: VisitHandler = ({ url, session }) => {
        if (url === '/login') session.regenerate({ keep }).user = 'ann'
        if (url === '/draft') session.draft = 'lost'
        return String(session.user)
      }
      const { browser, clock, clusters, ports } = await members(t, { saveUninitialized: true }, handler)
      const dropped: (readonly string[])[] = []
      for (const { sessions } of clusters) sessions.on('discarded', ({ names }) => dropped.push(names))
      await browser.get(ports[0] as number, `${HOME}draft`)
      const cookie = browser.header(HOME)
      const login = await browser.send(ports[0] as number, `${HOME}login`)
      const late = await Promise.all(ports.map(port => browser.send(port, `${HOME}draft`)))
      const look = await browser.send(ports[1] as number, HOME)
      browser.keep(HOME, login.set)
      for (const { text, set } of [...late, look]) {
        t.is(text, 'undefined', 'the old id opens nothing')
        t.falsy(named(set, SID))
        browser.keep(HOME, set)
      }
      t.deepEqual(dropped, [['draft'], ['draft']])
      for (const port of ports) t.is((await browser.get(port, HOME)).text, 'ann')
      t.is(clusters[0].sessions.size, 1)

      const again = await browser.send(ports[1] as number, `${HOME}login`, { cookie })
      t.truthy(named(again.set, SID), 'a second click on "log in" is a login too')
      clock.nowMs += 10_000
      const later = await browser.send(ports[1] as number, `${HOME}draft`, { cookie })
      t.truthy(named(later.set, SID), 'by then no such request is under way')
    })
  }

  check('a client whose session ended in any way can begin a new one', async t => {
    const { browser, ports } = await members(t, {}, visit => {
      if (visit.url === '/logout') visit.end()
      else if (visit.url === '/leave') visit.session.regenerate()
      else return counting(visit)
      return ''
    })
    for (const path of ['logout', 'leave']) {
      await browser.get(ports[0] as number, HOME)
      await browser.get(ports[0] as number, HOME + path)
      t.is((await browser.get(ports[1] as number, HOME)).text, '1', path)
      t.is((await browser.get(ports[0] as number, HOME)).text, '2', path)
    }
  })

  for (const keep of [true, false]) {
    const how = keep ? 'a new id' : 'a new session'
    check(`an answer that waits while a login gives its client ${how} takes its cookie back`, async t => {
      let goOn: (() => void) | undefined
      const handler: VisitHandler = async ({ url, session }) => {
        if (url === '/login') {
          const renewed = keep ? session : session.regenerate()
          await new Promise<void>(resolve => {
            goOn = resolve
          })
          if (keep) session.regenerate({ keep })
          renewed.user = 'ann'
        }
        if (url === '/draft') session.draft = String(Math.random())
        return String(session.user)
      }
      const { browser, clusters, ports } = await members(t, { cookie: { maxAge: 60_000 } }, handler)
      const [{ sessions }, { store }] = clusters
      await browser.get(ports[0] as number, `${HOME}draft`)
      const login = browser.send(ports[0] as number, `${HOME}login`)
      while (goOn === undefined) await turn()
      store.outcome = undefined
      const { length } = store.sends
      const draft = browser.send(ports[1] as number, `${HOME}draft`)
      while (store.sends.length === length) await turn()
      goOn()
      browser.keep(HOME, (await login).set)
      const receipt = { outcome: 'met', wanted: 1, received: 1, applied: 1, faulty: [] } as const
      for (const send of store.sends.slice(length)) send.settled?.(receipt)
      const { set } = await draft
      t.falsy(named(set, SID))
      t.truthy(named(set, 'tribeline_seen'), 'what else the answer says stands')
      browser.keep(HOME, set)
      store.outcome = 'met'
      for (const port of ports) t.is((await browser.get(port, HOME)).text, 'ann')
      t.is(sessions.size, 1)
    })
  }
}
