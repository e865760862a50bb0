import { promisify } from 'node:util'
import test from 'ava'
import type { RequestSession } from '../../../lib/http/index.js'
import { AccountSite, type Handler } from '../../conformance/account-site.js'
import { acrossSetUps } from '../../conformance/across-set-ups.js'
import { Browser, secret } from '../../conformance/adapter-suite.js'
import { adapters } from '../../conformance/adapters.js'
import { mounts as allMounts } from '../../conformance/mounts.js'
import { EMBEDDED, EXTERNAL, type Group, type SimulatedGroup, TOMCAT } from '../../conformance/set-ups.js'
import { sampleOf } from '../../helpers/seed.js'

type Jar = Map<string, string>
type Click = readonly [afterMs: number, server: number]

const DAY_MS = 86_400_000
const LIST = { keep: ['cart'] }
const SET_UPS = [...EMBEDDED.filter(({ isDurable }) => !isDurable), ...EXTERNAL]
const GAPS_MS = [0, 0.5, 1, 2, 4, 30, 300]
const clicksOf = (length: number, gapMs: number, step: number): Click[] =>
  Array.from({ length }, (_, n) => [n * gapMs, (n * step) % 3])
const show: Handler = session => [session().principal, session().names().sort().join()]
const countOf = async (group: Group, user: string): Promise<number> =>
  (await group.settled(group.web[0].users.listSessions(user))).sessions.length

/** A browser with a cart, and with an attribute that no list names. */
async function visitor(site: AccountSite, user?: string): Promise<Jar> {
  const jar: Jar = new Map()
  await site.visit(jar, async session => {
    if (user !== undefined) await session().login(user)
    Object.assign(session(), { cart: 'tea', unlisted: true })
  })
  return jar
}

