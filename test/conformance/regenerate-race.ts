import type { AddressInfo } from 'node:net'
import fastifyCookie from '@fastify/cookie'
import type { ExecutionContext } from 'ava'
import fastify, { type FastifyInstance } from 'fastify'
import type { Cluster } from '../../lib/cluster/cluster.js'
import type { ClusterOptions } from '../../lib/cluster/cluster-options.js'
import { FastifySessionStore, fastifySession } from '../../lib/web/http/fastify.js'
import { Browser, type Register, routingOf, secret } from './adapter-suite.js'
import { fastifySession112 } from './session-libraries.js'
import type { Group, SetUp } from './set-ups.js'

interface Session {
  user?: string
  regenerate(keep: string[]): unknown
  destroy(): Promise<void>
}

/** The ways to mount sessions in which `regenerate` can keep the user. */
const MOUNTS: Record<string, (app: FastifyInstance, cluster: Cluster) => Promise<unknown>> = {
  'our middleware': async (app, cluster) =>
    await app.register(fastifySession, { cluster, secret, routing: routingOf(cluster), onError: () => {} }),
  '@fastify/session 11.2': async (app, cluster) => {
    const store = new FastifySessionStore({ cluster })
    await app.register(store.plugin)
    await app.register(fastifyCookie)
    const options = { secret: 'x'.repeat(32), cookie: { secure: false }, saveUninitialized: false, rolling: false }
    await app.register(fastifySession112, { ...options, store })
  },
}

const WITHOUT_NOTICES: ClusterOptions = {
  interceptors: [
    {
      name: 'deaf',
      receive: (message, from, next) => (message.topic === '~ended-lineages' ? 'applied' : next(message, from)),
    },
  ],
}

interface Shop {
  readonly group: Group
  readonly ports: readonly [number, number, number]
  /** What a request with the query `?wait` does after it has loaded its session. */
  wait: () => Promise<unknown>
  /** A browser that has logged in at the first server. */
  logIn(): Promise<Browser>
  userOf(browser: Browser): Promise<string>
}

