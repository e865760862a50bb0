import { get } from 'node:http'
import { setImmediate as nextTurn } from 'node:timers/promises'
import test, { type ExecutionContext } from 'ava'
import { sessionOf } from '../../../lib/http/express-session.js'
import { SessionHttpStats } from '../../../lib/http/requests/session-http-stats.js'
import type { Cluster, ClusterOptions } from '../../../lib/index.js'
import { WRITERS_MAX } from '../../../lib/integrations/database/database-record.js'
import { Browser, secret } from '../../conformance/adapter-suite.js'
import { adapters } from '../../conformance/adapters.js'
import { serveDropIn } from '../../conformance/drop-in.js'
import { cartAt, frontEnds } from '../../conformance/front-ends.js'
import { type Bag, libraries } from '../../conformance/session-libraries.js'
import { EXTERNAL } from '../../conformance/set-ups.js'

const stores = frontEnds.filter(front => libraries.some(({ name }) => name === front.name))

/** Writes get their response before the database has them, so that the next request can overtake them. */
const EARLY = { sessions: { ack: 'none' } } as const

/** A browser whose cart is `old`, written on `a` and cached on `b`. */
async function visitor(t: ExecutionContext, setUp: (typeof EXTERNAL)[number], options?: ClusterOptions) {
  const group = await setUp.start(t, options)
  const [a, b] = [await frontEnds[0]!.serve(t, group.web[0]), await frontEnds[0]!.serve(t, group.web[1])]
  const browser = new Browser(a)
  const visit = (port: number, path?: string): Promise<string> => group.settled(cartAt(browser, port, path))
  await visit(a, '/?cart=old')
  t.is(await visit(b), 'old')
  await group.elapse(200)
  /** The cart, and the whole seconds that the response has taken. */
  const timed = async (port: number): Promise<[string, number]> => {
    const startMs = group.nowMs()
    return [await visit(port), Math.floor((group.nowMs() - startMs) / 1_000)]
  }
  return { group, database: group.database!, a, b, browser, visit, timed }
}

