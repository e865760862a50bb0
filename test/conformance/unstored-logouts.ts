import type { ExecutionContext } from 'ava'
import type { RequestHandler } from 'express'
import expressSession from 'express-session'
import type { Cluster } from '../../lib/cluster/cluster.js'
import { TribelineStore } from '../../lib/web/http/express.js'
import type { SessionHost } from '../../lib/web/http/requests/session-host.js'
import { Browser, type Register, secret } from './adapter-suite.js'
import { adapters } from './adapters.js'
import { call, type Handler, serveDropIn, serveWith } from './drop-in.js'
import { cartAt, frontEnds } from './front-ends.js'
import { applications, onExpress } from './passport-apps.js'
import { type Bag, libraries } from './session-libraries.js'
import type { SetUp } from './set-ups.js'

interface Shop {
  readonly name: string
  readonly login: string
  readonly logout: string
  serve(t: ExecutionContext, cluster: Cluster): Promise<number>
}

let logins = 0

/** Logs in and out by `regenerate`, with an attribute that does not count as a principal. */
async function regenerate(url: string, current: () => Bag): Promise<undefined> {
  if (url === '/') return
  delete current().user
  const error = await call(current(), 'regenerate')
  if (error !== null) throw new Error(String(error))
  if (url === '/login') current().user = `user ${++logins}`
}

const withStore = (cluster: SessionHost): RequestHandler =>
  expressSession({ secret, store: new TribelineStore({ cluster }), resave: false, saveUninitialized: false })

/** With Redis, the callback must get no error, because many programs would throw it. */
function destroyAndClear(t: ExecutionContext, cluster: Cluster): Handler {
  return async (req, bag, res) => {
    if (req.url === '/login') bag.user = 'ann'
    if (req.url !== '/logout') return
    const error = await call(bag, 'destroy')
    if (cluster.stats().disk === undefined) t.is(error, null)
    res.clearCookie('connect.sid')
  }
}

const PATHS = { login: '/login', logout: '/logout' }
const SHOPS: Record<string, readonly Shop[]> = {
  destroy: frontEnds.map(({ name, serve }) => ({ ...PATHS, name, serve, login: '/?cart=tea' })),
  'destroy and clearCookie': [
    { ...PATHS, name: 'drop-in', serve: (t, cluster) => serveDropIn(t, { cluster }, destroyAndClear(t, cluster)) },
    { ...PATHS, name: 'store', serve: (t, cluster) => serveWith(t, withStore(cluster), destroyAndClear(t, cluster)) },
  ],
  Passport: Object.entries({ ...applications, store: onExpress(withStore as never) }).flatMap(([name, serve]) =>
    ['/logout', '/logout?keep', '/logout?flash'].map(logout => ({
      name: name + logout,
      serve,
      logout,
      login: '/login?username=ann&password=open',
    })),
  ),
  regenerate: [
    ...adapters.map(
      ({ name, serve }): Shop => ({
        ...PATHS,
        name,
        serve: (t, cluster) =>
          serve(t, { cluster, secret }, async visit => (await regenerate(visit.url, () => visit.session)) ?? 'done'),
      }),
    ),
    {
      ...PATHS,
      name: 'drop-in',
      serve: (t, cluster) => serveDropIn(t, { cluster }, req => regenerate(req.url, () => req.session as never)),
    },
    ...libraries.map(
      ({ name, serve }): Shop => ({
        ...PATHS,
        name,
        serve: (t, cluster) => serve(t, cluster, (url, _bag, _isStale, current) => regenerate(url, current)),
      }),
    ),
  ],
}

/** Checks every way to log out while the storage refuses writes, and the members go on without it. */
export function unstoredLogouts(test: Register, setUp: SetUp): void {
  for (const [way, shops] of Object.entries(SHOPS)) {
    test(`${setUp.name}: a logout by ${way} gets 503 until it is stored, and logins go on`, async t => {
      const group = await setUp.start(t)
      const [a] = group.web
      const ports = await Promise.all(shops.map(({ serve }) => serve(t, a)))
      const [leaving, staying] = [ports.map(port => new Browser(port)), ports.map(port => new Browser(port))]
      const expect = async (
        expected: string,
        browsers: Browser[],
        step: 'login' | 'logout' | 'read',
        when: string,
      ): Promise<void> => {
        const requests = shops.map((shop, at) => cartAt(browsers[at]!, ports[at]!, step === 'read' ? '/' : shop[step]))
        const results = (await group.settled(Promise.all(requests))).map(result =>
          result.replace(/none|tea|302/, 'success'),
        )
        t.deepEqual(
          shops.flatMap(({ name }, at) => (results[at] === expected ? [] : `${name}: ${results[at]}`)),
          [],
          `${step} ${when}`,
        )
      }
      for (const step of ['login', 'read', 'read'] as const) {
        for (const browsers of [leaving, staying]) await expect('success', browsers, step, 'before')
        await group.elapse(200)
      }
      const short = new Set<string>()
      a.sessions.on('shortfall', ({ id }) => short.add(id))
      for (const volume of group.volumes ?? []) volume.room = { bytes: 0, error: 'ENOSPC' }
      if (group.volumes === undefined) group.isolate(a)

      await expect('503', leaving, 'logout', 'at first')
      if (group.volumes === undefined) t.true(short.size >= shops.length)
      await expect('503', leaving, 'logout', 'again')
      await expect('success', staying, 'read', 'meanwhile')
      await expect('success', staying, 'login', 'meanwhile')

      for (const volume of group.volumes ?? []) volume.room = undefined
      group.heal()
      while (a.stats().disk?.problem ?? a.stats().database?.pending) await group.elapse(500)
      await expect('success', leaving, 'logout', 'afterwards')
    })
  }
}
