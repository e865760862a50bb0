import test from 'ava'
import sinon from 'sinon'
import { AdminService } from '../../../lib/admin/index.js'
import { AccountSite, type Handler } from '../../conformance/account-site.js'
import { acrossSetUps } from '../../conformance/across-set-ups.js'
import { EMBEDDED, EXTERNAL } from '../../conformance/set-ups.js'

const DAY_MS = 86_400_000
const SET_UPS = [...EMBEDDED.filter(({ isDurable }) => !isDurable), ...EXTERNAL]
const newJar = (): Map<string, string> => new Map()
const logIn =
  (user: string, options: object = {}): Handler =>
  session =>
    session().login(user, options)
const logInAdmin: Handler = async (session, req) => {
  await session().login('ann', { keep: [] })
  Object.assign(req.session, { isAdmin: true, cart: 'tea' }).cookie.maxAge = DAY_MS
}
const show: Handler = session => [session().principal, session().names().sort().join(), session().maxInactiveInterval]
const secondsLeft: Handler = session => Math.round(Number(session().endsInMs) / 1_000)

acrossSetUps(test, SET_UPS, (test, setUp) => {
  for (const [mount, options] of [
    ['drop-in', {}],
    ['drop-in', { prefix: 'shop:' }],
    ['middleware', {}],
  ] as const) {
    const canSignOn = !('prefix' in options)
    const title = `${setUp.name}, ${mount} ${JSON.stringify(options)}`

    test(`${title}: the next user gets what keep names, and the former user's signal aborts`, async t => {
      const group = await setUp.start(t)
      const site = new AccountSite(group, mount, options)
      for (const [keep, expected] of [
        [['cart'], ['cart', 1_800]],
        [false, ['', 1_800]],
        [true, ['cart,isAdmin', 86_400]],
        ['cart', ['cart', 1_800]],
        [undefined, ['', 1_800]],
      ] as const) {
        const jar = newJar()
        await site.visit(jar, logInAdmin)
        const [signal, ofAnn] = [await site.visit(jar, session => session().signal), new Map(jar)]
        await site.visit(jar, logIn('bob', { keep }))
        await group.elapse(3_000)
        t.true(signal.aborted, String(keep))
        t.deepEqual(await site.visit(jar, show), ['bob', ...expected])
        t.deepEqual(await site.usersOf(ofAnn), [undefined])
      }
    })

    test(`${title}: a replaced session does not count, and a refused login changes nothing`, async t => {
      const group = await setUp.start(t, { users: { maxSessions: 2 } })
      for (const signOn of canSignOn ? [false, true] : [false]) {
        const site = new AccountSite(group, mount, { ...options, signOn })
        const [first, second, ofAnn] = [newJar(), newJar(), newJar()]
        for (const jar of [first, second]) await site.visit(jar, logIn('bob'))
        const sso = second.get('tribeline.sso')
        for (const whenFull of ['refuse', 'endOldest']) await site.visit(second, logIn('bob', { keep: [], whenFull }))
        await site.visit(ofAnn, logInAdmin)
        const [signal, before] = [await site.visit(ofAnn, session => session().signal), new Map(ofAnn)]
        for (const keep of [[], true])
          await t.throwsAsync(site.visit(ofAnn, logIn('bob', { keep, whenFull: 'refuse' })), { code: 'LOGIN_REFUSED' })
        await group.elapse(2_000)
        t.deepEqual([await site.visit(before, show), signal.aborted], [['ann', 'cart,isAdmin', 86_400], false])
        t.deepEqual([await site.usersOf(first, second), second.get('tribeline.sso')], [['bob'], sso])
        const endAll = async (): Promise<number> => (await group.settled(group.web[0].users.endAll('bob'))).sessions
        t.deepEqual([await endAll(), await endAll()], [2, 0])
      }
    })

    test(`${title}: maxLifetime starts again at a first login and with keep, and at no other time`, async t => {
      const group = await setUp.start(t)
      const principalOf = (data: { user?: string }) => data.user
      const [site, longer] = [20, 500].map(
        maxLifetime => new AccountSite(group, mount, { ...options, maxLifetime, principalOf, signOn: canSignOn }),
      ) as [AccountSite, AccountSite]
      const [jar, derived] = [newJar(), newJar()]
      const after = async (ms: number, handler: Handler, own = jar): Promise<unknown> => {
        await group.elapse(ms)
        await longer.visit(own, handler)
        return await longer.visit(own, secondsLeft)
      }
      for (const one of [derived, jar]) await site.visit(one, session => void session().set('cart', 'tea'))
      t.is(await after(15_000, session => void session().set('user', 'eve'), derived), 5)
      await site.visit(jar, (_, req) => (req.session.cookie.maxAge = 10_000))
      t.is(await after(0, logIn('ann')), 20)
      t.is(await after(8_000, logIn('ann')), 12, 'the short rest has not shortened the idle timeout for good')
      t.is(await after(2_000, logIn('ann', { keep: [] })), 20)
      t.is(
        await after(
          12_000,
          session => session().principal,
          new Map([...jar].filter(([name]) => name === 'tribeline.sso' || !canSignOn)),
        ),
        8,
      )
      t.is(await after(0, logIn('bob', { keep: true })), 8)
      const [signal, leftMs] = await site.visit(jar, session => [session().signal, session().endsInMs!] as const)
      await group.elapse(leftMs - 100)
      t.false(signal.aborted)
      await group.elapse(200)
      t.is(signal.reason?.why, 'expired')
    })
  }

  test(`${setUp.name}: logout --all ends sessions that keep changing their ids, while visitors keep arriving`, async t => {
    const group = await setUp.start(t)
    const [a] = group.web
    const site = new AccountSite(group, 'drop-in', { principalOf: (data: { user?: string }) => data.user })
    const jars = Array.from({ length: 12 }, newJar)
    for (const jar of jars) await site.visit(jar, session => void session().set('user', 'ann'))
    for (let n = 0; n < 100; n++) a.sessions.create()
    await group.elapse(100)
    let isRunning = true
    const repeat = async (jar: () => Map<string, string>, handler: Handler): Promise<void> => {
      while (isRunning)
        await site
          .send(jar(), handler)
          .catch(() => {})
          .then(() => group.sleep(1))
    }
    const slowCopy: Handler = async session => {
      session().regenerate(['user'])
      await group.sleep(30)
    }
    const traffic = [
      repeat(newJar, session => void session().set('cart', 'tea')),
      ...jars.map((jar, n) => repeat(() => jar, n % 2 ? session => session().changeId() : slowCopy)),
    ]
    const [result] = await group.settled(AdminService.of(a).ask('endAllSessions', {}, [a.channel.local]))
    isRunning = false
    await group.settled(Promise.all(traffic))
    t.deepEqual([result?.answer?.problems, await site.usersOf(...jars)], [[], [undefined]])
  })
})

