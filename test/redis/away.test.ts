import { setTimeout as delay, setImmediate as nextTurn } from 'node:timers/promises'
import test from 'ava'
import type { Session } from '../../lib/index.js'
import { until } from '../helpers/loopback-cluster.js'
import { begin, change, look } from '../postgres/postgres-group.js'
import { clientOf, open, PACKAGES, redisGroup } from './redis-group.js'

const UNAVAILABLE = 'SESSION_UNAVAILABLE'

for (const client of PACKAGES) {
  test.serial(`${client}: without Redis, requests wait and fail, and nothing is stored later`, async t => {
    const { gate, redis, admin, member } = await redisGroup(t)
    const a = await member('a', { client, mode: 'standalone' })
    const b = await member('b', { mode: 'standalone', home: { client: clientOf(client, redis.port) } })
    const [read, written, ended] = [await begin(a, { n: 1 }), await begin(a, { n: 1 }), await begin(a, { n: 1 })]
    const views = [written, ended].map(id => a.sessions.find(id)) as [Session, Session]
    const startMs = performance.now()
    gate.shut()
    await until(() => a.stats().database?.problem !== undefined)
    t.like(await b.users.end(read), { outcome: 'met' })
    const calls = [
      () => open(a, read),
      () => begin(a, { n: 2 }),
      async () => a.sessions.commit(views[0].set('n', 2)),
      async () => views[1].invalidate(),
    ]
    const fail = async (call: () => Promise<unknown>): Promise<void> => {
      await t.throwsAsync(call, { code: UNAVAILABLE })
      t.true(performance.now() - startMs > 4_900)
    }
    await Promise.all(calls.map(fail))
    t.is(await Promise.race([look(a, written), delay(2_000, 'it waits again')]), UNAVAILABLE)
    t.notRegex(a.stats().database?.problem ?? 'does not answer', /does not answer/, 'the real reason stays')
    gate.open()
    await until(() => a.stats().database?.problem === undefined)
    t.deepEqual(await Promise.all([read, written, ended].map(id => look(a, id))), [undefined, 1, 1])
    t.is(await change(a, written, 3), 'met')
    t.is((await admin.keys('tl:{*')).length, 3)
  })

  test.serial(`${client}: a short outage fails no request`, async t => {
    const { gate, member } = await redisGroup(t)
    const a = await member('a', { client })
    const [read, written] = [await begin(a, { n: 1 }), await begin(a, { n: 1 })]
    gate.shut()
    await until(() => a.stats().database?.problem !== undefined)
    const results = Promise.all([look(a, read), change(a, written, 2), begin(a, { n: 3 }).then(id => look(a, id))])
    gate.open()
    t.deepEqual(await results, [1, 'met', 3])
  })

  test.serial(`${client}: a write outlasts a short outage, also if it comes just as the socket ends`, async t => {
    const { gate, member } = await redisGroup(t)
    const a = await member('a', { client })
    for (let turns = 0; turns < 5; turns++) {
      await begin(a, { n: 1 })
      gate.shut()
      for (let n = 0; n < turns; n++) await nextTurn()
      const written = t.notThrowsAsync(begin(a, { n: 2 }), `after ${turns} turns`)
      await until(() => a.stats().database?.problem !== undefined)
      gate.open()
      await written
    }
  })
}

test.serial('a Redis that hangs is like none, and service resumes after it', async t => {
  const { redis, member } = await redisGroup(t)
  const a = await member('a')
  const id = await begin(a, { n: 1 })
  process.kill(redis.pid as number, 'SIGSTOP')
  t.deepEqual([await change(a, id, 2), await look(a, id)], [UNAVAILABLE, UNAVAILABLE])
  process.kill(redis.pid as number, 'SIGCONT')
  await until(() => a.stats().database?.problem === undefined)
  t.is(await change(a, id, 3), 'met')
})

test.serial('what Redis loses is lost everywhere', async t => {
  const { admin, gate, member } = await redisGroup(t)
  const [a, b] = await Promise.all([member('a'), member('b')])
  const session = a.sessions.create({ deferred: true })
  await a.sessions.commit(session.set('n', 1))
  await open(b, session.id)
  const [key = ''] = await admin.keys('tl:{*')
  const replica = await admin.dumpBuffer(key)
  await a.sessions.commit(session.set('n', 2))
  await until(() => b.sessions.load?.(session.id) !== undefined)
  t.is((await open(b, session.id))?.get('n'), 2)
  // A replica takes over that lacks the last write. Then somebody else makes one, so that the version is the same again.
  gate.shut()
  await until(() => [a, b].every(one => one.stats().database?.problem !== undefined))
  await admin.restore(key, 0, replica, 'REPLACE')
  await admin.multi().hset(key, 'm', 'x').hincrby(key, '~v', 1).exec()
  gate.open()
  for (const cluster of [a, b]) {
    t.is(await look(cluster, session.id), 1)
  }
})

for (const client of PACKAGES) {
  test.serial(`${client}: a connection that never answers again is replaced`, async t => {
    const { gate, member } = await redisGroup(t)
    const a = await member('a', { client })
    const session = a.sessions.create({ deferred: true }).set('n', 1)
    await a.sessions.commit(session)
    gate.swallow()
    t.like(await a.sessions.commit(session.set('n', 2)), { outcome: 'met' })
    const result = await a.drain({ graceMs: 0, handOverTimeoutMs: 20_000 })
    t.is(result.undelivered, 0)
    const b = await member('b')
    t.is((await open(b, session.id))?.get('n'), 2)
  })
}

test.serial('of a change that waited and one that was confirmed meanwhile, the later one wins', async t => {
  const { gate, redis, member } = await redisGroup(t)
  const [a, b] = await Promise.all([member('a'), member('b', { home: { client: clientOf('redis', redis.port) } })])
  const session = a.sessions.create({ deferred: true }).set('gone', 0).set('back', 0)
  await a.sessions.commit(session)
  const other = (await open(b, session.id)) as Session
  const later = async (): Promise<void> => {
    const times = (): number[] => [a, b].map(({ channel }) => channel.clusterTime())
    const nowMs = Math.max(...times())
    await until(() => Math.min(...times()) > nowMs + 2)
  }
  gate.shut()
  void a.sessions.commit(session.set('first', 'a'))
  session.set('early', 'a').set('gone', 'a').delete('back')
  void a.sessions.commit(session)
  await later()
  other.set('first', 'b').set('early', 'b').set('late', 'b').set('back', 'b').delete('gone')
  t.like(await b.sessions.commit(other), { outcome: 'met' })
  await later()
  void a.sessions.commit(session.set('late', 'a'))
  gate.open()
  t.like(await a.sessions.commit(session.set('last', 'a'), { ackTimeoutMs: 20_000 }), { outcome: 'met' })
  await b.sessions.peek(session.id)
  for (const { sessions } of [a, b]) {
    t.deepEqual(Object.fromEntries(sessions.find(session.id)?.entries() ?? []), {
      first: 'b',
      early: 'b',
      back: 'b',
      late: 'a',
      last: 'a',
    })
  }
})

test.serial('a session that is evicted while it is read is not taken for one that has ended', async t => {
  const { member } = await redisGroup(t)
  const a = await member('a', { home: { cachedSessions: 2, tracking: false } })
  const ids = Array.from({ length: 30 }, (_, n) => `session-${n}`)
  for (const id of ids) await a.sessions.commit(a.sessions.create({ id, deferred: true }).set('n', 1))
  const opened = Promise.all(ids.map(async id => (await open(a, id))?.id))
  for (let n = 0; n < 2; n++) a.sessions.create()
  t.deepEqual(await opened, ids)
})