acrossSetUps(test, [...SET_UPS, TOMCAT], (test, setUp) => {
  let ids = 0
  const mounts =
    setUp === TOMCAT
      ? ([['middleware', { routing: 'tomcat' }]] as const)
      : ([
          ['middleware', {}],
          ['drop-in', { signOn: true }],
          ['drop-in', { prefix: 'shop:', genid: () => `own-${++ids}` }],
        ] as const)
  for (const [mount, options] of sampleOf<(typeof mounts)[number]>(mounts, SET_UPS.indexOf(setUp) + 1)) {
    const title = `${setUp.name}, ${mount} ${JSON.stringify(options)}`

    /** Sends overlapping logins with copies of one cookie. Each sets an attribute of its own. Returns their cookies. */
    const click = (group: SimulatedGroup, site: AccountSite, jar: Jar, user: string, form: object, clicks: Click[]) =>
      group.settled(
        Promise.all(
          clicks.map(async ([afterMs, at], n) => {
            const own = new Map(jar)
            const login: Handler = async session => {
              await group.sleep(20 + afterMs)
              await session().login(user, form)
              session()[`click${n}`] = true
            }
            await site.send(own, login, at)
            return own
          }),
        ),
      )

    test(`${title}: each overlapping login gets a session of its own with the list, while the limit has room`, async t => {
      const group = await setUp.start(t)
      const site = new AccountSite(group, mount, options)
      const rows = [{}, { maxSessions: 4 }, { maxSessions: 4, whenFull: 'refuse' }].flatMap(limit =>
        GAPS_MS.flatMap(gapMs => [0, 1].map(step => ({ limit, gapMs, step }))),
      )
      const clicked = []
      for (const [n, { limit, gapMs, step }] of rows.entries()) {
        const user = JSON.stringify(rows[n])
        const [ofPhone, jar] = [await visitor(site, user), await visitor(site, [undefined, user, 'eve'][n % 3])]
        const clicks = clicksOf('maxSessions' in limit ? 3 : 10, gapMs, step)
        clicked.push({ user, ofPhone, jars: await click(group, site, jar, user, { ...LIST, ...limit }, clicks) })
      }
      await group.elapse(1_500)
      for (const { user, jars, ofPhone } of clicked) {
        for (const [n, jar] of jars.entries()) t.deepEqual(await site.visit(jar, show), [user, `cart,click${n}`])
        t.deepEqual(await site.usersOf(ofPhone), [user])
      }
    })

    test(`${title}: at the limit, overlapping logins count as one, and all stay valid`, async t => {
      const group = await setUp.start(t)
      const site = new AccountSite(group, mount, options)
      const rows = ['endOldest', 'refuse'].flatMap(whenFull =>
        GAPS_MS.flatMap(gapMs => [0, 1].flatMap(step => [2, 3].map(count => ({ whenFull, gapMs, step, count })))),
      )
      const clicked = []
      for (const [n, { whenFull, gapMs, step, count }] of rows.entries()) {
        const user = JSON.stringify(rows[n])
        const [ofPhone, jar] = [await visitor(site, user), await visitor(site, [undefined, user, 'eve'][n % 3])]
        const form = { ...LIST, maxSessions: 2, whenFull }
        const jars = await click(group, site, jar, user, form, clicksOf(count, gapMs, step))
        clicked.push({ user, ofPhone, jars })
      }
      await group.elapse(2_500)
      for (const { user, jars, ofPhone } of clicked) {
        for (const [n, jar] of jars.entries()) t.deepEqual(await site.visit(jar, show), [user, `cart,click${n}`])
        t.deepEqual(await site.usersOf(ofPhone), [user])
      }
    })

    test(`${title}: the slow response of the first click leaves the user logged in`, async t => {
      const group = await setUp.start(t, { users: { maxSessions: 1, whenFull: 'refuse' } })
      const site = new AccountSite(group, mount, options)
      const jar = await visitor(site)
      const login = (beforeMs: number, afterMs: number) =>
        site.send(jar, async session => {
          await group.sleep(beforeMs)
          await session().login('ann', LIST)
          await group.sleep(afterMs)
        })
      await group.settled(Promise.all([login(20, 500), login(100, 0)]))
      t.deepEqual(await site.visit(jar, show), ['ann', 'cart'])
    })

    test(`${title}: at the limit, a cancelled click that logs in last leaves the other one's session alone`, async t => {
      const group = await setUp.start(t)
      const site = new AccountSite(group, mount, options)
      for (const whenFull of ['refuse', 'endOldest'] as const) {
        const [ofPhone, jar] = [await visitor(site, whenFull), await visitor(site)]
        const form = { ...LIST, maxSessions: 2, whenFull }
        let user: unknown
        const cancelled: Handler = async (session, { socket }) => {
          await group.sleep(10).then(() => socket.destroy())
          await group.sleep(200).then(() => session().login(whenFull, form))
          user = Object.assign(session(), { isWelcome: true }).principal
        }
        site.send(new Map(jar), cancelled).catch(() => {})
        const [kept] = await click(group, site, jar, whenFull, form, [[0, 0]])
        await group.elapse(2_500)
        t.deepEqual([user, await site.usersOf(ofPhone, kept!)], [whenFull, [whenFull]])
      }
    })

    test(`${title}: a slow login keeps nothing of a user who has logged in again and then out`, async t => {
      const group = await setUp.start(t)
      const site = new AccountSite(group, mount, options)
      for (const end of [session => session().logout(), () => group.web[0].users.endAll('ann')] as Handler[]) {
        const jar = await visitor(site, 'ann')
        const ofSlow = new Map(jar)
        const check = Promise.withResolvers<void>()
        const slow = site.send(ofSlow, session => check.promise.then(() => session().login('ann', LIST)))
        await site.visit(jar, session => group.sleep(20).then(() => session().login('ann', LIST)))
        await site.visit(jar, end)
        await group.elapse(200).then(check.resolve)
        await group.settled(slow)
        t.deepEqual(await site.visit(ofSlow, show), ['ann', ''], String(end))
      }
    })

    test(`${title}: overlapping logins all take nothing from a destroyed session`, async t => {
      const group = await setUp.start(t)
      const site = new AccountSite(group, mount, options)
      for (const former of [undefined, 'eve']) {
        const jar = await visitor(site, former)
        void site.send(new Map(jar), session => group.sleep(20).then(() => session().destroy()))
        const jars = await click(group, site, jar, 'ann', LIST, clicksOf(3, 2_000, 1).slice(1))
        for (const [n, own] of jars.entries()) t.deepEqual(await site.visit(own, show), ['ann', `click${n}`])
      }
    })

    if ('signOn' in options) {
      test(`${title}: overlapping logins have one sign-on, which is the user's earlier one if there is one`, async t => {
        const group = await setUp.start(t)
        const site = new AccountSite(group, mount, options)
        const signOnOf = (jar: Jar) => site.visit(jar, session => group.web[0].users.signOnOf(session()))
        const jar = await visitor(site, 'ann')
        const before = await signOnOf(jar)
        t.truthy(before)
        for (const own of await click(group, site, jar, 'ann', LIST, clicksOf(3, 100, 1)))
          t.is(await signOnOf(own), before)
        const [first, second] = await click(group, site, await visitor(site), 'bob', LIST, clicksOf(2, 100, 1))
        t.is(await signOnOf(first!), await signOnOf(second!))
      })
    }

    if ('prefix' in options)
      test(`${title}: a double click without a list leaves one session`, async t => {
        const group = await setUp.start(t)
        const site = new AccountSite(group, mount, options)
        for (const gapMs of GAPS_MS) {
          for (const step of [0, 1]) {
            const user = `${gapMs} ms, ${step}`
            const form = { maxSessions: 1, whenFull: 'refuse' }
            const jars = await click(group, site, await visitor(site), user, form, clicksOf(2, gapMs, step))
            await group.elapse(1_500)
            for (const jar of jars) t.deepEqual(await site.visit(jar, show), [user, 'cart,click0,click1,unlisted'])
            t.is(await countOf(group, user), 1)
          }
        }
      })

    test(`${title}: a second login gets nothing but its list, and a late one only as the same user`, async t => {
      const group = await setUp.start(t)
      const site = new AccountSite(group, mount, options)
      for (const [user, more, arrivesMs, expected] of [
        ['ann', {}, 0, 'cart'],
        ['eve', {}, 0, 'cart'],
        ['ann', { roles: ['guest'] }, 0, 'cart'],
        ['ann', { keep: [] }, 0, ''],
        ['ann', {}, 200, 'cart'],
        ['eve', {}, 200, ''],
        ['ann', {}, 11_000, ''],
      ] as const) {
        const jar = await visitor(site)
        const other = new Map(jar)
        const first = site.send(jar, async session => {
          await group.sleep(20)
          await session().login('ann', LIST)
          session().secret = true
        })
        await group.elapse(arrivesMs)
        await site.visit(other, session => group.sleep(100).then(() => session().login(user, { ...LIST, ...more })))
        await group.settled(first)
        t.deepEqual(await site.visit(other, show), [user, expected], JSON.stringify([more, arrivesMs]))
        t.deepEqual(await site.visit(jar, show), ['ann', 'cart,secret'])
      }
    })

    test(`${title}: a late second click keeps the list at the limit`, async t => {
      const group = await setUp.start(t, { users: { maxSessions: 1 } })
      const site = new AccountSite(group, mount, options)
      const jar = await visitor(site)
      for (const own of [new Map(jar), jar])
        await site.visit(own, session => session().login('ann', LIST)).then(() => group.elapse(200))
      t.deepEqual([await site.visit(jar, show), await countOf(group, 'ann')], [['ann', 'cart'], 2])
    })

    test(`${title}: a slow login takes nothing from a destroyed session, or from an older login`, async t => {
      const group = await setUp.start(t)
      const site = new AccountSite(group, mount, options)
      for (const [meanwhile, expected] of [
        [session => session().destroy(), ''],
        [
          session =>
            session()
              .login('ann', LIST)
              .then(() => (session().secret = true)),
          'cart',
        ],
      ] as [Handler, string][]) {
        const jar = await visitor(site)
        const slow = site.send(jar, session => group.sleep(6_000).then(() => session().login('ann', LIST)))
        await group.elapse(20)
        await group.settled(Promise.all([slow, site.send(new Map(jar), meanwhile)]))
        t.deepEqual(await site.visit(jar, show), ['ann', expected])
      }
    })

    test(`${title}: the list has the values that the request has seen, and its own changes`, async t => {
      const group = await setUp.start(t)
      const site = new AccountSite(group, mount, options)
      for (const [keep, expected] of [
        [
          ['cart', 'own'],
          ['tea', 1],
        ],
        [true, ['milk', 1]],
      ] as const) {
        const jar = await visitor(site)
        const login: Handler = async session => {
          session().own = 1
          await group.sleep(100)
          await session().login('ann', { keep })
        }
        const change: Handler = session => group.sleep(20).then(() => Object.assign(session(), { cart: 'milk' }))
        await group.settled(Promise.all([site.send(jar, login, 0), site.send(jar, change, 0)]))
        t.deepEqual(await site.visit(jar, session => [session().cart, session().own]), [...expected])
      }
    })

    // With partitions, the member has heard that the old session has ended, and reloads it first.
    if (mount === 'middleware' && (setUp.kind === 'delta' || EXTERNAL.includes(setUp))) {
      test(`${title}: a guest's second click on another member writes at once`, async t => {
        const group = await setUp.start(t)
        const site = new AccountSite(group, mount, options)
        const jar = await visitor(site)
        const login =
          (ms: number): Handler =>
          async session => {
            await group.sleep(ms)
            const loggedIn = session().login('ann', LIST)
            session().greeting = true
            await loggedIn
          }
        await group.settled(Promise.all([site.send(new Map(jar), login(20), 0), site.send(jar, login(60), 1)]))
        t.deepEqual(await site.visit(jar, show), ['ann', 'cart,greeting'])
      })
    }

    if (mount === 'middleware' && setUp !== TOMCAT) {
      test(`${title}: a double click survives a later changeId, and headers that do not wait for the login`, async t => {
        const group = await setUp.start(t)
        const site = new AccountSite(group, mount, options)
        const logins: Handler[] = [
          session =>
            session()
              .login('ann', LIST)
              .then(() => group.sleep(20))
              .then(() => session().changeId()),
          (session, { res }) => Promise.all([session().login('ann', LIST), res?.writeHead(200)]),
        ]
        // With a cache, a login first reloads a session that has ended, so it cannot be in headers that are sent at once.
        for (const login of setUp.kind === 'delta' ? logins : logins.slice(0, 1)) {
          for (const gapMs of [0, 1, 10]) {
            const jar = await visitor(site)
            const send = (own: Jar, ms: number) => site.send(own, (...all) => group.sleep(ms).then(() => login(...all)))
            const other = new Map(jar)
            await group.settled(Promise.all([send(other, 20), send(jar, 20 + gapMs)]))
            t.deepEqual(await site.usersOf(jar, other), ['ann'], `${gapMs} ms: ${login}`)
          }
        }
      })
    }

    test(`${title}: a parallel request or a socket of the earlier session cannot reach the login`, async t => {
      const group = await setUp.start(t)
      const site = new AccountSite(group, mount, options)
      for (const ms of [18, 20, 21, 22, 25, 100]) {
        const jar = await visitor(site, 'eve')
        const [ofSocket, signal] = await site.visit(jar, session => [session(), session().signal] as const)
        const write = site.send(new Map(jar), session => group.sleep(ms).then(() => (session().isAdmin = true)))
        await site.visit(jar, session => group.sleep(20).then(() => session().login('ann', LIST)))
        await group.settled(Promise.allSettled([write, Object.assign(ofSocket, { isLate: true }).save()]))
        await group.elapse(2_000)
        t.deepEqual([await site.visit(jar, show), signal.aborted, ofSocket.principal], [['ann', 'cart'], true, 'eve'])
      }
    })

    test(`${title}: a socket cannot undo the logout of a session that has just timed out`, async t => {
      const sessions = { maxInactiveInterval: 8 }
      const group = await setUp.start(t, { sessions, replication: { expirySlackMs: 20_000 } })
      const site = new AccountSite(group, mount, options)
      const ends: Handler[] = [
        session => session().logout(),
        (_, { session }) => promisify(session.destroy).call(session),
        (_, req) => promisify<void>(req.logout).call(req),
        session => session().login('bob', LIST),
      ]
      const open = []
      for (const end of ends) {
        for (const at of [0, 1]) {
          const jar = await visitor(site, 'ann')
          open.push({
            end,
            at,
            jar,
            socket: await group.settled(site.send(jar, session => [session(), session().signal] as const, 0)),
          })
        }
      }
      await group.elapse(10_000)
      for (const { end, at, jar, socket } of open) {
        await group.settled(site.send(new Map(jar), end, at))
        socket[0].touch()
      }
      await group.elapse(2_000)
      for (const { end, jar } of open) t.deepEqual(await site.usersOf(jar), [undefined], String(end))
    })

    test(`${title}: Passport's logout with a replaced id ends the session, although it saves an empty one first`, async t => {
      const group = await setUp.start(t)
      const site = new AccountSite(group, mount, { ...options, signOn: false })
      const jar = await visitor(site, 'ann')
      const ofThief = new Map(jar)
      await site.visit(ofThief, session => session().changeId())
      await group.elapse(11_000)
      await site.visit(jar, (_, req) => promisify<void>(req.logout).call(req))
      await group.elapse(50)
      t.deepEqual(await site.usersOf(ofThief), [undefined])
    })

    // In these, an isolated member stores the login itself, or queues it. `test/redis` has a Redis that refuses it.
    if (['tomcat', 'backup', 'redis'].includes(setUp.kind)) continue
    test(`${title}: a login that is not stored leaves the earlier session as it was`, async t => {
      const group = await setUp.start(t, setUp.kind === 'delta' ? { sessions: { quorum: 2 } } : {})
      const site = new AccountSite(group, mount, options)
      for (const former of [undefined, 'ann', 'eve']) {
        const jar = await visitor(site, former)
        let seen: unknown
        const login: Handler = async (session, req) => {
          group.isolate(group.web[0])
          await t.throwsAsync(session().login('ann', LIST), { code: 'SESSION_UNAVAILABLE' })
          seen = show(session, req)
          group.heal()
        }
        await t.throwsAsync(group.settled(site.send(jar, login, 0)), { message: 'Status 503' })
        await group.elapse(15_000)
        const before = [former, 'cart,unlisted']
        t.deepEqual([seen, await site.visit(jar, show)], [before, before])
      }
    })
  }
})

