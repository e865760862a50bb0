import { createServer } from 'node:http'
import fastifyCookie from '@fastify/cookie'
import type { ExecutionContext } from 'ava'
import fastify, { type FastifyInstance } from 'fastify'
import Koa from 'koa'
import type { Cluster } from '../../lib/cluster/cluster.js'
import type { ClusterOptions } from '../../lib/cluster/cluster-options.js'
import { FastifySessionStore, fastifySession } from '../../lib/http/fastify.js'
import { KoaSessionStore } from '../../lib/http/koa.js'
import type { PrincipalOf } from '../../lib/http/requests/commit/derived-logins.js'
import { portWithoutTimeouts } from '../helpers/http-client.js'
import { Browser, type Register, routingOf, secret } from './adapter-suite.js'
import { fastifySession as fastifySession111, fastifySession112, koaSession } from './session-libraries.js'
import type { Group, SetUp } from './set-ups.js'

interface Session {
  readonly id?: string
  readonly sessionId?: string
  user?: string
  note?: string
  cart?: string
  regenerate(keep?: string[]): unknown
  destroy(): Promise<void>
  changeId(): unknown
  login(principal: string, options?: object): Promise<unknown>
  logout(): Promise<unknown>
  save(): Promise<unknown>
}

const principalOf: PrincipalOf = session => session.user

type Handle = (url: string, request: { session: Session }) => Promise<unknown>
/** Returns the port. */
type Mount = (t: ExecutionContext, cluster: Cluster, rolling: boolean, handle: Handle) => Promise<number>

function onFastify(register: (app: FastifyInstance, cluster: Cluster, rolling: boolean) => Promise<unknown>): Mount {
  return async (t, cluster, rolling, handle) => {
    const app = fastify({ forceCloseConnections: true })
    t.teardown(() => app.close())
    await register(app, cluster, rolling)
    app.get('/*', request => handle(request.url, request as never))
    await app.listen({ port: 0, host: '127.0.0.1' })
    return portWithoutTimeouts(app.server)
  }
}

function withStore(library: typeof fastifySession111, hasPlugin: boolean): Mount {
  return onFastify(async (app, cluster, rolling) => {
    const store = new FastifySessionStore({ cluster, principalOf })
    if (hasPlugin) await app.register(store.plugin)
    await app.register(fastifyCookie)
    const options = { secret: 'x'.repeat(32), cookie: { secure: false }, saveUninitialized: false, rolling }
    await app.register(library, { ...options, store })
  })
}

/** The ways to mount sessions in which `regenerate` can keep the user. */
const MOUNTS: Record<string, Mount> = {
  'our middleware': onFastify(
    async (app, cluster, rolling) =>
      await app.register(fastifySession, {
        cluster,
        secret,
        principalOf,
        rolling,
        routing: routingOf(cluster),
        onError: () => {},
      }),
  ),
  '@fastify/session 11.1': withStore(fastifySession111, false),
  '@fastify/session 11.2': withStore(fastifySession112, true),
  async 'koa-session'(t, cluster, rolling, handle) {
    const app = Object.assign(new Koa({ keys: [secret] }), { silent: true })
    app.use(koaSession({ store: new KoaSessionStore({ cluster, principalOf }), rolling }, app))
    app.use(async ctx => {
      ctx.body = await handle(ctx.url, { session: sessionIn(ctx as never) })
    })
    const server = createServer(app.callback())
    await new Promise<void>(resolve => server.listen(0, '127.0.0.1', resolve))
    t.teardown(() => server.close().closeAllConnections())
    return portWithoutTimeouts(server)
  },
}

/** Gives the session of koa-session the methods of the others. Its own `regenerate` keeps all attributes. */
function sessionIn(ctx: { session: (Session & { externalKey: string }) | null }): Session {
  const session = ctx.session as NonNullable<typeof ctx.session>
  const members: Record<string | symbol, unknown> = {
    sessionId: session.externalKey,
    save: () => session.save(),
    async regenerate(keep: string[] = []) {
      await session.regenerate()
      if (!keep.includes('user')) delete session.user
    },
    async destroy() {
      ctx.session = null
      await session.save()
    },
  }
  return new Proxy(session, { get: (_, name) => members[name] ?? Reflect.get(session, name) })
}

