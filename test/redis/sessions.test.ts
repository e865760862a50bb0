import test from 'ava'
import type { Cluster, Session, SessionEndedError } from '../../lib/index.js'
import { until } from '../helpers/loopback-cluster.js'
import { PACKAGES, redisGroup, scriptCalls } from './redis-group.js'

/** Loads a session as a request does whose client knows of these writes. */
async function open(cluster: Cluster, id: string, ...tokens: (string | undefined)[]): Promise<Session | undefined> {
  await cluster.sessions.load?.(
    id,
    tokens.filter(token => token !== undefined),
  )
  return cluster.sessions.find(id)
}

for (const client of PACKAGES) {
  test.serial(
    `${client}: each member sees what the others wrote, and reads of an unchanged session cost nothing`,
    async t => {
      const { admin, member } = await redisGroup(t)
      const [a, b] = await Promise.all([member('a', { client }), member('b', { client })])
      const first = a.sessions.create({ attributes: [['cart', [1, 2]]] })
      first.set('name', 'Ann')
      t.like(await a.sessions.commit(first), { outcome: 'met', applied: 1 })
      const second = await open(b, first.id, first.writeToken)
      t.deepEqual(
        [...(second?.entries() ?? [])],
        [
          ['cart', [1, 2]],
          ['name', 'Ann'],
        ],
      )
      const before = await scriptCalls(admin)
      for (let n = 0; n < 100; n++) t.is(b.sessions.load?.(first.id, [first.writeToken ?? '']), undefined)
      t.is(await scriptCalls(admin), before)
      second?.set('cart', [3])
      await b.sessions.commit(second as Session)
      t.is(await scriptCalls(admin), before + 1, 'a write is one round trip')
      t.deepEqual((await open(a, first.id, second?.writeToken))?.get('cart'), [3])
    },
  )
}

test.serial('parallel writes on several members lose nothing', async t => {
  const { member } = await redisGroup(t)
  const members = await Promise.all(['a', 'b', 'c'].map(name => member(name)))
  const [a] = members as [Cluster]
  const first = a.sessions.create({ attributes: [['n', 0]] })
  const { id } = first
  const names = Array.from({ length: 60 }, (_, n) => `n${n}`)
  const tokens = await Promise.all(
    names.map(async (name, n) => {
      const cluster = members[n % members.length] as Cluster
      const session = (await open(cluster, id, first.writeToken)) as Session
      session.set(name, n)
      t.like(await cluster.sessions.commit(session), { outcome: 'met' })
      return session.writeToken
    }),
  )
  for (const cluster of members) {
    t.deepEqual((await open(cluster, id, ...tokens))?.names().sort(), ['n', ...names].sort())
  }
})

test.serial('a logout is final, whatever other members still write', async t => {
  const { admin, member } = await redisGroup(t)
  const [a, b] = await Promise.all([member('a'), member('b')])
  const session = a.sessions.create({ attributes: [['n', 1]] })
  const late = (await open(b, session.id, session.writeToken)) as Session
  const ended = new Promise(resolve => b.sessions.once('destroyed', resolve))
  await session.invalidate()
  late.set('n', 2)
  await b.sessions.commit(late)
  t.is(await open(b, session.id), undefined)
  t.is(await open(a, session.id), undefined)
  t.like(await ended, { id: session.id, reason: 'invalidated', cause: 'remote' })
  t.is(b.sessions.create({ id: session.id, attributes: [['n', 3]] }).get('n'), 3)
  await until(() => b.sessions.find(session.id) === undefined)
  t.deepEqual(await admin.hkeys((await admin.keys('tl:{*'))[0] ?? ''), ['~end'])
})

test.serial('a member that watches a session learns why it ended', async t => {
  const { member } = await redisGroup(t)
  const [a, b] = await Promise.all([member('a'), member('b')])
  const session = a.sessions.create({ attributes: [['n', 1]] })
  await a.users.login(session, 'ann')
  const { signal } = (await open(b, session.id, session.writeToken)) as Session
  await a.users.logout(session)
  await until(() => signal.aborted)
  t.is((signal.reason as SessionEndedError).why, 'logout')
})