for (const mount of ['middleware', 'drop-in'] as const) {
  for (const form of [{ keep: true }, LIST]) {
    const title = `${mount}, login with ${JSON.stringify(form)}`

    test(`${title}: the object on which it was called is the new session`, async t => {
      const group = await SET_UPS[0]!.start(t)
      const site = new AccountSite(group, mount)
      const steps: [(held: RequestSession) => unknown, string | undefined, number][] = [
        [held => (held.cookie.maxAge = DAY_MS), 'ann', 86_400],
        [held => (held.maxInactiveInterval = 77), 'ann', 77],
        [held => (held.principal = 'bob'), 'bob', 1_800],
        [held => group.web[0].users.endAll('ann', { except: held }), 'ann', 1_800],
        [held => held.changeId(), 'ann', 1_800],
        [held => held.reload(), 'ann', 1_800],
        [held => held.login('bob', form).then(() => (held.cookie.maxAge = DAY_MS)), 'bob', 86_400],
        ...['destroy', 'invalidate', 'logout', 'regenerate'].map((name): (typeof steps)[number] => [
          held => held[name](),
          undefined,
          1_800,
        ]),
      ]
      const factsOf = (one: RequestSession): unknown[] =>
        ['id', 'isNew', 'isValid', 'isInvalidated', 'isRenamed', 'createdAt', 'writeToken', 'signal'].map(
          name => one[name],
        )
      for (const [step, ...expected] of steps) {
        for (const logsOutFirst of [false, true]) {
          const jar = await visitor(site, 'eve')
          await site.visit(jar, async session => {
            const held = session()
            if (logsOutFirst) await held.logout()
            await held.login('ann', form)
            t.deepEqual([factsOf(held), held.signal.aborted], [factsOf(session()), false])
            await step(held)
          })
          t.deepEqual(
            await site.visit(jar, session => [session().principal, session().maxInactiveInterval]),
            expected,
            String(step),
          )
        }
      }
    })

    test(`${title}: a lower maxLifetime applies when the lifetime starts again, and running deadlines stay`, async t => {
      const group = await SET_UPS[0]!.start(t)
      for (const more of mount === 'drop-in' ? [{}, { prefix: 'shop:' }] : [{}]) {
        const siteWith = (maxLifetime: number) => new AccountSite(group, mount, { ...more, maxLifetime })
        for (const [before, after, restarted] of [
          [900, 60, 60],
          [60, 900, 60],
          [0, 60, 60],
          [60, 0, 60],
        ] as const) {
          const secondsAfter = async (user: string | undefined, handler: Handler): Promise<number> => {
            const jar = await visitor(siteWith(before), user)
            await siteWith(after).visit(jar, handler)
            return await siteWith(after).visit(jar, session => Math.round((session().endsInMs ?? 0) / 1_000))
          }
          t.is(await secondsAfter(undefined, session => session().login('ann', form)), restarted)
          t.is(await secondsAfter(undefined, session => void session().regenerate(LIST)), restarted)
          if (before === 0) continue
          t.is(await secondsAfter('eve', session => session().login('ann', form)), form === LIST ? restarted : before)
          t.is(await secondsAfter('eve', session => session().changeId()), before)
        }
      }
    })
  }
}