/** The members lose these kinds of facts about session ids. */
function deafTo(...kinds: string[]): ClusterOptions {
  const without = (payload: Uint8Array): Buffer =>
    Buffer.from(JSON.stringify(JSON.parse(String(payload)).filter(([kind]: [string]) => !kinds.includes(kind))))
  return {
    interceptors: [
      {
        name: 'deaf',
        receive: ({ topic, payload }, from, next) =>
          next({ topic, payload: topic === '~ids' ? without(payload) : payload }, from),
      },
    ],
  }
}

const WITHOUT_NOTICES = deafTo('ended', 'gone')

interface Shop {
  /** The option of `login`. Default: `true`. */
  keep?: readonly string[]
  readonly group: Group
  readonly ports: readonly [number, number, number]
  /**
   * What a request does before it reads its session (query `?idle`), after that (`?wait`), after `regenerate` (`?between`), or before
   * it responds (`?linger`).
   */
  wait: () => Promise<unknown>
  /** A browser that has logged in at the first server. */
  logIn(): Promise<Browser>
  userOf(browser: Browser): Promise<string>
}

/** A logout must also end the session that `regenerate` makes on a server that does not know of the logout yet. */
export function regenerateRaces(test: Register, setUp: SetUp): void {
  for (const [name, mount] of Object.entries(MOUNTS)) {
    const isOwn = name === 'our middleware'
    const refusesEnded = name === '@fastify/session 11.2'
    // Beside Tomcat there are no stores for other libraries.
    if (setUp.kind === 'tomcat' && !isOwn) continue
    // Disks and real databases are slow, and do not matter to the way in which a library regenerates. So two ways are enough there.
    if (setUp.isDurable && !setUp.name.startsWith('database in memory') && !isOwn && !refusesEnded) continue
    const check = (
      title: string,
      body: (t: ExecutionContext, shop: Shop) => Promise<void>,
      options?: ClusterOptions,
      rolling = false,
    ): void =>
      test(`${setUp.name}: logout: ${title}, with ${name}`, async t =>
        body(t, await openShop(await setUp.start(t, options), (cluster, handle) => mount(t, cluster, rolling, handle))))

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
    // For @fastify/session 11.1, the database cannot tell a logout from the first half of a regenerate.
    if ((setUp.kind === 'redis' || setUp.kind === 'postgres') && name !== '@fastify/session 11.1')
      check('the database tells that request, if the members get no notices', outliving(0), WITHOUT_NOTICES)
    if (setUp.name.startsWith('database in memory') && (isOwn || refusesEnded))
      check('it does so after the database has forgotten the end', outliving(35_000), WITHOUT_NOTICES)

    check('a second regenerate at the same time is no logout', async (t, shop) => {
      const first = await shop.logIn()
      const second = new Browser(shop.ports[1], first.cookies)
      shop.wait = meeting()
      await shop.group.settled(Promise.all([first.get('/refresh?wait'), second.get('/refresh?wait')]))
      await shop.group.elapse(500)
      t.true([await shop.userOf(first), await shop.userOf(second)].includes('ann'))
    })

    /** Runs `meanwhile` while a request waits. The query of `path` says where; see {@link Shop.wait}. */
    const during = async (shop: Shop, browser: Browser, path: string, meanwhile: () => Promise<unknown>) => {
      const [arrived, done] = [meeting(), meeting()]
      shop.wait = () => arrived().then(done)
      const slow = browser.get(path)
      await shop.group.settled(arrived())
      await shop.group.elapse(200)
      await shop.group.settled(meanwhile())
      await shop.group.elapse(200)
      await shop.group.settled(done().then(() => slow))
      await shop.group.elapse(500)
      return await slow
    }

    const notRenewed = async (t: ExecutionContext, shop: Shop): Promise<void> => {
      const { group, ports } = shop
      for (const path of ['/who', '/fill']) {
        for (const isForced of [false, true]) {
          const browser = await shop.logIn()
          await during(shop, browser, `${path}?linger`, async () => {
            await (isForced ? group.web[1].users.endAll('ann') : browser.at(ports[1], '/logout'))
            await browser.at(ports[1], '/login')
          })
          t.is(await shop.userOf(browser), 'ann', `${path}${isForced ? ' and endAll' : ''}`)
        }
      }
    }
    check('a slow response does not renew the old cookie after a new login', notRenewed, undefined, true)

    for (const path of isOwn ? ['/refresh', '/rename'] : ['/refresh']) {
      check(`it ends the result of ${path}, although it comes with an old cookie`, async (t, shop) => {
        const browser = await shop.logIn()
        await during(shop, browser, `${path}?linger`, () => new Browser(shop.ports[1], browser.cookies).get('/logout'))
        t.is(await shop.userOf(browser), 'nobody')
        await shop.group.settled(browser.get('/login'))
        const otherTab = new Browser(shop.ports[1], browser.cookies)
        await shop.group.settled(browser.get(path))
        await during(shop, browser, `${path}?linger`, () => otherTab.get('/logout'))
        t.is(await shop.userOf(browser), 'nobody')
      })
    }

    check('endAll ends a regenerated session whose request has not responded yet', async (t, shop) => {
      const thief = await shop.logIn()
      await during(shop, thief, '/refresh?linger', () => shop.group.web[1].users.endAll('ann'))
      t.is(await shop.userOf(thief), 'nobody')
    })

    check('endAll ends a session that is regenerated again and again', async (t, shop) => {
      const { group, ports } = shop
      for (let delayMs = 0; delayMs < 4; delayMs++) {
        const thief = await shop.logIn()
        const loop = async (): Promise<void> => {
          for (let count = 0; count < 4; count++) await thief.at(ports[(delayMs + count) % 3] as number, '/refresh')
        }
        const refreshes = loop()
        await group.elapse(delayMs)
        await group.settled(Promise.all([refreshes, group.web[1].users.endAll('ann')]))
        await group.elapse(1_500)
        t.is(await shop.userOf(thief), 'nobody', `after ${delayMs} ms`)
      }
    })

    check('endAll spares its exception, before and after it is regenerated', async (t, shop) => {
      const { group, ports } = shop
      const [browser, other] = [await shop.logIn(), await shop.logIn()]
      const paths = [
        '/refresh',
        '/password',
        '/refresh',
        ...(isOwn ? ['/confirm', '/rename-and-password'] : []),
        '/password',
        '/password',
      ]
      for (const [at, path] of paths.entries()) {
        t.is((await group.settled(browser.at(ports[at % 2] as number, path))).status, 200)
        await group.elapse(500)
        t.regex(await shop.userOf(browser), /^ann/, `after step ${at}`)
      }
      t.is(await shop.userOf(other), 'nobody')
    })

    check('endAll spares the next user of the same browser', async (t, shop) => {
      const browser = await shop.logIn()
      await shop.group.settled(browser.get('/switch'))
      await shop.group.elapse(200)
      await shop.group.settled(shop.group.web[1].users.endAll('ann'))
      await shop.group.elapse(500)
      t.is(await shop.userOf(browser), 'bob')
    })

    if (!isOwn) {
      check('a regenerate without the user is one, and ends what another member regenerates', async (t, shop) => {
        const thief = await shop.logIn()
        const victim = new Browser(shop.ports[1], thief.cookies)
        shop.wait = meeting()
        const [, logout] = await shop.group.settled(Promise.all([thief.get('/refresh?wait'), victim.get('/tell?wait')]))
        await shop.group.elapse(500)
        // 11.2 refuses the slower of the two, if its server knows of the other one.
        t.is(await shop.userOf(thief), logout.status === 200 ? 'nobody' : 'ann')
      })
    }

    check('it spares the next user, whose login is not saved yet', async (t, shop) => {
      for (const at of setUp.kind === 'tomcat' ? [0] : [0, 1]) {
        const browser = await shop.logIn()
        const otherTab = new Browser(shop.ports[at] as number, browser.cookies)
        await during(shop, browser, '/switch?between', () => otherTab.get('/logout'))
        t.is(await shop.userOf(browser), 'bob')
      }
    })

    check('the next user gets a session or an error, if endAll ends the copy of the former one', async (t, shop) => {
      const browser = await shop.logIn()
      const endAll = () => shop.group.web[1].users.endAll('ann')
      const { status } = await during(shop, browser, '/switch-kept?between', endAll)
      t.deepEqual([status, await shop.userOf(browser)], isOwn ? [200, 'bob'] : [503, 'nobody'])
      await shop.group.settled(browser.get('/switch-kept'))
      t.is(await shop.userOf(browser), 'bob')
    })

    // Tribes does not tell the other members which id a session has replaced.
    for (const path of setUp.kind === 'tomcat' ? [] : isOwn ? ['/refresh', '/rename'] : ['/refresh']) {
      check(`it ends the results of ${path}, although their member has died`, async (t, shop) => {
        const { group, ports } = shop
        const { users } = group.web[1]
        const browsers = await Promise.all(Array.from({ length: 8 }, shop.logIn))
        const tabs = browsers.map(({ cookies }) => new Browser(ports[1], cookies))
        const [slow, ...late] = tabs as [Browser, ...Browser[]]
        // With 11.2, a logout that has loaded the session fails after a regenerate.
        const [loaded, killed] = [meeting(), meeting()]
        shop.wait = () => loaded().then(killed)
        const first = slow.get(refusesEnded ? '/who?wait' : '/logout?wait')
        await group.settled(loaded())
        for (const _twice of [1, 2]) await group.settled(Promise.all(browsers.map(browser => browser.get(path))))
        await group.elapse(200)
        group.kill(group.web[0])
        const logouts = (refusesEnded ? tabs : late).map(tab => tab.get('/logout'))
        await group.settled(Promise.all([killed(), first, ...logouts]))
        await group.elapse(setUp.kind === 'redis' || setUp.kind === 'postgres' ? 500 : 15_000)
        // No request has loaded the new sessions, so that cannot be why they have ended.
        t.deepEqual((await group.settled(users.listSessions('ann'))).sessions, [])
        for (const browser of browsers) t.is(await shop.userOf(browser), 'nobody')
      })
    }

    check('a slow regenerate does not bring back a user who has gone meanwhile', async (t, shop) => {
      const { group, ports } = shop
      for (const path of ['/leave', '/tell', '/switch', 'endAll']) {
        // These keep a part of the session, so they are no logout.
        if (path === '/switch' && (isOwn || refusesEnded)) continue
        if (path !== 'endAll' && refusesEnded) continue
        for (const at of setUp.kind === 'tomcat' ? [0] : [0, 1]) {
          const thief = await shop.logIn()
          const victim = new Browser(ports[at] as number, thief.cookies)
          await during(shop, thief, '/refresh?wait', () =>
            path === 'endAll' ? (group.web[at] as Cluster).users.endAll('ann') : victim.get(path),
          )
          t.notRegex(await shop.userOf(thief), /ann/, `${path} at ${at}`)
          if (path === '/switch') t.is(await shop.userOf(victim), 'bob')
        }
      }
    })

    if (!isOwn && !refusesEnded) {
      check('a slow login of another user stays, although it sets the user before regenerate', async (t, shop) => {
        const browser = await shop.logIn()
        await during(shop, browser, '/switch-first?wait', () => shop.group.web[1].users.endAll('ann'))
        t.is(await shop.userOf(browser), 'bob')
      })
    }

    if (!isOwn) {
      check(
        'of two regenerates at the same time, the one that maxSessions refuses spares the other',
        async (t, shop) => {
          const first = await shop.logIn()
          const second = new Browser(shop.ports[0], first.cookies)
          shop.wait = meeting()
          await shop.group.settled(Promise.all([first.get('/refresh?wait'), second.get('/refresh?wait')]))
          await shop.group.elapse(1_500)
          t.deepEqual([await shop.userOf(first), await shop.userOf(second)].sort(), ['ann', 'nobody'])
        },
        { users: { maxSessions: 1, whenFull: 'refuse' } },
      )

      check(
        'a regenerate that maxSessions refuses leaves the cookie, also if the application ignores the error',
        async (t, shop) => {
          const browser = await shop.logIn()
          await during(shop, browser, '/try-refresh?wait', () => browser.at(shop.ports[1], '/refresh'))
          t.is(await shop.userOf(browser), 'ann')
        },
        { users: { maxSessions: 1, whenFull: 'refuse' } },
      )
    }

    check(
      'the session that regenerate ends does not count for maxSessions',
      async (t, shop) => {
        const browser = await shop.logIn()
        for (let count = 0; count < 6; count++) {
          await shop.group.settled(browser.get(count % 2 === 0 ? '/refresh' : '/again'))
          await shop.group.elapse(100)
          t.is(await shop.userOf(browser), 'ann', `request ${count}`)
        }
      },
      { users: { maxSessions: 1, whenFull: 'refuse' } },
    )

    if (!isOwn) {
      check('that of Passport ends a regenerated session, although it comes with the old cookie', async (t, shop) => {
        const browser = await shop.logIn()
        // @fastify/passport does not save before it regenerates.
        const path = name === 'koa-session' ? '/leave' : '/tell'
        await during(shop, browser, '/refresh?linger', () => browser.at(shop.ports[1], path))
        t.regex(await shop.userOf(browser), /^nobody/)
      })
    }

    check(
      'a slow regenerate does not bring back a session that a newer login has displaced',
      async (t, shop) => {
        const first = await shop.logIn()
        const second = new Browser(shop.ports[1])
        await during(shop, first, '/refresh?wait', () => second.get('/login'))
        t.deepEqual([await shop.userOf(first), await shop.userOf(second)], ['nobody', 'ann'])
      },
      { users: { maxSessions: 1 } },
    )

    if (!refusesEnded) {
      check('a request can end all sessions of its user and begin a new one', async (t, shop) => {
        for (const path of ['/begin-anew', '/begin-anew-with-cart']) {
          for (const port of shop.ports) {
            const browser = await shop.logIn()
            await shop.group.settled(browser.at(port, path))
            await shop.group.elapse(1_500)
            t.is(await shop.userOf(browser), 'ann', path)
          }
        }
      })

      if (!isOwn) {
        check('a regenerate keeps the user after the endAll of its own request, and only then', async (t, shop) => {
          for (const port of shop.ports) {
            const [browser, thief] = [await shop.logIn(), await shop.logIn()]
            await during(shop, thief, '/refresh?wait', () => browser.at(port, '/end-and-refresh'))
            t.deepEqual([await shop.userOf(browser), await shop.userOf(thief)], ['ann', 'nobody'])
          }
          for (const path of ['/end-and-refresh?wait', '/end-and-refresh-twice?between']) {
            const browser = await shop.logIn()
            await during(shop, browser, path, () => shop.group.web[0].users.endAll('ann'))
            t.is(await shop.userOf(browser), 'nobody', path)
          }
        })
      }

      check('a slow regenerate leaves the cookie of a new login of its user', async (t, shop) => {
        for (const slow of ['/refresh?wait', '/refresh?linger']) {
          for (const login of ['/again', '/begin-anew']) {
            const browser = await shop.logIn()
            await during(shop, browser, slow, () => browser.at(shop.ports[setUp.kind === 'tomcat' ? 0 : 1], login))
            t.is(await shop.userOf(browser), 'ann', slow + login)
          }
        }
      })

      check('a slow regenerate that keeps nothing leaves the session that a logout has begun', async (t, shop) => {
        const browser = await shop.logIn()
        await during(shop, browser, '/refresh?wait', () =>
          browser.at(shop.ports[setUp.kind === 'tomcat' ? 0 : 1], '/tell'),
        )
        t.is(await shop.userOf(browser), 'nobody (told)')
      })

      check('a slow regenerate that another one has overtaken leaves the user logged in', async (t, shop) => {
        for (const port of setUp.kind === 'tomcat' ? [shop.ports[0]] : shop.ports.slice(0, 2)) {
          const browser = await shop.logIn()
          await during(shop, browser, '/refresh?wait', () => browser.at(port, '/refresh'))
          t.is(await shop.userOf(browser), 'ann')
        }
      })
    }

    if (isOwn) {
      const checkBothForms: typeof check = (title, body, ...rest) => {
        check(title, body, ...rest)
        check(`${title}, with a list`, (t, shop) => body(t, Object.assign(shop, { keep: ['cart'] })), ...rest)
      }

      checkBothForms('a slow one ends a new login of its own user, but not that of another', async (t, shop) => {
        for (const [first, path, user] of [
          // With a list, the login is another session, which the logout does not reach. The guarantees list this race.
          ...(shop.keep ? [] : [['/confirm', '/confirm', 'nobody'] as const]),
          ['/enter', '/confirm', 'ann (confirmed)'],
          ['/fill', '/confirm', 'ann (confirmed)'],
        ] as const) {
          for (const [slow, at] of [
            ['/logout?wait', 0],
            ['/log-out?wait', setUp.kind === 'tomcat' ? 0 : 1],
          ] as const) {
            const browser = new Browser(shop.ports[0])
            await shop.group.settled(browser.get(first))
            await during(shop, browser, slow, () => browser.at(shop.ports[at], path))
            t.is(await shop.userOf(browser), user, `${first} ${slow}`)
          }
        }
      })

      checkBothForms('a slow one spares the login of another user that follows a new id', async (t, shop) => {
        const browser = await shop.logIn()
        await during(shop, browser, '/logout?wait', async () => {
          for (const path of ['/rename', '/enter']) await browser.at(shop.ports[setUp.kind === 'tomcat' ? 0 : 1], path)
        })
        t.is(await shop.userOf(browser), 'eve')
      })

      if (setUp.kind === 'delta') {
        // Only a session that keeps its record shows the new user without the notice.
        check(
          'a slow one spares the login of another user, although the notice of that is lost',
          async (t, shop) => {
            for (const slow of ['/logout?wait', '/tell?wait']) {
              const browser = await shop.logIn()
              await during(shop, browser, slow, () => browser.at(shop.ports[1], '/enter'))
              t.is(await shop.userOf(browser), 'eve', slow)
            }
          },
          deafTo('cookie'),
        )
      }

      checkBothForms(
        'a slow one also ends a session whose thief has changed the id and logged in with the old one',
        async (t, shop) => {
          const victim = await shop.logIn()
          const [thief, decoy] = [
            new Browser(shop.ports[1], victim.cookies),
            new Browser(shop.ports[1], victim.cookies),
          ]
          await during(shop, victim, '/log-out?wait', () => thief.get('/rename').then(() => decoy.get('/enter')))
          t.is(await shop.userOf(thief), 'nobody')
        },
      )

      for (const first of [[], ['/logout']]) {
        checkBothForms(
          `a slow regenerate leaves the cookie of ${[...first, '/confirm'].join(' and ')}`,
          async (t, shop) => {
            const browser = await shop.logIn()
            await during(shop, browser, '/refresh?linger', async () => {
              for (const path of [...first, '/confirm']) await browser.at(shop.ports[1], path)
            })
            t.is(await shop.userOf(browser), 'ann (confirmed)')
          },
        )
      }

      checkBothForms(
        'a slow request without a user leaves the cookie of a login that came meanwhile',
        async (t, shop) => {
          const { group, ports } = shop
          const rows = [
            ['/fill', '/rename?wait'],
            ['/fill', '/rename?wait', '/rename'],
            ['/fill', '/rename?linger'],
            ['/fill', '/tell?wait'],
            ['/fill', '/tell?wait', '/rename'],
            ['/fill', '/tell?linger'],
            ['/login', '/fill?idle', '/logout'],
            ['/login', '/fill?idle', '/end-all'],
            ['/login', '/tell?wait', '/logout'],
            ['/login', '/tell?linger'],
            ['/login', '/logout?wait', '/logout'],
            ['/login', '/logout?linger'],
            ['/login', '/logout?linger', '/fill'],
            ['/login', '/tell?linger', '/fill'],
          ] as const
          for (const [first, slowPath, ...meanwhile] of rows) {
            // Tribes does not tell the other members which id a session has replaced.
            for (const port of setUp.kind === 'tomcat' ? [ports[0]] : [ports[0], ports[1]]) {
              const browser = new Browser(ports[0])
              await group.settled(browser.get(first))
              const [arrived, loggedIn] = [meeting(), meeting()]
              shop.wait = () => arrived().then(loggedIn)
              const slow = browser.get(slowPath)
              await group.settled(arrived())
              for (const path of [...meanwhile, '/confirm']) {
                await group.elapse(100)
                await group.settled(browser.at(port, path))
              }
              await group.elapse(100)
              await group.settled(loggedIn().then(() => slow))
              t.is(await shop.userOf(browser), 'ann (confirmed)', [first, slowPath, ...meanwhile].join(' '))
            }
          }
        },
      )

      checkBothForms(
        'a slow request begins a session for its message if its client has not logged in',
        async (t, shop) => {
          const { ports } = shop
          const rows = [
            ['/tell?linger', 'phone', '/confirm'],
            ['/tell?linger', 'phone', '/rename'],
            ['/end-all?linger', 'phone', '/confirm'],
            ['/tell?wait', 'laptop', '/rename'],
            ['/leave?wait', 'laptop', '/rename'],
          ] as const
          for (const [slowPath, device, path] of rows) {
            const devices = { laptop: await shop.logIn(), phone: await shop.logIn() }
            let before = devices.laptop
            await during(shop, devices.laptop, slowPath, async () => {
              await devices[device].at(ports[setUp.kind === 'tomcat' ? 0 : 1], path)
              before = new Browser(ports[1], devices.laptop.cookies)
            })
            t.is(await shop.userOf(before), 'nobody')
            t.is(await shop.userOf(devices.laptop), 'nobody (told)', `${slowPath} ${device} ${path}`)
          }
        },
      )

      check('a regenerate with the old cookie leaves the new cookie', async (t, shop) => {
        const browser = await shop.logIn()
        // Tribes does not tell the other members which id a session has replaced.
        const late = new Browser(shop.ports[setUp.kind === 'tomcat' ? 0 : 1], browser.cookies)
        await shop.group.settled(browser.get('/refresh'))
        await shop.group.elapse(200)
        const { set } = await shop.group.settled(late.get('/refresh-and-save'))
        t.deepEqual(
          set.filter(one => /sid=|JSESSIONID=/.test(one)),
          [],
        )
        t.is(await shop.userOf(browser), 'ann')
      })

      check('a login into a session that endAll has ended fails', async (t, shop) => {
        for (const port of shop.ports) {
          const browser = await shop.logIn()
          t.regex((await shop.group.settled(browser.at(port, '/log-in-anew'))).text, /SESSION_INVALID/)
        }
      })

      /** Two clients with one session send their requests to two members, which change the id before they hear of each other. */
      const atOnce = async (shop: Shop, first: string, paths: readonly [string, string]): Promise<string[]> => {
        const { group, ports } = shop
        const one = new Browser(ports[0])
        await group.settled(one.get(first))
        await group.elapse(200)
        const other = new Browser(ports[1], one.cookies)
        shop.wait = meeting()
        await group.settled(Promise.all([one.get(`${paths[0]}?wait`), other.get(`${paths[1]}?wait`)]))
        await group.elapse(2_500)
        return [await shop.userOf(one), await shop.userOf(other)]
      }

      // Tribes merges nothing, so the members keep different sessions there.
      if (setUp.kind !== 'tomcat') {
        checkBothForms('two members that change the id for one user at once keep both logged in', async (t, shop) => {
          t.deepEqual(await atOnce(shop, '/fill', ['/confirm', '/confirm']), ['ann (confirmed)', 'ann (confirmed)'])
          // Without a list, both give it the same id.
          t.is(
            (await shop.group.settled(shop.group.web[2].users.listSessions('ann'))).sessions.length,
            shop.keep ? 2 : 1,
          )
          const users = await atOnce(shop, '/confirm', ['/rename', '/rename'])
          t.deepEqual(users, ['ann (confirmed)', 'ann (confirmed)'])
        })

        checkBothForms(
          'nobody gets the login of another client that changes the id at the same time',
          async (t, shop) => {
            const rows = [
              ['/fill', '/confirm', '/rename'],
              ['/fill', '/confirm', '/enter'],
              ['/fill', '/rename-and-confirm', '/rename'],
              ['/enter', '/confirm', '/rename'],
              ['/enter', '/rename-and-confirm', '/rename'],
            ] as const
            for (const [first, victim, stranger] of rows) {
              t.notRegex((await atOnce(shop, first, [victim, stranger]))[1] ?? '', /ann|confirmed/, victim + stranger)
              t.notRegex((await atOnce(shop, first, [stranger, victim]))[0] ?? '', /ann|confirmed/, stranger + victim)
            }
          },
        )
      }

      checkBothForms('a slow request with the old id neither gets nor ends what followed a new id', async (t, shop) => {
        const { group, ports } = shop
        const rows = [
          ['/fill', '/confirm', '/rename', 'ann (confirmed)', 'nobody'],
          ['/fill', '/confirm', '/enter', 'ann (confirmed)', 'eve'],
          ['/enter', '/confirm', '/rename', 'ann (confirmed)', 'nobody'],
          ['/enter', '/rename', '/rename', 'eve', 'nobody'],
          // A double click. Beside Tomcat, only the second response has an id that works.
          ['/fill', '/confirm', '/confirm', setUp.kind === 'tomcat' ? undefined : 'ann (confirmed)', 'ann (confirmed)'],
        ] as const
        for (const [first, fastPath, slowPath, fastUser, slowUser] of rows) {
          for (const port of [ports[0], ports[1]]) {
            const slow = new Browser(port)
            await group.settled(slow.get(first))
            const fast = new Browser(ports[1], slow.cookies)
            const [loaded, overtaken] = [meeting(), meeting()]
            shop.wait = () => loaded().then(overtaken)
            const response = slow.get(`${slowPath}?wait`)
            await group.settled(loaded().then(() => fast.get(fastPath)))
            await group.elapse(200)
            await group.settled(overtaken().then(() => response))
            const title = [first, fastPath, slowPath].join(' ')
            t.is(await shop.userOf(slow), slowUser, title)
            if (fastUser !== undefined) t.is(await shop.userOf(fast), fastUser, title)
          }
        }
      })
    }

    if (setUp.name.startsWith('database in memory') && !isOwn) {
      check(
        'it ends a regenerated session whose response has left during an outage',
        async (t, shop) => {
          const { group, ports } = shop
          const browser = await shop.logIn()
          const otherTab = new Browser(ports[1], browser.cookies)
          await during(shop, browser, '/refresh?linger', async () => group.isolate(group.web[0]))
          t.is(await shop.userOf(browser), 'ann')
          await group.settled(browser.at(ports[1], '/refresh'))
          await group.settled(otherTab.get('/logout'))
          group.heal()
          await group.elapse(3_000)
          t.is(await shop.userOf(browser), 'nobody')
        },
        { sessions: { onShortfall: 'throw' } },
      )
    }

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

type Handler = (session: Session, cluster: Cluster, request: { session: Session }, between: Shop['wait']) => unknown

async function openShop(group: Group, mount: (cluster: Cluster, handle: Handle) => Promise<number>): Promise<Shop> {
  const handlers: Record<string, Handler> = {
    login: session => (session.user = 'ann'),
    fill: session => (session.cart = 'tea'),
    who: session => (session.user ?? 'nobody') + (session.note ?? ''),
    async refresh(session) {
      await session.regenerate(['user', 'missing'])
      return 'regenerated'
    },
    'try-refresh': session => Promise.allSettled([session.regenerate(['user'])]).then(() => 'tried'),
    async 'refresh-and-save'(session, _cluster, request) {
      session.regenerate(['user'])
      await request.session.save()
      return 'regenerated'
    },
    rename: async session => void (await session.changeId()),
    async confirm(session) {
      Object.assign(session, { user: 'ann', note: ' (confirmed)' })
      await session.login('ann', { keep: shop.keep ?? true })
      if (shop.keep) Object.assign(session, { user: 'ann', note: ' (confirmed)' })
    },
    async 'rename-and-confirm'(session) {
      void session.changeId()
      Object.assign(session, { user: 'ann', note: ' (confirmed)' })
    },
    async enter(session) {
      await session.login('eve', { keep: shop.keep ?? true })
      session.user = 'eve'
    },
    async switch(session, _cluster, request, between) {
      await session.regenerate(['cart'])
      await between()
      request.session.user = 'bob'
    },
    async 'switch-kept'(session, _cluster, request, between) {
      await session.regenerate(['user'])
      await between()
      request.session.user = 'bob'
    },
    async again(session, _cluster, request) {
      await session.regenerate()
      request.session.user = 'ann'
    },
    async 'switch-first'(session) {
      session.user = 'bob'
      await session.regenerate(['user'])
    },
    async password(session, { users, sessions }) {
      await users.endAll('ann', { except: sessions.find(session.sessionId ?? session.id ?? '') as never })
    },
    async 'rename-and-password'(session, { users }) {
      void session.changeId()
      await users.endAll('ann', { except: session as never })
    },
    async 'begin-anew'(session, { users }, request) {
      await users.endAll('ann')
      await session.regenerate()
      request.session.user = 'ann'
    },
    async 'begin-anew-with-cart'(session, { users }, request) {
      await users.endAll('ann')
      await session.regenerate(['cart'])
      request.session.user = 'ann'
    },
    async 'end-and-refresh'(session, { users }) {
      await users.endAll('ann')
      await session.regenerate(['user'])
    },
    async 'end-and-refresh-twice'(session, { users }, request, between) {
      await users.endAll('ann')
      await session.regenerate(['user'])
      await between()
      await request.session.regenerate(['user'])
    },
    async 'log-in-anew'(session, { users }) {
      await users.endAll('ann')
      await session.login('ann')
    },
    async tell(session, _cluster, request) {
      await session.regenerate()
      request.session.note = ' (told)'
    },
    // As Passport logs out.
    async leave(session, _cluster, request) {
      delete session.user
      await session.save()
      await session.regenerate()
      request.session.note = ' (told)'
    },
    async 'end-all'(session, { users }, request) {
      await users.endAll('ann')
      session.regenerate()
      request.session.note = ' (told)'
    },
    'log-out': async session => void (await session.logout()),
    logout: session => session.destroy().then(() => 'destroyed'),
  }
  const serve = (cluster: Cluster): Promise<number> =>
    mount(cluster, async (url, request) => {
      const [name = '', when] = url.slice(1).split('?')
      if (when === 'idle') await shop.wait()
      const { session } = request
      if (when === 'wait') await shop.wait()
      const between = async (): Promise<unknown> => when === 'between' && (await shop.wait())
      const text = await (handlers[name] as Handler)(session, cluster, request, between)
      if (when === 'linger') await shop.wait()
      return text ?? 'done'
    })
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
