// The browser may keep either response of a double click. So the two sessions count as one login, and end together.
import { promisify } from 'node:util'
import test, { type ExecutionContext } from 'ava'
import type { UsersOptions } from '../../../lib/index.js'
import { AccountSite, type Handler, type Mount } from '../../conformance/account-site.js'
import { acrossSetUps } from '../../conformance/across-set-ups.js'
import { EMBEDDED, EXTERNAL, type SimulatedGroup, TOMCAT } from '../../conformance/set-ups.js'
import { sampleOf } from '../../helpers/seed.js'

type Jar = Map<string, string>
type Login = (user: string) => Handler

const SET_UPS = [...EMBEDDED.filter(({ isDurable }) => !isDurable), ...EXTERNAL, TOMCAT]
const CHECK_MS = 80
/** The second request arrives at once, during the first one's password check, or after its login. */
const GAPS_MS = [0, 40, 200]
/** By then, every member has checked the limit. */
const ENFORCED_MS = 2_500

const withList: Login = user => session => session().login(user, { keep: [] })
const withAll: Login = user => session => session().login(user)
const byPassport: Login = user => (_, req) => promisify<string, void>(req.login).call(req, user)
const FORMS: readonly (readonly [name: string, Login, Mount, options: object])[] = [
  ['a list', withList, 'drop-in', {}],
  ['all attributes', withAll, 'middleware', {}],
  ['Passport', byPassport, 'drop-in', {}],
  ['a list and single sign-on', withList, 'middleware', { signOn: true }],
  ['all attributes and single sign-on', withAll, 'middleware', { signOn: true }],
]

class Shop {
  readonly group: SimulatedGroup
  readonly site: AccountSite
  /** The reasons of the events `ended` that an audit log would write, by user. */
  readonly audit: Map<string, string[]> = new Map()
  readonly #login: Login

  constructor(group: SimulatedGroup, [, login, mount, options]: (typeof FORMS)[number], more: object) {
    this.group = group
    this.site = new AccountSite(group, mount, { ...options, ...more })
    this.#login = login
    for (const { users } of group.web) {
      users.on('ended', ({ principal, why, cause }) => {
        if (cause === 'local') this.audit.set(principal, [...(this.audit.get(principal) ?? []), why])
      })
    }
  }

  async guest(): Promise<Jar> {
    const jar: Jar = new Map()
    await this.site.visit(jar, session => (session().token = 'form'))
    return jar
  }

  /** Resolves with whether the login was admitted. */
  logIn(jar: Jar, user: string, at?: number): Promise<boolean> {
    const login: Handler = async (session, req) => {
      void session().token
      await this.group.sleep(CHECK_MS)
      await this.#login(user)(session, req)
    }
    return this.site.send(jar, login, at).then(
      () => true,
      () => false,
    )
  }

  async device(user: string): Promise<Jar | undefined> {
    const jar = await this.guest()
    return (await this.group.settled(this.logIn(jar, user))) ? jar : undefined
  }

  /** Returns the cookies after each of the two responses. */
  async doubleClick(t: ExecutionContext, user: string, gapMs: number, at = 1, before?: Jar): Promise<[Jar, Jar]> {
    const jar = before ?? (await this.guest())
    const jars: [Jar, Jar] = [new Map(jar), new Map(jar)]
    const second = this.group.sleep(gapMs).then(() => this.logIn(jars[1], user, at))
    t.deepEqual(await this.group.settled(Promise.all([this.logIn(jars[0], user, 0), second])), [true, true], user)
    await this.group.elapse(50)
    return jars
  }

  async idsOf(user: string): Promise<string[]> {
    return (await this.group.settled(this.group.web[0].users.listSessions(user))).sessions.map(({ id }) => id)
  }
}

