import type { ExecutionContext } from 'ava'
import type { RequestHandler } from 'express'
import expressSession from 'express-session'
import type { Cluster } from '../../lib/cluster/cluster.js'
import { TribelineStore } from '../../lib/http/express.js'
import type { SessionHost } from '../../lib/http/requests/session-host.js'
import { Browser, type Register, secret } from './adapter-suite.js'
import { adapters } from './adapters.js'
import { call, type Handler, serveDropIn, serveWith } from './drop-in.js'
import { cartAt, type FrontEnd, frontEnds } from './front-ends.js'
import { applications, onExpress } from './passport-apps.js'
import { type Bag, libraries } from './session-libraries.js'
import type { EmbeddedSetUp, Group, SetUp } from './set-ups.js'

interface Shop {
  readonly name: string
  readonly login: string
  readonly logout: string
  serve(t: ExecutionContext, cluster: Cluster): Promise<number>
}

const SUCCESS = /^(none|tea|302)$/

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

const destroyAndClear: Handler = async (req, bag, res) => {
  if (req.url === '/login') bag.user = 'ann'
  if (req.url !== '/logout') return
  await call(bag, 'destroy')
  res.clearCookie('connect.sid')
}

const PATHS = { login: '/login', logout: '/logout' }
const SHOPS: Record<string, readonly Shop[]> = {
  destroy: frontEnds.map(({ name, serve }) => ({ ...PATHS, name, serve, login: '/?cart=tea' })),
  'destroy and clearCookie': [
    { ...PATHS, name: 'drop-in', serve: (t, cluster) => serveDropIn(t, { cluster }, destroyAndClear) },
    { ...PATHS, name: 'store', serve: (t, cluster) => serveWith(t, withStore(cluster), destroyAndClear) },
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

/** Serves each shop on one member. `expect` sends a request to each, and compares the results. */
async function open(t: ExecutionContext, group: Group, shops: readonly Shop[]) {
  const ports = await Promise.all(shops.map(({ serve }) => serve(t, group.web[0])))
  const expect = async (expected: RegExp, browsers: Browser[], step: 'login' | 'logout' | 'read', when: string) => {
    const requests = shops.map((shop, at) => cartAt(browsers[at]!, ports[at]!, step === 'read' ? '/' : shop[step]))
    const results = await group.settled(Promise.all(requests))
    t.deepEqual(
      shops.flatMap(({ name }, at) => (expected.test(results[at]!) ? [] : `${name}: ${results[at]}`)),
      [],
      `${step} ${when}`,
    )
  }
  const loggedIn = async (): Promise<Browser[]> => {
    const browsers = ports.map(port => new Browser(port))
    for (const step of ['login', 'read', 'read'] as const) {
      await expect(SUCCESS, browsers, step, 'before')
      await group.elapse(200)
    }
    return browsers
  }
  return { expect, loggedIn }
}

/** Checks every way to log out while the disks refuse writes, and the members go on without them. */
export function unstoredLogouts(test: Register, setUp: SetUp): void {
  for (const [way, shops] of Object.entries(SHOPS)) {
    test(`${setUp.name}: a logout by ${way} gets 503 until it is stored, and logins go on`, async t => {
      const group = await setUp.start(t)
      const { expect, loggedIn } = await open(t, group, shops)
      const [leaving, staying] = [await loggedIn(), await loggedIn()]
      for (const volume of group.volumes ?? []) volume.room = { bytes: 0, error: 'ENOSPC' }

      await expect(/^503$/, leaving, 'logout', 'at first')
      await expect(/^503$/, leaving, 'logout', 'again')
      await expect(SUCCESS, staying, 'read', 'meanwhile')
      await expect(SUCCESS, staying, 'login', 'meanwhile')

      for (const volume of group.volumes ?? []) volume.room = undefined
      while (group.web[0].stats().disk?.problem) await group.elapse(500)
      await expect(SUCCESS, leaving, 'logout', 'afterwards')
    })
  }
}

/** Our middleware looks for the session only when the handler asks for it. */
const LATE_READER: Pick<FrontEnd, 'name' | 'serve'> = {
  name: 'a handler that reads its session late',
  serve: (t, cluster, midway) =>
    adapters[0]!.serve(t, { cluster, secret, onError: () => {} }, async visit => {
      await midway?.()
      if (visit.url === '/logout') visit.end()
      else visit.session.cart = visit.url
      return 'done'
    }),
}

/** Checks a request that has loaded its session before a logout, which then fails. */
export function overlappedLogouts(test: Register, setUp: Pick<EmbeddedSetUp, 'name' | 'start'>): void {
  for (const path of ['/logout', '/?cart=jam']) {
    for (const [when, delayMs] of Object.entries({ before: 0, during: 1_000, after: 4_000 })) {
      test(`${setUp.name}: ${path} ${when} a logout that fails gets no success`, async t => {
        const group = await setUp.start(t)
        let midway: (() => unknown) | undefined
        for (const { name, serve } of [...frontEnds, LATE_READER]) {
          const port = await serve(t, group.web[0], () => midway?.())
          const browser = new Browser(port)
          group.database!.slowWrites = undefined
          await group.settled(cartAt(browser, port, '/?cart=tea'))
          group.database!.slowWrites = { ms: 2_000, fails: true }
          const hold = async (path: string, ms: number) => {
            const [arrived, released] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
            midway = () => {
              arrived.resolve()
              return released.promise
            }
            const result = cartAt(new Browser(port, browser.cookies), port, path)
            await group.settled(arrived.promise)
            return () => {
              group.clockOf(group.web[0]).setTimer(ms, released.resolve)
              return result
            }
          }
          const requests = [await hold('/logout', 500), await hold(path, delayMs)]
          midway = undefined
          for (const result of await group.settled(Promise.all(requests.map(release => release()))))
            t.regex(result, /^(50[03]|broken)$/, name)
        }
      })
    }
  }
}

/** Checks every way to log out while the writes to a database hang and then fail. With `ackTimeoutMs`, the response comes first. */
export function failedLogouts(test: Register, setUp: Pick<EmbeddedSetUp, 'name' | 'start'>): void {
  for (const [way, shops] of Object.entries(SHOPS)) {
    for (const sessions of [{}, { ackTimeoutMs: 100 }]) {
      test(`${setUp.name}, ${JSON.stringify(sessions)}: a logout by ${way} succeeds only if it is stored`, async t => {
        const group = await setUp.start(t, { sessions })
        const stored = async (): Promise<Set<string>> => new Set(await group.settled(group.web[1].sessions.scan('')))
        const { expect, loggedIn } = await open(t, group, shops)
        const browsers = await loggedIn()
        const before = await stored()
        group.database!.slowWrites = { ms: 4_000, fails: true }
        for (const when of ['at first', 'again']) await expect(/^(50[03]|broken)$/, browsers, 'logout', when)

        group.database!.slowWrites = undefined
        await group.elapse(5_000)
        await expect(SUCCESS, browsers, 'logout', 'afterwards')
        t.deepEqual([before.size, [...before.intersection(await stored())]], [shops.length, []])
      })
    }
  }
}
