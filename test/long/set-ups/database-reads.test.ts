import test, { type ExecutionContext } from 'ava'
import { WRITERS_MAX } from '../../../lib/backends/external/database-record.js'
import type { ClusterOptions } from '../../../lib/index.js'
import { Browser } from '../../conformance/adapter-suite.js'
import { cartAt, frontEnds } from '../../conformance/front-ends.js'
import { libraries } from '../../conformance/session-libraries.js'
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
  return { group, database: group.database!, a, b, visit, timed }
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