for (const setUp of EXTERNAL) {
  for (const [ms, expected] of [
    [600, ['new', 0]],
    [4_500, ['new', 4]],
    [8_000, ['503', 5]],
  ] as const) {
    test.serial(`${setUp.name}: a request gets no old session while its last write takes ${ms} ms`, async t => {
      const { database, a, b, visit, timed } = await visitor(t, setUp, EARLY)
      database.slowWrites = { ms }
      await visit(a, '/?cart=new')
      t.deepEqual(await timed(b), [...expected])
      t.is(await visit(b), 'new')
    })
  }

  for (const catchUpMs of [0, 300, 7_000]) {
    test.serial(`${setUp.name}: with catchUpMs ${catchUpMs}, a request is served as stale after that time`, async t => {
      const group = await setUp.start(t, EARLY)
      const [store] = libraries as [(typeof libraries)[number]]
      const shops = [
        (cluster: Cluster) =>
          serveDropIn(t, { cluster, catchUpMs }, (req, bag) => fill(req.url, bag, sessionOf(req).stale) ?? bag),
        (cluster: Cluster) => store.serve(t, cluster, async (...args) => fill(...args), {}, {}, { cluster, catchUpMs }),
      ]
      let wasStale = false
      const fill = (url: string, bag: Bag, isStale: boolean, _current?: unknown): undefined => {
        if (url !== '/') bag.cart = url.slice(1)
        wasStale = isStale
      }
      for (const serve of shops) {
        const [a, b] = [await serve(group.web[0]), await serve(group.web[1])]
        const browser = new Browser(a)
        group.database!.slowWrites = undefined
        await group.settled(cartAt(browser, a, '/old'))
        await group.elapse(200)
        group.database!.slowWrites = { ms: 30_000 }
        await group.settled(cartAt(browser, a, '/new'))
        let tookMs = 0
        const startMs = group.nowMs()
        const cart = await group.settled(cartAt(browser, b).finally(() => (tookMs = group.nowMs() - startMs)))
        t.deepEqual([cart, wasStale], ['old', true])
        t.true(tookMs >= catchUpMs && tookMs < 2 * catchUpMs + 1_000, `${tookMs} ms`)
      }
    })
  }

  test.serial(`${setUp.name}: a client that hangs up stops waiting for its write`, async t => {
    const { group, database, a, browser, visit } = await visitor(t, setUp, EARLY)
    const stats = new SessionHttpStats()
    const port = await adapters[0]!.serve(t, { cluster: group.web[1], secret, stats }, () => 'served')
    database.slowWrites = { ms: 30_000 }
    await visit(a, '/?cart=new')
    const cookie = [...browser.cookies].map(pair => pair.join('=')).join('; ')
    const request = get({ host: '127.0.0.1', port, headers: { ...browser.headers, cookie } }).on('error', () => {})
    const reached = async (count: 'waits' | 'unavailable'): Promise<void> => {
      const endMs = group.nowMs() + 10_000
      while (stats[count] === 0 && group.nowMs() < endMs) await group.settled(nextTurn())
      t.is(stats[count], 1, count)
    }
    await reached('waits')
    const startMs = group.nowMs()
    request.destroy()
    await reached('unavailable')
    t.true(group.nowMs() - startMs < 2_000)
  })

  test.serial(`${setUp.name}: at most 4,096 loads wait for a write`, async t => {
    const group = await setUp.start(t, EARLY)
    const [a, b] = group.web
    for (let round = 0; round < 2; round++) {
      group.database!.slowWrites = { ms: 1_000 }
      const session = a.sessions.create({ deferred: true }).set('n', 1)
      void a.sessions.commit(session)
      const loads = Array.from({ length: 4_100 }, () => b.sessions.load?.(session.id, [session.writeToken!]))
      const results = await group.settled(Promise.allSettled(loads))
      t.is(results.filter(({ status }) => status === 'fulfilled').length, 4_096)
    }
  })

  test.serial(`${setUp.name}: reads do not pile up behind a database that has fallen behind`, async t => {
    const group = await setUp.start(t)
    const load = async (id: string) => await group.web[0].sessions.load?.(id)
    group.stall(8_000)
    const loads = Promise.all(Array.from({ length: 5_000 }, (_, n) => load(`visitor${n}`)))
    await group.elapse(6_000)
    await t.throwsAsync(group.settled(load('late')), { code: 'SESSION_UNAVAILABLE' })
    await group.settled(loads)
    await t.notThrowsAsync(group.settled(load('later')))
  })

  test.serial(`${setUp.name}: at most 16 MiB of writes wait for the database, however they end`, async t => {
    const group = await setUp.start(t, EARLY)
    const { sessions } = group.web[0]
    const large = new Uint8Array(1_000_000)
    for (const end of ['stored', 'failed', 'logged out', 'stored']) {
      group.database!.slowWrites = undefined
      const views = Array.from({ length: 20 }, () => sessions.create({ attributes: [['n', 1]] }))
      await group.elapse(200)
      group.database!.slowWrites = { ms: 1_000, fails: end === 'failed' }
      const commits = views.map(view => sessions.commit(view.set('large', large)))
      const results = await group.settled(Promise.allSettled(commits))
      t.is(results.filter(({ status }) => status === 'fulfilled').length, 16, end)
      if (end === 'logged out') for (const view of views) void view.invalidate()
      await group.elapse(2_000)
    }
  })

  test.serial(`${setUp.name}: no request waits for a write that the database has lost`, async t => {
    const { database, a, b, visit, timed } = await visitor(t, setUp)
    database.replicate()
    await visit(a, '/?cart=new')
    database.failOver()
    for (const port of [b, a]) t.deepEqual(await timed(port), ['old', 0])
  })

  test.serial(`${setUp.name}: a session that was deleted in the database is gone at once`, async t => {
    const { group, database, a, b, timed } = await visitor(t, setUp)
    const c = await frontEnds[0]!.serve(t, group.web[2])
    database.clear()
    await group.elapse(200)
    for (const port of [c, b, b, a]) t.deepEqual(await timed(port), ['none', 0])
  })

  test.serial(`${setUp.name}: a browser reads its writes after many members have written its session`, async t => {
    const { group, b, visit } = await visitor(t, setUp)
    group.loseNotices?.()
    for (let n = 0; n < WRITERS_MAX + 2; n++) {
      const member = await group.settled(group.join(`new${n}`))
      await visit(await frontEnds[0]!.serve(t, member), `/?cart=v${n}`)
      t.is(await visit(b), `v${n}`)
      await group.settled(member.leave())
    }
  })

  test.serial(`${setUp.name}: in an outage reads and writes get 503, and afterwards service resumes`, async t => {
    const { group, a, b, visit } = await visitor(t, setUp)
    group.isolate(group.web[1])
    for (const path of ['/', '/?cart=new', '/logout']) t.is(await visit(b, path), '503', path)
    t.is(await group.settled(cartAt(new Browser(b), b, '/?cart=first')), '503')
    group.heal()
    await group.elapse(1_000)
    t.deepEqual([await visit(a), await visit(b), await visit(b, '/?cart=later')], ['old', 'old', 'later'])
  })

  test.serial(`${setUp.name}: a session with an unconfirmed write is not served from the cache`, async t => {
    const { group, database, b, visit } = await visitor(t, setUp, { sessions: { ackTimeoutMs: 100 } })
    await visit(b)
    group.stall(1_000)
    t.is(await visit(b, '/?cart=new'), '503')
    group.clockOf(group.web[0]).setTimer(500, () => database.cutOff.add('b'))
    t.is(await visit(b, '/?cart=new'), '503')
  })

  test.serial(`${setUp.name}: an access extends a session, also if the renewal before it has failed`, async t => {
    const group = await setUp.start(t, { sessions: { maxInactiveInterval: 60 } })
    const [a, b] = group.web
    const session = a.sessions.create({ deferred: true }).set('n', 1)
    await group.settled(a.sessions.commit(session))
    group.isolate(a)
    for (const step of [() => group.heal(), () => {}]) {
      await group.elapse(20_000)
      session.touch()
      await group.elapse(100)
      step()
    }
    await group.elapse(50_000)
    await group.settled(b.sessions.load?.(session.id))
    t.is(b.sessions.find(session.id)?.get('n'), 1)
  })

  for (const mode of ['member', 'standalone'] as const) {
    test.serial(`${setUp.name}, ${mode}: a store without routeCookie does not trust the cache`, async t => {
      const group = await setUp.start(t, { mode })
      const [a, b] = group.web
      group.loseNotices?.()
      if (mode === 'member') group.delay(a, b, 1_500)
      for (const { name, serve } of stores) {
        const [here, there] = [await serve(t, a), await serve(t, b)]
        const browser = new Browser(here)
        for (const cart of ['tea', 'jam', 'egg']) {
          await group.settled(cartAt(browser, here, `/?cart=${cart}`))
          t.is(await group.settled(cartAt(browser, there)), cart, name)
        }
      }
    })
  }
}