test('drop-in: an earlier req.session keeps its values after a login, and its changes reach the new session', async t => {
  const site = new AccountSite(await SET_UPS[0]!.start(t), 'drop-in')
  const jar = await visitor(site)
  await site.visit(jar, async (session, req) => {
    const held: typeof req.session & { cart?: unknown; unlisted?: boolean } = req.session
    await session().login('ann', LIST)
    t.true(held.unlisted)
    Object.assign(held, { needsCode: true }).cookie.maxAge = DAY_MS
    Object.assign(req.session, { unlisted: held.unlisted })
    delete held.unlisted
    held.cart = ['milk']
    delete held.cart
    await promisify(held.save).call(held)
  })
  t.deepEqual(await site.visit(jar, show), ['ann', 'needsCode,unlisted'])
  t.is(await site.visit(jar, session => session().maxInactiveInterval), 86_400)
  await site.visit(jar, (session, { session: held }) =>
    session()
      .login('bob', LIST)
      .then(() => promisify(held.destroy).call(held)),
  )
  t.deepEqual(await site.usersOf(jar), [undefined])
  await site.visit(jar, async (_, { session: held }) => {
    await promisify(held.regenerate).call(held)
    Object.assign(held, { isLost: true })
  })
  t.deepEqual(await site.visit(jar, show), [undefined, ''], 'regenerate behaves as in express-session')
})