/** A logout must also end the session that `regenerate` makes on a server that does not know of the logout yet. */
export function regenerateRaces(test: Register, setUp: SetUp): void {
  for (const [name, mount] of Object.entries(MOUNTS)) {
    const isOwn = name === 'our middleware'
    // Beside Tomcat there are no stores for other libraries.
    if (setUp.kind === 'tomcat' && !isOwn) continue
    const check = (
      title: string,
      body: (t: ExecutionContext, shop: Shop) => Promise<void>,
      options?: ClusterOptions,
    ): void =>
      test(`${setUp.name}: logout: ${title}, with ${name}`, async t =>
        body(t, await openShop(t, await setUp.start(t, options), mount)))

    check('it also ends the session that another member regenerates at the same time', async (t, shop) => {
      const { group, ports } = shop
      const browser = await shop.logIn()
      shop.wait = meeting()
      const otherTab = new Browser(ports[1], browser.cookies)
      const [, logout] = await group.settled(Promise.all([browser.get('/refresh?wait'), otherTab.get('/logout?wait')]))
      // A server that already knows of the new session refuses the logout, and the user tries again.
      const confirmed = logout.status === 503 ? await group.settled(browser.at(ports[1], '/logout')) : logout
      t.is(confirmed.text, 'destroyed')
      await group.elapse(500)
      t.is(await shop.userOf(browser), 'nobody')
    })

    const outliving = (ms: number) => async (t: ExecutionContext, shop: Shop) => {
      const { group, ports } = shop
      const browser = await shop.logIn()
      const otherTab = new Browser(ports[1], browser.cookies)
      const [loaded, loggedOut] = [meeting(), meeting()]
      shop.wait = () => loaded().then(loggedOut)
      const refresh = browser.get('/refresh?wait')
      await group.settled(loaded().then(() => otherTab.get('/logout')))
      await group.elapse(ms)
      await group.settled(loggedOut().then(() => refresh))
      await group.settled(otherTab.get('/login'))
      await group.elapse(500)
      t.deepEqual([await shop.userOf(browser), await shop.userOf(otherTab)], ['nobody', 'ann'])
    }
    check('a request that outlives it keeps nothing, and a new login stays', outliving(0))
    if (setUp.kind === 'redis' || setUp.kind === 'postgres')
      check('the database tells that request, if the members get no notices', outliving(0), WITHOUT_NOTICES)
    if (setUp.name.startsWith('database in memory'))
      check('it does so after the database has forgotten the end', outliving(35_000), WITHOUT_NOTICES)

    check('a second regenerate at the same time is no logout', async (t, shop) => {
      const first = await shop.logIn()
      const second = new Browser(shop.ports[1], first.cookies)
      shop.wait = meeting()
      await shop.group.settled(Promise.all([first.get('/refresh?wait'), second.get('/refresh?wait')]))
      await shop.group.elapse(500)
      t.true([await shop.userOf(first), await shop.userOf(second)].includes('ann'))
    })

    // Only these let a member write while it is cut off. Tribes repairs nothing after a cut.
    if (setUp.kind !== 'delta' && setUp.kind !== 'backup') continue
    check('it ends what a member regenerates during a long cut, although its own member dies', async (t, shop) => {
      const { group, ports } = shop
      const [, b, c] = group.web
      const browsers: Browser[] = []
      for (let count = 0; count < 12; count++) browsers.push(await shop.logIn())
      group.isolate(c)
      // Half of the logouts come before the others have taken the member for dead.
      const thieves: Browser[] = []
      for (const some of [browsers.slice(0, 6), browsers.slice(6)]) {
        thieves.push(...some.map(({ cookies }) => new Browser(ports[2], cookies)))
        await group.settled(Promise.all(some.map(browser => browser.at(ports[1], '/logout'))))
        await group.elapse(70_000)
      }
      for (const _twice of [1, 2]) await group.settled(Promise.all(thieves.map(thief => thief.get('/refresh'))))
      const users = (): Promise<string[]> => Promise.all(thieves.map(thief => shop.userOf(thief)))
      t.true((await users()).includes('ann'))
      group.kill(b)
      await group.elapse(20_000)
      group.heal()
      await group.elapse(30_000)
      t.deepEqual([...new Set(await users())], ['nobody'])
    })
  }
}

/** Returns a function whose promises resolve when it was called twice. */
function meeting(): () => Promise<void> {
  const waiting: (() => void)[] = []
  return () =>
    new Promise(resolve => {
      if (waiting.push(resolve) >= 2) for (const go of waiting) go()
    })
}

async function openShop(t: ExecutionContext, group: Group, mount: (typeof MOUNTS)[string]): Promise<Shop> {
  const handlers: Record<string, (session: Session) => unknown> = {
    login: session => (session.user = 'ann'),
    who: session => session.user ?? 'nobody',
    async refresh(session) {
      await session.regenerate(['user'])
      return 'regenerated'
    },
    logout: session => session.destroy().then(() => 'destroyed'),
  }
  const serve = async (cluster: Cluster): Promise<number> => {
    const app = fastify({ forceCloseConnections: true })
    t.teardown(() => app.close())
    await mount(app, cluster)
    for (const [name, handle] of Object.entries(handlers)) {
      app.get(`/${name}`, async request => {
        const { session } = request as unknown as { session: Session }
        if (request.url.endsWith('?wait')) await shop.wait()
        return handle(session)
      })
    }
    await app.listen({ port: 0, host: '127.0.0.1' })
    return (app.server.address() as AddressInfo).port
  }
  const ports = (await Promise.all(group.web.map(serve))) as [number, number, number]
  const shop: Shop = {
    group,
    ports,
    wait: async () => {},
    async logIn() {
      const browser = new Browser(ports[0])
      await group.settled(browser.get('/login'))
      await group.elapse(200)
      return browser
    },
    userOf: async ({ cookies }) => (await group.settled(new Browser(ports[2], cookies).get('/who'))).text,
  }
  return shop
}
