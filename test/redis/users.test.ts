import test from 'ava'
import type { Cluster, Session, SessionEndedError } from '../../lib/index.js'
import { signOnWithoutGroup } from '../conformance/separate-servers.js'
import { until } from '../helpers/loopback-cluster.js'
import { redisGroup } from './redis-group.js'

async function login(cluster: Cluster, principal: string, signOn = false): Promise<Session> {
  const session = cluster.sessions.create({ attributes: [['at', cluster.name]] })
  await cluster.users.login(session, principal, { signOn })
  return session
}

async function exists(cluster: Cluster, { id, writeToken = '' }: Session): Promise<boolean> {
  await cluster.sessions.load?.(id, [writeToken])
  return cluster.sessions.find(id) !== undefined
}

/** A member with a copy learns of the end a moment later. */
async function untilGone(cluster: Cluster, session: Session): Promise<void> {
  while (await exists(cluster, session)) await new Promise(resolve => setImmediate(resolve))
}

test.serial('the sessions of a user are listed and ended wherever they are used', async t => {
  const { member } = await redisGroup(t)
  const [a, b, c] = await Promise.all([member('a'), member('b'), member('c')])
  const [first, second, other] = [await login(a, 'ann'), await login(b, 'ann'), await login(b, 'bob')]
  const { sessions } = await c.users.listSessions('ann')
  t.deepEqual(
    sessions.map(({ id }) => id),
    [second.id, first.id],
  )
  t.deepEqual((await c.users.listPrincipals()).principals, [
    { principal: 'ann', sessions: 2 },
    { principal: 'bob', sessions: 1 },
  ])
  t.like(await c.users.endAll('ann'), { outcome: 'met' })
  for (const session of [first, second]) await untilGone(a, session)
  t.true(await exists(a, other))
  t.deepEqual((await c.users.listSessions('ann')).sessions, [])
})

test.serial('a user can end all other sessions', async t => {
  const { member } = await redisGroup(t)
  const [a, b] = await Promise.all([member('a'), member('b')])
  const [mine, other] = [await login(a, 'ann'), await login(b, 'ann')]
  await a.users.endAll('ann', { except: mine })
  t.true(await exists(b, mine))
  await untilGone(b, other)
})

test.serial('a limit holds for logins on all members', async t => {
  const { member } = await redisGroup(t)
  const users = { maxSessions: 1 }
  const [a, b] = await Promise.all([member('a', { users }), member('b', { users })])
  const first = await login(a, 'ann')
  const { signal } = first
  const second = await login(b, 'ann')
  await until(() => signal.aborted)
  t.is((signal.reason as SessionEndedError).why, 'limit')
  await untilGone(b, first)
  t.true(await exists(a, second))
  const third = a.sessions.create({ attributes: [['n', 1]] })
  await t.throwsAsync(async () => a.users.login(third, 'ann', { whenFull: 'refuse' }), { code: 'LOGIN_REFUSED' })
  t.true(await exists(a, second))
})

test.serial('a logout ends all sessions of the sign-on, also those that no member has in memory', async t => {
  const { member } = await redisGroup(t)
  const [a, b] = await Promise.all([member('a'), member('b', { home: { cachedSessions: 1 } })])
  const shop = await login(a, 'ann', true)
  const id = a.users.signOnOf(shop) as string
  await until(() => b.users.signedOn(id) === 'ann')
  const forum = b.sessions.create({ attributes: [['n', 1]] })
  t.is(b.users.join(forum, id), 'ann')
  await b.sessions.commit(forum)
  await b.sessions.commit(b.sessions.create({ deferred: true }).set('n', 2))
  await until(() => b.sessions.find(forum.id) === undefined)
  t.true(await exists(b, forum))
  await a.users.logout(shop)
  await until(() => b.users.signedOn(id) === undefined)
  for (const cluster of [a, b]) await untilGone(cluster, forum)
})

test.serial('a sign-on does not undo a logout on a server outside of the group', async t => {
  await signOnWithoutGroup(t, (await redisGroup(t)).member)
})
