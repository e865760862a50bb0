import { isDeepStrictEqual, promisify } from 'node:util'
import type { ExecutionContext } from 'ava'
import type { SessionData } from 'express-session'
import { AdminService } from '../../lib/admin/index.js'
import { mapLimited } from '../../lib/base/collections/map-limited.js'
import type { Cluster } from '../../lib/cluster/cluster.js'
import type { ClusterOptions } from '../../lib/cluster/cluster-options.js'
import { TribelineStore } from '../../lib/http/stores/express-session.js'
import type { Session } from '../../lib/sessions/session/session.js'
import { EXCESSIVE } from '../helpers/excessive-values.js'
import { servedAtMostMs } from '../simulation/checkers/expiry-is-final.js'
import { Browser, gate, type Register } from './adapter-suite.js'
import type { FrontEnd } from './front-ends.js'
import { cartAt, frontEndsOf, nextId } from './front-ends.js'
import { logoutEvents } from './logout-events.js'
import { regenerateRaces } from './regenerate-race.js'
import type { Group, SetUp } from './set-ups.js'

const UNAVAILABLE = { code: 'SESSION_UNAVAILABLE' }
const IDS = Array.from({ length: 24 }, (_, n) => `session-${n * 7_919}`)

/**
 * Checks `lib/docs/concepts/guarantees.md` for one set-up. Each title begins with the row of its table.
 * Most tests write on one member, act on a second one, and check on a third.
 */