test.serial('a new id at login takes the writes along that are still made under the old one', async t => {
  const { member } = await redisGroup(t)
  const [a, b] = await Promise.all([member('a'), member('b')])
  const session = a.sessions.create({ attributes: [['cart', 1]] })
  const running = (await open(b, session.id, session.writeToken)) as Session
  const { id } = session
  await a.users.login(session, 'ann')
  t.not(session.id, id)
  running.set('seen', true)
  t.like(await b.sessions.commit(running), { outcome: 'met' })
  t.is(await open(b, id), undefined)
  t.true(b.sessions.isFormerId(id), 'a request with the old id must not begin a session in place of the login')
  for (const cluster of [a, b]) {
    const now = await open(cluster, session.id, running.writeToken)
    t.deepEqual([now?.get('cart'), now?.get('seen'), now?.principal], [1, true, 'ann'])
  }
})

test.serial('a logout under the old id also ends the copy that its member has under the new one', async t => {
  const { member } = await redisGroup(t)
  const [a, b] = await Promise.all([member('a'), member('b')])
  const session = a.sessions.create({ attributes: [['cart', 1]] })
  const running = (await open(b, session.id, session.writeToken)) as Session
  await session.changeId()
  t.truthy(await open(b, session.id))
  await running.invalidate()
  t.is(await open(b, session.id), undefined)
})

test.serial('the database ends sessions that are unused, or as old as they may become', async t => {
  const { admin, member } = await redisGroup(t)
  const a = await member('a')
  const create = async (maxInactiveInterval: number, maxLifetime: number): Promise<Session> => {
    const session = a.sessions.create({ maxInactiveInterval, maxLifetime, deferred: true }).set('n', 1)
    await a.sessions.commit(session)
    return session
  }
  const [unused, old, eternal] = [await create(1, 0), await create(1_000, 1), await create(0, 0)]
  t.is((await admin.keys('tl:{*')).length, 3)
  const signals = [unused, old].map(({ signal }) => signal)
  await until(() => signals.every(({ aborted }) => aborted))
  for (const { reason } of signals) t.is((reason as SessionEndedError).why, 'expired')
  for (const { id } of [unused, old]) t.is(await open(a, id), undefined)
  t.is((await open(a, eternal.id))?.get('n'), 1)
  t.is(await admin.pttl((await admin.keys('tl:{*'))[0] ?? ''), -1)
})

test.serial('a write that the database refuses leaves the session as it was', async t => {
  const { admin, member } = await redisGroup(t)
  const [a, b] = await Promise.all([member('a'), member('b')])
  const session = a.sessions.create({ attributes: [['cart', 1]] })
  const { id } = (await open(b, session.id, session.writeToken)) as Session
  await admin.config('SET', 'maxmemory', '1')
  session.set('cart', 2).set('more', 'x').delete('name')
  await t.throwsAsync(async () => a.sessions.commit(session), { code: 'SESSION_UNAVAILABLE' })
  t.deepEqual([...(a.sessions.find(id)?.entries() ?? [])], [['cart', 1]])
  await admin.config('SET', 'maxmemory', '0')
  t.deepEqual([...((await open(b, id))?.entries() ?? [])], [['cart', 1]])
  const again = (await open(a, id)) as Session
  t.like(await a.sessions.commit(again.set('cart', 3)), { outcome: 'met' })
  t.is((await open(b, id, again.writeToken))?.get('cart'), 3)
})

test.serial('the cache is bounded', async t => {
  const { member } = await redisGroup(t)
  const a = await member('a', { home: { cachedSessions: 10 } })
  const sessions = Array.from({ length: 50 }, (_, n) => a.sessions.create({ attributes: [['n', n]] }))
  await until(() => a.sessions.size <= 10)
  for (const [n, { id }] of sessions.entries()) t.is((await open(a, id))?.get('n'), n)
  // The cache evicts after the turn, so that a request can read what it has loaded.
  await new Promise(resolve => setImmediate(resolve))
  t.true(a.sessions.size <= 10)
})

test.serial('a session whose key was deleted is gone at once, also for a client that has just begun it', async t => {
  const { admin, member } = await redisGroup(t)
  const [a, b] = await Promise.all([member('a'), member('b')])
  await until(() => b.members.length === 1)
  const session = a.sessions.create({ deferred: true })
  await a.users.login(session, 'ann')
  await admin.del(await admin.keys('tl:{*'))
  await b.sessions.load?.(session.id, [session.writeToken!])
  t.is(b.sessions.find(session.id), undefined)
})