acrossSetUps(test, SET_UPS, (test, setUp) => {
  for (const form of sampleOf(FORMS, SET_UPS.indexOf(setUp))) {
    const [name, login] = form
    // Beside Tomcat, two members cannot give one session the same new id.
    if (setUp === TOMCAT && login === withAll) continue
    const title = `${setUp.name}, ${name}`
    const open = async (t: ExecutionContext, users: UsersOptions): Promise<Shop> =>
      new Shop(await setUp.start(t, { users }), form, setUp === TOMCAT ? { routing: 'tomcat' } : {})
    if (setUp === TOMCAT && form[2] === 'drop-in') continue

    for (const whenFull of ['refuse', 'endOldest'] as const) {
      test(`${title}, ${whenFull}: both responses of a double click work, and leave room for a second device`, async t => {
        const shop = await open(t, { maxSessions: 2, whenFull })
        for (const gapMs of GAPS_MS) {
          for (const at of [0, 1]) {
            const user = `${gapMs} ms, server ${at}`
            const before = at === 0 ? await shop.device(user) : undefined
            const jars = await shop.doubleClick(t, user, gapMs, at)
            const phone = before ?? (await shop.device(user))
            await shop.group.elapse(ENFORCED_MS)
            t.deepEqual(
              [await shop.site.usersOf(...jars, phone ?? new Map()), shop.audit.get(user)],
              [[user], undefined],
            )
          }
        }
      })
    }

    test(`${title}: a logout ends both sessions, with one logout in the audit log`, async t => {
      const shop = await open(t, { maxSessions: 1, whenFull: 'refuse' })
      const logOut: Handler =
        login === byPassport ? (_, req) => promisify<void>(req.logout).call(req) : s => s().logout()
      // Two servers that log one record in at the same moment begin two sign-ons, and the record names only one.
      const isOneRecord = login === withAll && 'signOn' in form[3]
      for (const gapMs of isOneRecord ? [10, 40, 200] : GAPS_MS) {
        for (const kept of [0, 1]) {
          const user = `${gapMs} ms, response ${kept}`
          const jars = await shop.doubleClick(t, user, gapMs)
          await shop.site.visit(new Map(jars[kept]), logOut)
          t.truthy(await shop.device(user), user)
          await shop.group.elapse(ENFORCED_MS)
          t.deepEqual([await shop.site.usersOf(...jars), (await shop.idsOf(user)).length], [[undefined], 1], user)
          t.is(shop.audit.get(user)?.filter(why => why === 'logout').length, 1, user)
        }
      }
    })

    test(`${title}: a further login, as after a second factor, ends the other session`, async t => {
      const shop = await open(t, { maxSessions: 1, whenFull: 'refuse' })
      for (const gapMs of GAPS_MS) {
        for (const afterMs of [1_000, 20_000]) {
          const user = `${gapMs} ms, after ${afterMs} ms`
          const [, kept] = await shop.doubleClick(t, user, gapMs)
          await shop.group.elapse(afterMs)
          t.true(await shop.group.settled(shop.logIn(kept, user)), user)
          await shop.group.elapse(ENFORCED_MS)
          t.deepEqual([await shop.site.usersOf(kept), (await shop.idsOf(user)).length], [[user], 1], user)
        }
      }
    })

    test(`${title}: a double click on a further login leaves the user logged in`, async t => {
      const shop = await open(t, { maxSessions: 1, whenFull: 'refuse' })
      for (const gapMs of GAPS_MS) {
        const user = `${gapMs} ms`
        const [kept] = await shop.doubleClick(t, user, 200)
        const jars = await shop.doubleClick(t, user, gapMs, 1, kept)
        await shop.group.elapse(ENFORCED_MS)
        t.deepEqual(await shop.site.usersOf(...jars), [user])
      }
    })

    test(`${title}: a further device ends the whole login`, async t => {
      const shop = await open(t, { maxSessions: 1 })
      const jars = await shop.doubleClick(t, 'ann', 200)
      const phone = await shop.device('ann')
      await shop.group.elapse(ENFORCED_MS)
      t.deepEqual([await shop.site.usersOf(...jars), await shop.site.usersOf(phone!)], [[undefined], ['ann']])
    })

    test(`${title}: a saved cookie counts separately after ten seconds`, async t => {
      const shop = await open(t, { maxSessions: 1, whenFull: 'refuse' })
      const saved = await shop.guest()
      await shop.doubleClick(t, 'ann', 200, 1, saved)
      const admitted: boolean[] = []
      for (const afterMs of [9_000, 1_500, 5_000]) {
        await shop.group.elapse(afterMs)
        admitted.push(await shop.group.settled(shop.logIn(new Map(saved), 'ann')))
      }
      t.deepEqual(admitted, [true, false, false])
    })

    if ('signOn' in form[3]) {
      const blogOf = ({ group }: Shop): AccountSite =>
        new AccountSite(group, 'middleware', {
          signOn: true,
          name: 'blog.sid',
          ...(setUp === TOMCAT && { routing: 'tomcat' }),
        })

      test(`${title}: a logout or a further login in another application ends the spare sign-on`, async t => {
        const shop = await open(t, { maxSessions: 1, whenFull: 'refuse' })
        const blog = blogOf(shop)
        for (const [user, request, left] of [
          ['ann', session => session().logout(), undefined],
          ['bob', login('bob'), 'bob'],
        ] as [string, Handler, string | undefined][]) {
          const [kept, spare] = await shop.doubleClick(t, user, 200)
          t.deepEqual(await blog.visit(kept, session => session().principal), user)
          await blog.visit(kept, request)
          await shop.group.elapse(ENFORCED_MS)
          t.deepEqual([await shop.site.usersOf(kept), await shop.site.usersOf(spare)], [[left], [undefined]])
        }
      })

      test(`${title}: the sign-on that regenerate has ended does not count against the next login`, async t => {
        const shop = await open(t, { maxSessions: 1, whenFull: 'refuse' })
        const blog = blogOf(shop)
        for (const user of ['ann', 'bob', 'carl']) {
          const jar = (await shop.device(user))!
          await blog.visit(jar, session => (session().theme = 'dark'))
          await shop.site.visit(jar, async (session, req) => {
            await session().regenerate()
            await login(user)(session, req)
          })
          await shop.group.elapse(ENFORCED_MS)
          t.deepEqual(await shop.site.usersOf(jar), [user])
        }
      })
    } else {
      test(`${title}: users.end and endAll with except concern single sessions, and so does a logout without a limit`, async t => {
        const shop = await open(t, { maxSessions: 1 })
        const { users } = shop.group.web[0]
        await shop.doubleClick(t, 'ann', 200)
        const [first, ...others] = await shop.idsOf('ann')
        await shop.group.settled(users.end(first!))
        const [kept, spare] = await shop.doubleClick(t, 'bob', 200)
        await shop.group.settled(shop.site.send(kept, session => users.endAll('bob', { except: session() }), 0))
        await shop.group.elapse(ENFORCED_MS)
        t.deepEqual([await shop.idsOf('ann'), others.length], [others, 1])
        t.deepEqual([await shop.site.usersOf(kept), await shop.site.usersOf(spare)], [['bob'], [undefined]])

        const unlimited = await open(t, {})
        const [one, other] = await unlimited.doubleClick(t, 'ann', 200)
        await unlimited.site.visit(one, session => session().logout())
        t.deepEqual(await unlimited.site.usersOf(other), ['ann'])
      })
    }
  }
})