export function backendSuite(test: Register, setUp: SetUp): void {
  const { kind, isDurable } = setUp
  const hasAll = kind === 'delta' || kind === 'tomcat'
  const isExternal = kind === 'redis' || kind === 'postgres'
  const check = (
    title: string,
    body: (t: ExecutionContext, group: Group) => Promise<void>,
    options?: ClusterOptions,
  ): void => {
    test(`${setUp.name}: ${title}`, async t => body(t, await setUp.start(t, options)))
  }

  check('kill: nothing is lost that was confirmed', async (t, group) => {
    const [a, , c] = group.web
    await logIn(group, a, IDS)
    group.kill(group.all.find(({ name }) => name === (kind === 'servers' ? 's1' : 'a')) as Cluster)
    t.deepEqual(await usersAt(group, c, IDS), ['ann'])
  })

  check('logout: no cached copy brings the session back', async (t, group) => {
    const [a, b, c] = group.web
    await logIn(group, a, IDS)
    t.deepEqual(await usersAt(group, c, IDS), ['ann'])
    for (const id of IDS) t.like(await group.settled(b.users.end(id)), { outcome: 'met' })
    await group.elapse(200)
    group.isolate(c)
    t.false((await usersAt(group, c, IDS)).includes('ann'))
    group.heal()
    await eventually(t, group, () => usersAt(group, c, IDS), ['nobody'])
  })

  check('logout: an administrator ends all sessions, also those that other members have cached', async (t, group) => {
    const [a, b, c] = group.web
    await logIn(group, a, IDS)
    t.deepEqual(await usersAt(group, c, IDS), ['ann'])
    const [response] = await group.settled(AdminService.of(a).ask('endAllSessions', {}, [b.channel.local]))
    t.deepEqual(response?.answer, { sessions: IDS.length, problems: [] })
    await group.elapse(200)
    for (const member of group.web) t.deepEqual(await usersAt(group, member, IDS), ['nobody'])
  })

  check(
    'values: toJSON is called, a repeated object is copied, and an excessive value is refused',
    async (t, group) => {
      const [a, b] = group.web
      const address = { street: 'Old Street' }
      const session = a.sessions.create()
      session.set('order', { billing: address, shipping: address, user: { hash: 'secret', toJSON: () => 'ann' } })
      await group.settled(a.sessions.commit(session))
      for (const [kind, [, make]] of Object.entries(EXCESSIVE))
        t.throws(
          () => a.sessions.commit(session.set('order', make())),
          { code: 'MESSAGE_TOO_LARGE', message: /"order"/ },
          kind,
        )
      await group.elapse(200)
      await group.settled(b.sessions.load?.(session.id))
      const order = b.sessions.find(session.id)?.get<Record<string, unknown>>('order')
      t.deepEqual(order, { billing: address, shipping: address, user: 'ann' })
      t.not(order?.billing, order?.shipping)
    },
  )

  regenerateRaces(test, setUp)
  logoutEvents(test, setUp)

  check('logout: a member that is cut off shows only the copies that the manual names', async (t, group) => {
    const [a, b, c] = group.web
    await logIn(group, a, IDS)
    await usersAt(group, c, IDS)
    const shown = IDS.filter(id => c.holders(id).includes('c'))
    group.isolate(c)
    await group.settled(Promise.all(IDS.map(id => b.users.end(id))))
    const users = await group.settled(Promise.all(IDS.map(id => userAt(c, id))))
    t.deepEqual(
      users,
      IDS.map(id => (shown.includes(id) ? 'ann' : 'unavailable')),
    )
    group.heal()
    await eventually(t, group, () => usersAt(group, c, IDS), ['nobody'])
  })

  check(
    'logout: a member that is cut off never shows the session to the visitor who has logged out',
    async (t, group) => {
      const [, b, c] = group.web
      const [front] = frontEndsOf(b) as [FrontEnd]
      const [here, there] = [await front.serve(t, b), await front.serve(t, c)]
      const browser = new Browser(here)
      await group.settled(cartAt(browser, there, '/?cart=tea'))
      t.is(await group.settled(cartAt(browser, here)), 'tea')
      await group.elapse(200)
      group.isolate(c)
      const before = [...browser.cookies]
      await group.settled(cartAt(browser, here, '/logout'))
      // With express-session, a visitor keeps the cookie of a session that has ended.
      t.is(await group.settled(cartAt(new Browser(there, [...before, ...browser.cookies]), there)), '503')
    },
  )

  check('dropped change: one that is too large gets 500 and changes nothing', async (t, group) => {
    const [a, b] = group.web
    for (const front of frontEndsOf(a)) {
      const [here, there] = [await front.serve(t, a), await front.serve(t, b)]
      const browser = new Browser(here)
      await group.settled(cartAt(browser, here, '/?cart=old'))
      t.is(await group.settled(cartAt(browser, here, '/large?cart=new')), '500', front.name)
      t.is(await group.settled(cartAt(browser, there)), 'old', front.name)
    }
  })

  check('dropped change: a session of the largest size works on every member', async (t, group) => {
    const [id = ''] = IDS
    await logIn(group, group.web[0], [id])
    for (const { name, sessions } of group.web) {
      await group.settled(sessions.load?.(id))
      const session = sessions.find(id)?.set(name, 'x'.repeat(1_048_000)) as Session
      t.like(await group.settled(sessions.commit(session, { ackTimeoutMs: 10_000 })), { outcome: 'met' }, name)
    }
    for (const { sessions } of group.web) {
      const names = async (): Promise<unknown> => {
        await group.settled(sessions.load?.(id))
        return sessions.find(id)?.names().sort()
      }
      await eventually(t, group, names, ['a', 'b', 'c'])
    }
  })

  check(
    'dropped change: without its owners a change or logout is kept or refused, and later one works',
    async (t, group) => {
      const [a, b] = group.web
      const visitors = await visitorsOf(t, group, a, b)
      const results = await visitors.changeDuring(() => group.isolate(b))
      group.heal()
      t.is(
        results.some(({ isRefused }) => isRefused),
        !hasAll,
      )
      for (const { browser, ports, result, isRefused, isLogout } of results) {
        if (!isRefused) await eventually(t, group, () => group.settled(cartAt(browser, ports[0])), result)
        if (!isLogout)
          await eventually(t, group, () => group.settled(cartAt(browser, ports[1], '/?cart=later')), 'later')
      }
    },
  )

  check(
    'unknown: a session that cannot be reached gets 503 and no new cookie, for a limited time',
    async (t, group) => {
      const [a, b] = group.web
      const visitors = (await visitorsOf(t, group, a, b)).all
      group.isolate(b)
      const carts = async (path: string, browserOf = (browser: Browser) => browser): Promise<string[]> =>
        distinctOf(
          await group.settled(
            Promise.all(visitors.map(({ browser, ports }) => cartAt(browserOf(browser), ports[1], path))),
          ),
        )
      // After the wait, a response may replace the cookie.
      const copyOf = ({ cookies }: Browser): Browser => new Browser(0, cookies)
      const expected = hasAll ? ['old'] : kind === 'backup' ? ['503', 'old'] : ['503']
      t.deepEqual(await carts('/?seen=1'), expected)
      if (kind === 'backup') {
        await group.elapse(65_000)
        t.deepEqual(
          await carts('/', copyOf),
          ['503', 'none', 'old'],
          'a cookie that names a write is refused for longer',
        )
        await group.elapse(540_000)
        t.deepEqual(await carts('/', copyOf), ['none', 'old'])
      }
      group.heal()
      await eventually(t, group, () => carts('/', copyOf), ['old'])
    },
  )

  check('unknown: a session that is over soon after its last change does not count as missing', async (t, group) => {
    const [a, b, c] = group.web
    const front = frontEndsOf(a)[0] as FrontEnd
    const [here, there] = [await front.serve(t, a), await front.serve(t, b)]
    for (const [why, laterMs] of [
      ['expired', isExternal ? 2_500 : 15_000],
      // A database remembers an end for 30 seconds. That is too long for tests in real time.
      ['ended', setUp.name.startsWith('database in memory') ? 35_000 : 500],
    ] as const) {
      const browser = new Browser(here)
      let id = ''
      a.sessions.once('created', event => (id = event.id))
      await group.settled(cartAt(browser, here, '/?cart=tea'))
      if (why === 'ended') await group.settled(c.users.end(id))
      else {
        const session = Object.assign(a.sessions.find(id) as Session, { maxInactiveInterval: 1 })
        await group.settled(a.sessions.commit(session))
      }
      await group.elapse(laterMs)
      // The first request may find a copy in the cache.
      for (const _twice of [1, 2])
        t.is(await group.settled(cartAt(new Browser(0, browser.cookies), there)), 'none', why)
    }
  })

  check(
    'expiry: a member that was cut off does not bring an idle session back',
    async (t, group) => {
      const [a, , c] = group.web
      await logIn(group, c, IDS)
      await usersAt(group, a, IDS)
      group.isolate(c)
      await group.elapse(servedAtMostMs(2_000))
      t.false((await usersAt(group, c, IDS)).includes('ann'))
      group.heal()
      for (let round = 0; round < 10; round++) {
        for (const member of group.web) t.false((await usersAt(group, member, IDS)).includes('ann'))
        await group.elapse(200)
      }
    },
    { sessions: { maxInactiveInterval: 2 } },
  )

  check('restart of all: visitors find their sessions, or get new ones at once', async (t, group) => {
    const visitors = (await visitorsOf(t, group, group.web[0], group.web[1])).all
    await group.elapse(500)
    const { all } = group
    for (const member of all) group.kill(member)
    await group.settled(Promise.all(all.map(({ name }) => group.join(name))))
    for (const { front, browser } of visitors) {
      t.is(
        await group.settled(cartAt(browser, await front.serve(t, group.web[2]), '/?seen=1')),
        isDurable ? 'old' : 'none',
        front.name,
      )
    }
  })

  check('ready: a member that starts beside busy ones finds all sessions', async (t, group) => {
    await logIn(group, group.web[0], IDS)
    group.stall(isExternal ? 500 : 2_500)
    t.deepEqual(await usersAt(group, await group.settled(group.join('new')), IDS), ['ann'])
  })

  check('leaving: members that drain together lose nothing', async (t, group) => {
    const [a, , c] = group.web
    await logIn(group, a, IDS)
    const leaving = group.all.filter(({ name }) => name !== 'c' && name !== 's3')
    const reports = await group.settled(
      Promise.all(leaving.map(member => member.drain({ graceMs: 1_000, handOverTimeoutMs: 30_000 }))),
    )
    t.deepEqual(distinctOf(reports.map(({ undelivered }) => undelivered)), [0])
    t.deepEqual(await usersAt(group, c, IDS), ['ann'])
  })

  check('leaving: leave waits for pending writes', async (t, group) => {
    const [a, , c] = group.web
    for (const id of IDS) a.users.login(a.sessions.create({ id, deferred: true }), 'ann', { keepId: true, ack: 'none' })
    await group.settled(a.leave())
    group.kill(a)
    t.deepEqual(await usersAt(group, c, IDS), ['ann'])
  })

  check('leaving: a member that has left answers 503, also to requests that were running', async (t, group) => {
    const [a, b] = group.web
    const visitors = await visitorsOf(t, group, a, b)
    for (const { front, browser, ports, isRefused } of await visitors.changeDuring(() => b.leave())) {
      t.true(isRefused, front.name)
      t.is(await group.settled(cartAt(browser, ports[1])), '503', front.name)
      t.is(await group.settled(cartAt(browser, ports[0])), 'old', front.name)
    }
  })

  check('all sessions: length, all and clear reach more than a page of them', async (t, group) => {
    const [a, b, c] = group.web
    const ids = Array.from({ length: 1_100 }, (_, n) => `shop:${n}`)
    await logIn(group, a, [...ids, 'other:1'])
    const store = storeOf(b, 'shop:')
    t.is(await group.settled(store.length()), ids.length)
    t.is(Object.keys((await group.settled(store.all())) ?? {}).length, ids.length)
    await group.settled(store.clear())
    t.is(await group.settled(store.length()), 0)
    t.deepEqual(await usersAt(group, c, ids), ['nobody'])
    t.deepEqual(await usersAt(group, c, ['other:1']), ['ann'])
  })

  check(
    'all sessions: listing them does not keep them alive',
    async (t, group) => {
      const [a, b] = group.web
      await logIn(group, a, IDS)
      await eventually(t, group, async () => Object.keys((await group.settled(storeOf(b).all())) ?? {}), [])
    },
    { sessions: { maxInactiveInterval: 2 } },
  )

  check('logout: the end of a sign-on spares the next user of its session', async (t, group) => {
    const [a, b] = group.web
    const session = a.sessions.create()
    for (const user of ['ann', 'bob']) {
      // The cache of another member still shows the first user.
      await group.settled(b.sessions.load?.(session.id))
      await group.settled(a.users.login(session, user, { signOn: true }))
      await group.elapse(100)
    }
    await group.elapse(1_500)
    t.is((await group.settled(a.users.listSessions('bob'))).sessions.length, 1)
  })

  check('logout: users who take turns in one session keep it, on each member', async (t, group) => {
    let session = group.web[0].sessions.create({ attributes: [['cart', 'tea']] })
    for (let turn = 0; turn < 24; turn++) {
      const { sessions, users } = group.web[turn % 3] as Cluster
      await group.settled(sessions.load?.(session.id, [session.writeToken ?? '']))
      const found = sessions.find(session.id)
      t.deepEqual([found?.get('cart'), found?.principal], ['tea', session.principal], `turn ${turn}`)
      session = found ?? session
      await group.settled(users.login(session, turn % 2 === 0 ? 'ann' : 'bob', { signOn: true }))
      await group.elapse(100)
    }
  })

  check('all sessions: endAll reaches more than a page of them, and the sign-on', async (t, group) => {
    const [a, b, c] = group.web
    const ids = Array.from({ length: 1_100 }, (_, n) => `many-${n}`)
    const first = a.sessions.create({ deferred: true })
    await group.settled(a.users.login(first, 'ann', { signOn: true }))
    const signOn = a.users.signOnOf(first) as string
    await logIn(group, a, ids)
    t.is(c.users.signedOn(signOn), 'ann')
    t.like(await group.settled(b.users.endAll('ann', { copies: 'all' })), { outcome: 'met' })
    t.deepEqual(await usersAt(group, c, [...ids, first.id]), ['nobody'])
    t.is(c.users.signedOn(signOn), undefined)
  })

  check(
    'all sessions: endAll reaches those that are three idle intervals old',
    async (t, group) => {
      const [a, b, c] = group.web
      const ids = ['written', 'read', 'remembered']
      await logIn(group, a, ids)
      const remembered = a.sessions.find('remembered') as Session
      remembered.maxInactiveInterval = 3_600
      await group.settled(a.sessions.commit(remembered))
      for (let n = 0; n < 45; n++) {
        await usersAt(group, a, ['written', 'read'])
        a.sessions.find('read')?.touch()
        await group.settled(a.sessions.commit(a.sessions.find('written')?.set('n', n) as Session))
        await group.elapse(200)
      }
      t.is((await group.settled(b.users.listSessions('ann'))).sessions.length, 3)
      t.like(await group.settled(b.users.endAll('ann', { copies: 'all' })), { outcome: 'met' })
      t.deepEqual(await usersAt(group, c, ids), ['nobody'])
    },
    { sessions: { maxInactiveInterval: 3 } },
  )

  check('all sessions: a member that cannot reach them says so', async (t, group) => {
    const [a, b] = group.web
    await logIn(group, a, IDS)
    group.isolate(b)
    await group.elapse(isExternal ? 0 : 20_000)
    if (hasAll) t.is([...(await group.settled(b.sessions.scan('')))].length, IDS.length)
    else {
      const store = storeOf(b)
      for (const call of [store.length, store.all, store.clear])
        await t.throwsAsync(group.settled<unknown>(call()), UNAVAILABLE)
    }
    t.is((await group.settled(b.users.listSessions('ann'))).isComplete, hasAll)
    // A member with all sessions goes on showing them while it is cut off.
    for (const { users } of hasAll ? [b, a] : [b])
      t.not(await group.settled(users.endAll('ann').then(({ outcome }) => outcome, String)), 'met')
  })

  if (!isExternal) {
    check('all sessions: clear fails while a member may be cut off, but not for ever', async (t, group) => {
      const [a, b] = group.web
      await logIn(group, a, IDS)
      group.isolate(b)
      for (const ms of [20_000, 60_000]) {
        await t.throwsAsync(group.settled(storeOf(a).clear()), UNAVAILABLE)
        await group.elapse(ms)
      }
      await group.settled(storeOf(a).clear())
      t.is(await group.settled(storeOf(a).length()), 0)
    })
  }

  check(
    'all sessions: maxSessions is checked again after an outage',
    async (t, group) => {
      const [a, b, c] = group.web
      group.isolate(b)
      await group.elapse(isExternal ? 0 : 20_000)
      const sessions = [a, b].map(member => ({ member, session: member.sessions.create({ deferred: true }) }))
      await group.settled(Promise.allSettled(sessions.map(({ member, session }) => member.users.login(session, 'ann'))))
      await group.elapse(2_500)
      group.heal()
      await eventually(
        t,
        group,
        () =>
          group.settled(
            b.sessions.scan('').then(
              () => true,
              () => false,
            ),
          ),
        true,
      )
      await group.elapse(isExternal ? 0 : 20_000)
      await eventually(
        t,
        group,
        () =>
          usersAt(
            group,
            c,
            sessions.map(({ session }) => session.id),
          ),
        ['ann', 'nobody'],
      )
    },
    { users: { maxSessions: 1 } },
  )
}

