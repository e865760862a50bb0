import { setImmediate as turn } from 'node:timers/promises'
import test, { type ExecutionContext } from 'ava'
import type { Clock } from '../../../lib/base/runtime/runtime.js'
import type { Interceptor } from '../../../lib/channel/interceptor.js'
import type { ClusterOptions } from '../../../lib/cluster/cluster-options.js'
import { hasNewUser, mayChangeCookie } from '../../../lib/sessions/session/ids/cookie-rule.js'
import { acrossSetUps } from '../../conformance/across-set-ups.js'
import { Browser, gate, SID } from '../../conformance/adapter-suite.js'
import { call } from '../../conformance/drop-in.js'
import { type Midway, type Mount, mounts, regenerate } from '../../conformance/mounts.js'
import type { Bag } from '../../conformance/session-libraries.js'
import { EMBEDDED, type EmbeddedSetUp, EXTERNAL } from '../../conformance/set-ups.js'
import { httpGet } from '../../helpers/http-client.js'
import { MemoryDatabase } from '../../simulation/external/memory-database.js'

/** A store names a client by its whole cookie, and our middleware by the id in it. */
function idsOf({ cookies }: Browser): string[] {
  return [...cookies].flatMap(([name, value]) => [`${name}=${value}`, ...decodeURIComponent(value).split(/[:.]/)])
}

/** Three servers. A path lists the steps of its request. `anew` is how Passport logs out. */
async function openShop(
  t: ExecutionContext,
  setUp: Pick<EmbeddedSetUp, 'start'>,
  mount: Mount,
  options?: ClusterOptions,
) {
  const group = await setUp.start(t, options)
  let wait = async (): Promise<void> => {}
  let shown = ''
  const steps: Record<string, () => unknown> = {}
  const midway: Midway = async (url, _session, current) => {
    for (const step of url.split('/')) {
      if (step === 'wait') await wait()
      await steps[step]?.()
      if (['anew', 'login', 'bob'].includes(step)) {
        await regenerate(current(), mount.name).catch(() => {})
        // koa-session keeps the attributes.
        delete current().passport
      }
      if (step === 'login' || step === 'bob') current().passport = { user: step === 'bob' ? step : 'ann' }
      if (step === 'rename') await (current().regenerate as (options: object) => unknown)({ keep: true })
      if (step === 'confirm') await (current().login as (user: string) => unknown)('ann')
      if (step === 'tell') current().note = ' (told)'
      if (step === 'end' && !mount.hasStore) await call(current(), 'destroy')
      if (step === 'who') shown = `${(current().passport as Bag | undefined)?.user ?? 'nobody'}${current().note ?? ''}`
    }
  }
  const ports = await Promise.all(group.web.map(cluster => mount.serve(t, { cluster }, midway)))
  const visit = async (browser: Browser, path: string, at = 1) => {
    const answer = await group.settled(browser.at(ports[at] as number, path))
    await group.elapse(100)
    return answer
  }
  return {
    group,
    ports,
    /** Further steps that a path can name. */
    steps,
    visit,
    async begin(path: string): Promise<Browser> {
      const browser = new Browser(ports[0] as number)
      await visit(browser, path, 0)
      return browser
    },
    /** Runs `meanwhile` while the request waits at the first server. */
    async during(browser: Browser, path: string, meanwhile: () => Promise<unknown>): Promise<void> {
      const [arrived, done] = [gate(), gate()]
      wait = () => {
        arrived.open()
        return done.opened
      }
      const slow = browser.get(path)
      await group.settled(arrived.opened)
      await group.elapse(100)
      await meanwhile()
      done.open()
      // express-session makes its headers before it knows whether a login is refused. Then the response breaks.
      await group.settled(options?.users === undefined ? slow : slow.catch(() => {}))
      await group.elapse(100)
    },
    userOf: ({ cookies }: Browser): Promise<string> => visit(new Browser(0, cookies), '/who', 2).then(() => shown),
  }
}

