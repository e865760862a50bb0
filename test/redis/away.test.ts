import test from 'ava'
import type { Session } from '../../lib/index.js'
import { until } from '../helpers/loopback-cluster.js'
import { clientOf, open, PACKAGES, redisGroup } from './redis-group.js'

for (const client of PACKAGES) {
  test.serial(`${client}: without Redis, cached sessions are stale, others unavailable, and writes wait`, async t => {
    const { gate, member } = await redisGroup(t)
    const [a, b] = await Promise.all([member('a', { client }), member('b', { client })])
    const known = a.sessions.create({ attributes: [['n', 1]] })
    const unknown = b.sessions.create({ attributes: [['n', 2]] })
    await Promise.all([open(a, known.id), open(b, unknown.id)])
    gate.shut()
    await until(() => a.sessions.load?.(known.id) !== undefined)
    t.is(await a.sessions.load?.(known.id), 'stale')
    await t.throwsAsync(async () => a.sessions.load?.(unknown.id), { code: 'SESSION_UNAVAILABLE' })
    const session = a.sessions.find(known.id) as Session
    t.like(await a.sessions.commit(session.set('n', 3)), { outcome: 'unknown' })
    t.like(await a.sessions.commit(session.set('m', 4)), { outcome: 'unknown' })
    t.is(a.sessions.find(known.id)?.get('n'), 3, 'this member shows the change already')
    const begun = a.sessions.create({ attributes: [['n', 5]] })
    const ended = b.sessions.find(unknown.id)?.invalidate()
    t.like(await ended, { outcome: 'unknown' })
    t.is(await open(b, unknown.id), undefined, 'nor does a session come back that was ended here')
    gate.open()
    await until(() => b.sessions.load?.(unknown.id) !== undefined)
    const result = await a.drain({ graceMs: 0 })
    t.deepEqual(result.undelivered, 0)
    const look = async (id: string): Promise<unknown> => (await open(b, id).catch(() => undefined))?.get('n')
    while ((await look(known.id)) !== 3) await new Promise(resolve => setImmediate(resolve))
    t.is(b.sessions.find(known.id)?.get('m'), 4)
    t.is(await look(begun.id), 5)
    t.is(await open(b, unknown.id), undefined)
  })
}

test.serial('writes that would wait fail if the cluster is told so, and leave the session as it was', async t => {
  const { gate, member } = await redisGroup(t)
  const a = await member('a', { sessions: { onShortfall: 'throw' } })
  const session = a.sessions.create({ attributes: [['n', 1]] })
  await open(a, session.id)
  gate.shut()
  await until(() => a.sessions.load?.(session.id) !== undefined)
  await t.throwsAsync(async () => a.sessions.commit(session.set('n', 2)), { code: 'SESSION_UNAVAILABLE' })
  t.is((await open(a, session.id))?.get('n'), 1)
  await t.throwsAsync(async () => a.sessions.find(session.id)?.invalidate(), { code: 'SESSION_UNAVAILABLE' })
  t.is((await open(a, session.id))?.get('n'), 1)
})

test.serial('the queue is bounded', async t => {
  const { gate, member } = await redisGroup(t)
  const a = await member('a', { home: { queueBytes: 65_536 } })
  const session = a.sessions.create({ attributes: [['n', 1]] })
  await open(a, session.id)
  gate.shut()
  await until(() => a.sessions.load?.(session.id) !== undefined)
  t.like(await a.sessions.commit(session.set('text', 'x'.repeat(40_000))), { outcome: 'unknown' })
  await t.throwsAsync(async () => a.sessions.commit(session.set('text', 'y'.repeat(40_000))), {
    code: 'SESSION_UNAVAILABLE',
  })
  t.regex(String(a.sessions.find(session.id)?.get('text')), /^x+$/)
})

test.serial('a Redis that hangs is like none, and goes on where it was', async t => {
  const { redis, member } = await redisGroup(t)
  const [a, b] = await Promise.all([member('a'), member('b')])
  const session = a.sessions.create({ deferred: true })
  await a.sessions.commit(session.set('n', 1))
  t.is((await open(b, session.id))?.get('n'), 1)
  process.kill(redis.pid as number, 'SIGSTOP')
  t.like(await a.sessions.commit(session.set('n', 2)), { outcome: 'unknown' })
  t.like(await a.sessions.commit(session.set('m', 3)), { outcome: 'unknown' })
  t.is(await a.sessions.load?.(session.id), 'stale')
  process.kill(redis.pid as number, 'SIGCONT')
  while ((await open(b, session.id))?.get('m') !== 3) await new Promise(resolve => setImmediate(resolve))
  t.is(b.sessions.find(session.id)?.get('n'), 2)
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
  await admin.restore(key, 0, replica, 'REPLACE')
  await admin.multi().hset(key, 'm', 'x').hincrby(key, '~v', 1).exec()
  gate.open()
  for (const cluster of [a, b]) {
    while ((await cluster.sessions.load?.(session.id)) === 'stale') await new Promise(resolve => setImmediate(resolve))
    t.is(cluster.sessions.find(session.id)?.get('n'), 1)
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

test.serial(
  'without tracking no copy is shown in an outage, because it may be of a session that has ended',
  async t => {
    const { gate, member } = await redisGroup(t)
    const a = await member('a', { home: { tracking: false } })
    const session = a.sessions.create({ deferred: true }).set('n', 1)
    await a.sessions.commit(session)
    gate.shut()
    await t.throwsAsync(open(a, session.id), { code: 'SESSION_UNAVAILABLE' })
  },
)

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
  await a.sessions.commit(session.set('first', 'a'))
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