/** Logs `ann` in with each of these ids, and waits until all owners have the sessions. */
export async function logIn(group: Group, { sessions, users }: Cluster, ids: readonly string[]): Promise<void> {
  await group.settled(
    mapLimited(ids, async id =>
      users.login(sessions.create({ id, deferred: true }), 'ann', { keepId: true, copies: 'all' }),
    ),
  )
}

/** What a member says about these sessions, each result once: a principal, `nobody` or `unavailable`. */
export async function usersAt(group: Group, member: Cluster, ids: readonly string[]): Promise<string[]> {
  return distinctOf(await group.settled(mapLimited(ids, id => userAt(member, id))))
}

async function userAt({ sessions }: Cluster, id: string): Promise<string> {
  try {
    await sessions.load?.(id)
  } catch {
    return 'unavailable'
  }
  return sessions.find(id)?.principal ?? 'nobody'
}

function distinctOf<T>(values: readonly T[]): T[] {
  return [...new Set(values)].sort()
}

/** For what the group does by itself after a fault. */
async function eventually(
  t: ExecutionContext,
  group: Group,
  read: () => Promise<unknown>,
  expected: unknown,
): Promise<void> {
  let actual = await read()
  for (let polls = 0; polls < 300 && !isDeepStrictEqual(actual, expected); polls++) {
    await group.elapse(100)
    actual = await read()
  }
  t.deepEqual(actual, expected)
}