acrossSetUps(test, [...EMBEDDED.filter(({ isDurable }) => !isDurable), ...EXTERNAL], (test, setUp) => {
  for (const mount of mounts.filter(({ hasStore }) => hasStore || setUp.kind === 'delta')) {
    const title = `${setUp.name}, ${mount.name}`
    // This library refuses to regenerate a session that has ended, and the application gets the error.
    const refusesEnded = mount.name === '@fastify/session 11.2'

    test(`${title}: a slow login that maxSessions refuses leaves the cookie of the one that it allows`, async t => {
      const shop = await openShop(t, setUp, mount, { users: { maxSessions: 1, whenFull: 'refuse' } })
      const browser = await shop.begin('/tell')
      await shop.during(browser, '/wait/login', () => shop.visit(browser, '/login'))
      t.regex(await shop.userOf(browser), /^ann/)
    })

    test(`${title}: a slow request without a user leaves the cookie of a later login`, async t => {
      const shop = await openShop(t, setUp, mount)
      for (const [first = '', slow = '', ...meanwhile] of [
        ['/tell', '/wait/anew/tell', '/login'],
        ['/tell', '/anew/tell/wait', '/login'],
        ['/tell', '/wait/anew/tell', '/anew/tell', '/login', '/login'],
        ['/login', '/wait/anew', '/anew', '/login'],
        ['/login', '/anew/wait', '/login'],
        ['/login', '/wait/end', '/end', '/who', '/login'],
        ['/login', '/wait/anew/tell', '/end', '/who', '/login'],
      ]) {
        const browser = await shop.begin(first)
        await shop.during(browser, slow, async () => {
          for (const path of meanwhile) await shop.visit(browser, path)
        })
        t.regex(await shop.userOf(browser), /^ann/, [first, slow, ...meanwhile].join(' '))
      }
    })

    test(`${title}: a new session that its client does not get is reported`, async t => {
      const shop = await openShop(t, setUp, mount)
      const discarded: string[] = []
      shop.group.web[0].sessions.on('discarded', ({ names }) => discarded.push(...names))
      const browser = await shop.begin('/tell')
      await shop.during(browser, '/anew/tell/wait', () => shop.visit(browser, '/login'))
      t.true(discarded.includes('note'))
    })

    test(`${title}: a request that arrives with the old cookie leaves the new one, but not for ever`, async t => {
      const shop = await openShop(t, setUp, mount)
      for (const first of ['/tell', '/login']) {
        const browser = await shop.begin(first)
        const { cookies } = new Browser(0, browser.cookies)
        await shop.visit(browser, '/login', 0)
        for (const path of ['/who', '/tell', '/refused']) {
          browser.keep((await shop.visit(new Browser(0, cookies), path)).set)
          t.regex(await shop.userOf(browser), /^ann/, first + path)
        }
        // This client has never got the response to its login.
        const unlucky = new Browser(0, cookies)
        await shop.group.elapse(10_000)
        await shop.visit(unlucky, '/tell')
        t.is(await shop.userOf(unlucky), 'nobody (told)')
      }
    })

    test(`${title}: a login on another device does not cost a slow request its message`, async t => {
      const shop = await openShop(t, setUp, mount)
      const browser = await shop.begin('/login')
      await shop.during(browser, '/anew/tell/wait', () => shop.begin('/login'))
      t.is(await shop.userOf(browser), 'nobody (told)')
    })

    test(`${title}: a slow logout leaves the cookie of the next user`, async t => {
      const shop = await openShop(t, setUp, mount)
      const browser = await shop.begin('/login')
      await shop.during(browser, '/wait/anew', () => shop.visit(browser, '/bob'))
      t.is(await shop.userOf(browser), 'bob')
      if (!refusesEnded) t.is(shop.group.web[0].sessions.stats().withheldCookies, 1)
    })

    test(`${title}: all servers know of a login when its response leaves, so that a kill cannot hide it`, async t => {
      const shop = await openShop(t, setUp, mount)
      const { group, ports } = shop
      const browser = await shop.begin('/login')
      const [heard, ids] = [group.web[0].sessions.history!.table, idsOf(browser)]
      const sinceMs = heard.now()
      group.delay(group.web[1], group.web[0], 150)
      await group.settled(browser.at(ports[1] as number, '/bob'))
      t.true(ids.some(id => hasNewUser(heard, id, sinceMs, true)))
    })

    test(`${title}: all servers also know of a new id of the same user when its response leaves`, async t => {
      let lateMs = 0
      const clocks: Clock[] = []
      const late: Interceptor = {
        name: 'late',
        start: ({ clock }) => void clocks.push(clock),
        send(message, next) {
          if (lateMs === 0 || message.topic !== '~ids') return next(message)
          clocks[0]?.setTimer(lateMs, () => next(message))
        },
      }
      const shop = await openShop(t, setUp, mount, { interceptors: [late] })
      const { group, ports } = shop
      const browser = await shop.begin('/login')
      const [heard, ids] = [group.web[0].sessions.history!.table, idsOf(browser)]
      const sinceMs = heard.now()
      lateMs = 15
      let isAnswered = false
      const answer = browser.at(ports[1] as number, '/login').finally(() => (isAnswered = true))
      // Real sockets get many turns for each simulated millisecond.
      while (!isAnswered) {
        await group.elapse(1)
        for (let count = 0; count < 10; count++) await turn()
      }
      await answer
      t.true(
        ids.some(
          id =>
            !mayChangeCookie(heard, {
              id,
              loginsSinceMs: sinceMs,
              deletionsSinceMs: Infinity,
              hadUser: true,
              isMeant: false,
            }),
        ),
      )
    })

    if (setUp.kind === 'delta') {
      test(`${title}: a response waits briefly for a slow server, and not with ack none`, async t => {
        for (const ack of ['applied', 'none'] as const) {
          const shop = await openShop(t, setUp, mount, { sessions: { ack } })
          const { group, ports } = shop
          const browser = await shop.begin('/login')
          group.delay(group.web[1], group.web[0], 2_000)
          const timeOf = async (path: string): Promise<number> => {
            const [startMs, sent] = [group.nowMs(), browser.at(ports[1] as number, path)]
            // The simulated time advances only in `settled`.
            t.is((await (ack === 'none' ? sent : group.settled(sent))).status, 200)
            return group.nowMs() - startMs
          }
          t.true((await timeOf('/login')) < 200)
          t.true((await timeOf('/bob')) < 1_000)
        }
      })
    }

    test(`${title}: a slow logout leaves the cookie of the next user after many new ids`, async t => {
      const shop = await openShop(t, setUp, mount)
      const browser = await shop.begin('/login')
      await shop.during(browser, '/wait/anew', async () => {
        for (let count = 0; count < 6; count++) await shop.visit(browser, mount.hasStore ? '/login' : '/rename')
        await shop.visit(browser, '/bob')
      })
      t.is(await shop.userOf(browser), 'bob')
    })

    test(`${title}: a slow request begins a session although another one has deleted the cookie of a visitor`, async t => {
      const shop = await openShop(t, setUp, mount)
      await shop.begin('/login')
      const browser = await shop.begin('/tell')
      await shop.visit(new Browser(0, browser.cookies), '/end')
      await shop.during(browser, '/wait/tell', () =>
        shop.visit(browser, '/end').then(() => shop.visit(browser, '/who')),
      )
      t.is(await shop.userOf(browser), 'nobody (told)')
    })

    if (refusesEnded) continue
    test(`${title}: a slow logout wins if the user only got a new id meanwhile`, async t => {
      const shop = await openShop(t, setUp, mount)
      // The others do not delete the cookie if the session has ended already.
      for (const slow of ['/wait/anew/tell', ...(mount.name === 'koa-session' ? ['/wait/end'] : [])]) {
        const browser = await shop.begin('/login')
        await shop.during(browser, slow, () => shop.visit(browser, '/login'))
        t.regex(await shop.userOf(browser), /^nobody/, slow)
      }
    })
  }
})

