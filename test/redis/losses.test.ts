import { once } from 'node:events'
import test from 'ava'
import { RedisProcess } from '../../bench/redis-process.js'
import { until } from '../helpers/loopback-cluster.js'
import { clientOf, gridGroup, open } from './grid-group.js'

test.serial('a server that ends while changes wait loses only these, and a warning counts them', async t => {
  const { gate, redis, member } = await gridGroup(t)
  const [a, b] = await Promise.all([member('a'), member('b', { home: { client: clientOf('redis', redis.port) } })])
  const session = a.sessions.create({ deferred: true })
  await a.sessions.commit(session.set('n', 1))
  gate.shut()
  await once(process, 'warning')
  t.like(await a.sessions.commit(session.set('n', 2)), { outcome: 'unknown' })
  const [[warning]] = await Promise.all([once(process, 'warning'), a.leave()])
  t.regex(warning.message, /last changes of 1 sessions/)
  t.is((await open(b, session.id))?.get('n'), 1)
})

test.serial('if Redis restarts without its data, the sessions end, and new ones work', async t => {
  const { redis, admin, member } = await gridGroup(t)
  admin.disconnect()
  const a = await member('a')
  const session = a.sessions.create({ deferred: true })
  await a.sessions.commit(session.set('n', 1))
  await redis.stop()
  await until(() => a.stats().redis?.problem !== undefined)
  const again = await RedisProcess.start(redis.port)
  t.teardown(() => again?.stop())
  await until(() => a.stats().redis?.problem === undefined)
  t.is(await open(a, session.id), undefined)
  t.like(await a.sessions.commit(a.sessions.create({ deferred: true }).set('n', 1)), { outcome: 'met' })
})

test.serial('if all servers restart, sessions stay and sign-ons end', async t => {
  const { member } = await gridGroup(t)
  const a = await member('a')
  const [plain, signedOn] = [a.sessions.create({ deferred: true }), a.sessions.create({ deferred: true })]
  await a.users.login(plain, 'ann')
  await a.users.login(signedOn, 'bob', { signOn: true })
  const signOn = a.users.signOnOf(signedOn) ?? ''
  t.is(a.users.signedOn(signOn), 'bob')
  await a.leave()
  const b = await member('b')
  t.is((await open(b, plain.id))?.principal, 'ann')
  t.is(b.users.signedOn(signOn), undefined)
})

test.serial('a forced logout needs as many copies as a write', async t => {
  const { member } = await gridGroup(t)
  const a = await member('a', { sessions: { copies: 2, ackTimeoutMs: 100 } })
  await a.users.login(a.sessions.create({ deferred: true }), 'ann')
  t.like(await a.users.endAll('ann'), { outcome: 'short', wanted: 2, applied: 1 })
})
