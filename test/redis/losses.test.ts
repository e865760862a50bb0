import { once } from 'node:events'
import { setTimeout as delay } from 'node:timers/promises'
import test from 'ava'
import { createClient } from 'redis'
import { RedisProcess } from '../../bench/harness/redis-process.js'
import { sessionOf } from '../../lib/http/express-session.js'
import { Browser } from '../conformance/adapter-suite.js'
import { serveDropIn } from '../conformance/drop-in.js'
import { until } from '../helpers/loopback-cluster.js'
import { clientOf, open, redisGroup } from './redis-group.js'

test.serial('a server that leaves warns of the changes that Redis has not confirmed', async t => {
  const { gate, redis, member } = await redisGroup(t)
  const [a, b] = await Promise.all([member('a'), member('b', { home: { client: clientOf('redis', redis.port) } })])
  const session = a.sessions.create({ deferred: true })
  await a.sessions.commit(session.set('n', 1))
  gate.shut()
  await once(process, 'warning')
  const failed = t.throwsAsync(async () => a.sessions.commit(session.set('n', 2)), { code: 'SESSION_UNAVAILABLE' })
  const [[warning]] = await Promise.all([once(process, 'warning'), a.leave(), failed])
  t.regex(warning.message, /last changes of 1 sessions/)
  t.is((await open(b, session.id))?.get('n'), 1)
})

test.serial('if Redis restarts without its data, the sessions end, and new ones work', async t => {
  const { redis, admin, member } = await redisGroup(t)
  admin.disconnect()
  const a = await member('a')
  const session = a.sessions.create({ deferred: true })
  await a.sessions.commit(session.set('n', 1))
  await redis.stop()
  await until(() => a.stats().database?.problem !== undefined)
  const again = await RedisProcess.start(redis.port)
  t.teardown(() => again?.stop())
  await until(() => a.stats().database?.problem === undefined)
  t.is(await open(a, session.id), undefined)
  t.like(await a.sessions.commit(a.sessions.create({ deferred: true }).set('n', 1)), { outcome: 'met' })
})

test.serial('if all servers restart, sessions stay and sign-ons end', async t => {
  const { member } = await redisGroup(t)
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
  const { member } = await redisGroup(t)
  const a = await member('a', { sessions: { copies: 2, ackTimeoutMs: 100 } })
  await a.users.login(a.sessions.create({ deferred: true }), 'ann')
  t.like(await a.users.endAll('ann'), { outcome: 'short', wanted: 2, applied: 1 })
  t.is(a.stats().database?.problem, 'only 0 of 1 replicas confirm writes in time')
})

test.serial('a password that is wrong or missing fails each write, and one that is not needed does not', async t => {
  const { redis, admin, member } = await redisGroup(t)
  const write = async (name: string, login: string): Promise<unknown> => {
    const { sessions } = await member(name, {
      home: { client: createClient({ url: `redis://${login}127.0.0.1:${redis.port}` }) },
    })
    return await sessions.commit(sessions.create({ deferred: true }).set('n', 1))
  }
  t.like(await write('needless', ':word@'), { outcome: 'met' })
  await admin.config('SET', 'requirepass', 'sesame')
  await Promise.all(
    [write('wrong', ':word@'), write('missing', '')].map(one => t.throwsAsync(one, { code: 'SESSION_UNAVAILABLE' })),
  )
})

test.serial('a logout reaches a member to which Redis sends no notice', async t => {
  const { member } = await redisGroup(t, ['--tracking-table-max-keys', '10'])
  const [a, b] = await Promise.all([member('a'), member('b')])
  const all = Array.from({ length: 50 }, () => a.sessions.create({ deferred: true }).set('user', 'ann'))
  await Promise.all(all.map(session => a.sessions.commit(session)))
  await Promise.all(all.map(({ id }) => open(b, id)))
  await Promise.all(all.map(async ({ id }) => (await open(a, id))?.invalidate()))
  await delay(2_002)
  t.deepEqual([...new Set(await Promise.all(all.map(({ id }) => open(b, id))))], [undefined])
})

test.serial('if Redis refuses writes, a session that needs a renewal can still be read', async t => {
  const { admin, member } = await redisGroup(t)
  const [a, b] = await Promise.all([member('a'), member('b', { home: { prefix: 'new:', fallbackPrefix: 'tl:' } })])
  const session = a.sessions.create({ deferred: true }).set('user', 'ann')
  await a.sessions.commit(session)
  for (const key of await admin.keys('tl:{*')) await admin.pexpire(key, 60_000)
  await admin.config('SET', 'min-replicas-to-write', 1)
  for (const reader of [b, await member('c')]) t.is((await open(reader, session.id))?.get('user'), 'ann')
})

test.serial('a login that a full Redis refuses leaves the earlier session as it was', async t => {
  const { admin, member } = await redisGroup(t)
  const port = await serveDropIn(t, { cluster: await member('a'), onError() {} }, async (req, bag) => {
    if (req.path === '/cart') bag.cart = 'tea'
    if (req.path === '/login') await sessionOf(req).login('ann', { keep: ['cart'] })
    return `${sessionOf(req).principal} ${bag.cart}`
  })
  const browser = new Browser(port)
  await browser.get('/cart')
  await admin.config('SET', 'maxmemory', '1')
  t.is((await browser.get('/login')).status, 503)
  await admin.config('SET', 'maxmemory', '0')
  t.is((await browser.get('/')).text, '"undefined tea"')
})