for (const mount of mounts.filter(({ cookie }) => cookie === SID)) {
  test(`${mount.name}: a request changes its id, although the cache evicts its session meanwhile`, async t => {
    const database = new MemoryDatabase({ nowMs: () => 0, delayMs: () => 1, losesNotice: () => false, hasLease: false })
    const shop = await openShop(t, EXTERNAL[0] as EmbeddedSetUp, mount, { sessions: { home: database.home('any', 1) } })
    for (const path of ['/rename/wait', '/wait/rename', '/wait/rename/evict/tell', '/rename/wait/cut']) {
      const browser = await shop.begin('/login')
      const before = new Browser(0, browser.cookies)
      shop.steps.evict = () => httpGet(shop.ports[0] as number, '/tell', {})
      shop.steps.cut = () => database.cutOff.add('any')
      await shop.during(browser, path, () => shop.begin('/tell'))
      database.cutOff.clear()
      t.regex(`${await shop.userOf(browser)}, ${await shop.userOf(before)}`, /^ann.*, nobody$/, path)
    }
    for (const [slow, meanwhile, user] of [
      ['/wait/rename', '/rename', 'ann'],
      ['/wait/rename', '/bob', 'bob'],
      ['/wait/cut/rename', '/bob', 'bob'],
      ['/wait/end', '/rename', 'nobody'],
      ['/wait/end', '/confirm', 'nobody'],
    ] as const) {
      const browser = await shop.begin('/login')
      let newer = browser
      await shop.during(browser, slow, async () => {
        await shop.visit(browser, meanwhile, 0)
        newer = new Browser(0, browser.cookies)
        await shop.begin('/tell')
      })
      database.cutOff.clear()
      t.deepEqual([await shop.userOf(browser), await shop.userOf(newer)], [user, user], slow + meanwhile)
    }
  })
}