function storeOf(cluster: Cluster, prefix = '') {
  const store = new TribelineStore({ cluster, prefix })
  return {
    length: promisify<number | undefined>(done => store.length(done)),
    all: promisify<Record<string, SessionData> | null | undefined>(done => store.all(done)),
    clear: promisify((done: (error: unknown) => void) => store.clear(done)),
  }
}

/** Gives ids that this member owns and ids that it does not own, in turn, if the set-up has both. */
function idsAround(t: ExecutionContext, member: Cluster): () => string {
  let isOwned = false
  return () => {
    isOwned = !isOwned
    const ids = Array.from({ length: 100 }, () => nextId(t))
    return ids.find(id => member.holders(id).includes(member.name) === isOwned) ?? nextId(t)
  }
}

/** Four visitors for each front end, who have a cart from member `first`. `ports`: of `first` and `second`. */
async function visitorsOf(t: ExecutionContext, group: Group, first: Cluster, second: Cluster) {
  let midway = (): unknown => undefined
  const all: { front: FrontEnd; browser: Browser; ports: readonly [number, number]; isLogout: boolean }[] = []
  for (const front of frontEndsOf(first)) {
    const ports = [
      await front.serve(t, first, undefined, idsAround(t, second)),
      await front.serve(t, second, () => midway()),
    ] as const
    for (const isLogout of [false, true, false, true]) all.push({ front, browser: new Browser(0), ports, isLogout })
  }
  const carts = await group.settled(
    Promise.all(all.map(({ browser, ports }) => cartAt(browser, ports[0], '/?cart=old'))),
  )
  t.deepEqual(distinctOf(carts), ['old'])
  await group.elapse(100)

  /** Each one changes its cart or logs out at `second`. The fault comes when all have loaded their sessions. */
  const changeDuring = (fault: () => unknown) => {
    const { opened, open } = gate()
    let missing = all.length
    midway = async () => {
      if (--missing === 0) await Promise.resolve(fault()).then(open)
      await opened
    }
    const results = all.map(async visitor => {
      const { front, browser, ports, isLogout } = visitor
      // The visitor keeps the cookies from before, so that they can be sent again.
      const result = await cartAt(new Browser(0, browser.cookies), ports[1], isLogout ? '/logout' : '/?cart=new')
      const isRefused = result === '503' || (front.breaks && result === 'broken')
      if (!isRefused) t.is(result, isLogout ? 'none' : 'new', front.name)
      return { ...visitor, result, isRefused }
    })
    return group.settled(Promise.all(results))
  }
  return { all, changeDuring }
}