for (const [mount, options, lasting, usual] of [
  ['middleware', {}, 86_400, 1_800],
  ['middleware', { cookie: { maxAge: 60_000 } }, 86_400, 1_800],
  ['drop-in', {}, 86_400, 1_800],
  ['drop-in', { ttl: 600 }, 86_400, 600],
  ['drop-in', { ttl: 600, maxInactiveInterval: 900 }, 900, 600],
] as const) {
  test(`the idle timeout follows the cookie: ${mount} ${JSON.stringify(options)}`, async t => {
    const site = new AccountSite(await EMBEDDED[0]!.start(t), mount, options)
    const jar = newJar()
    const timeoutAfter = async (maxAge: number | null): Promise<number> => {
      await site.visit(jar, (_, req) => void Object.assign(req.session.cookie, { maxAge }))
      return await site.visit(jar, session => session().maxInactiveInterval)
    }
    await site.visit(jar, logIn('ann'))
    for (const [maxAge, seconds] of [
      [null, usual],
      [DAY_MS, lasting],
      [null, usual],
      [5_000, 5],
      [null, usual],
      [DAY_MS, lasting],
    ] as const)
      t.is(await timeoutAfter(maxAge), seconds)
    await site.visit(jar, session => (session().maxInactiveInterval = 77))
    t.is(await timeoutAfter(null), 'ttl' in options ? usual : 77)
  })
}

test.serial('endAll warns once of a mistake, and not in a correct application', async t => {
  const warn = sinon.stub(process, 'emitWarning')
  t.teardown(() => warn.restore())
  const countOf = (code: string): number =>
    warn.getCalls().filter(call => call.calledWithMatch(sinon.match.any, { code })).length
  for (const kind of ['without sessions', 'principalOf', 'logged out', 'unnamed']) {
    const group = await EXTERNAL[0]!.start(t)
    const site = new AccountSite(group, 'drop-in', kind === 'principalOf' ? { principalOf: () => undefined } : {})
    if (kind !== 'without sessions') await site.visit(newJar(), session => void session().set('userId', 'ann'))
    if (kind === 'logged out') await site.visit(newJar(), session => session().login('ann').then(session().logout))
    for (const _ of [1, 2]) await group.settled(group.web[0].users.endAll('ann')).then(() => group.elapse(100))
    t.is(countOf('TRIBELINE_NO_PRINCIPALS'), Number(kind === 'unnamed'), kind)
  }
})