for (const adapter of adapters) {
  for (const maxSessions of [0, 1])
    test(`${adapter.name}, maxSessions ${maxSessions}: three clicks keep the list, although the session is loaded late`, async t => {
      const group = await SET_UPS[0]!.start(t, { users: { maxSessions, whenFull: 'refuse' } })
      const checks: (() => void)[] = []
      const serve = (cluster: Group['web'][0]): Promise<number> =>
        adapter.serve(t, { cluster, secret }, async visit => {
          if (visit.url === '/login') await new Promise<void>(done => checks.push(done) === 3 && checks.shift()?.())
          const { session } = visit
          if (visit.url === '/cart') session.cart = 'tea'
          if (visit.url === '/login') await session.login('ann', LIST).then(() => (session.cookie.maxAge = DAY_MS))
          return [session.principal, session.cart, session.maxInactiveInterval].join()
        })
      const ports = [await serve(group.web[0]), await serve(group.web[1])] as const
      const first = new Browser(ports[0])
      await group.settled(first.get('/cart'))
      const browsers = [first, ...ports.map(port => new Browser(port, first.cookies))]
      await group.settled(Promise.all(browsers.map(browser => browser.get('/login').then(() => checks.shift()?.()))))
      const pages = await group.settled(Promise.all(browsers.map(browser => browser.get('/'))))
      t.is(pages.filter(({ text }) => text === 'ann,tea,86400').length, 3)
      t.is(await countOf(group, 'ann'), 3)
    })
}

for (const mount of allMounts.filter(({ hasStore }) => hasStore)) {
  test(`${mount.name}: a touch revives no session that has just timed out, and a logout ends it at once`, async t => {
    const group = await SET_UPS[0]!.start(t, { replication: { expirySlackMs: 20_000 } })
    const [cluster] = group.web
    const port = await mount.serve(t, { cluster })
    for (const path of ['/end', '/']) {
      const browser = new Browser(port)
      await group.settled(browser.get('/?cart=1'))
      const view = [...cluster.sessions].find(one => one.has('cart'))!
      await group.settled(cluster.sessions.commit(Object.assign(view, { maxInactiveInterval: 8 })))
      await group.elapse(10_000)
      await group.settled(browser.get(path))
      view.touch()
      t.deepEqual([cluster.sessions.find(view.id), view.signal.aborted], [undefined, path === '/end'], path)
    }
  })
}
