import test from 'ava'
import { AdminService } from '../../lib/admin/index.js'
import { until } from '../helpers/loopback-cluster.js'
import { hidesIds } from '../helpers/session-ids.js'
import { redisGroup } from './redis-group.js'

test('an administrator finds and ends sessions that no member has used', async t => {
  const { member, admin } = await redisGroup(t)
  const before = await member('before')
  const sessions = await Promise.all(
    ['ada', 'ada', 'grace', '*'].map(async user => {
      const session = before.sessions.create({ attributes: [['cart', ['tea']]], maxInactiveInterval: 600 })
      await before.users.login(session, user)
      return session
    }),
  )
  await before.drain({ graceMs: 0 })
  const [a, b] = await Promise.all([member('a'), member('b')])
  t.deepEqual(a.holders(sessions[0]!.id), [])
  const service = AdminService.of(a)
  const ada = await service.sessions({ principal: 'ada', attributes: true })
  t.deepEqual(
    ada.sessions.map(({ principal, attributes, members }) => [principal, attributes, members]),
    Array(2).fill(['ada', { cart: "[ 'tea' ]" }, []]),
  )
  const all = await service.sessions()
  t.deepEqual([all.sessions.length, all.more], [4, false])
  t.is((await service.sessions({ limit: 2 })).more, true)
  t.deepEqual((await service.sessions({ idPrefix: '*' })).sessions, [])
  for (const { id } of sessions) t.false(JSON.stringify(all).includes(id), 'whoever knows the id can use the session')

  const [, , { id } = { id: '' }] = sessions
  const [key = ''] = await admin.keys(`*${id}`)
  await admin.pexpire(key, 300_000)
  const [found] = (await service.sessions({ idPrefix: id.slice(0, 12) })).sessions
  t.true((await admin.pttl(key)) <= 300_000, 'to look at a session is no use')
  t.true(await AdminService.of(b).endSession(found?.ref ?? ''), 'another member asks the one that has listed it')
  t.is((await service.sessions({ idPrefix: id })).sessions.length, 0)
  t.deepEqual(await service.endUser('ada'), { sessions: 2, confirmed: true })
  t.is((await service.sessions()).sessions.length, 1)
  const { members } = await service.report()
  t.deepEqual(
    members.map(({ status }) => status?.isInGrid),
    [true, true],
  )
})

test('without Redis, an administrator sees the copies, and that there may be more', async t => {
  const { member, gate } = await redisGroup(t)
  const a = await member('a')
  a.sessions.create({ attributes: [['cart', 1]] })
  const service = AdminService.of(a)
  await until(async () => (await service.sessions()).sessions.length === 1)
  gate.shut()
  const { sessions, more, problems } = await service.sessions()
  t.deepEqual([sessions.length, more], [1, true])
  t.regex(String(problems), /^a cannot search Redis/)
})

test('the list begins with the sessions that were used last, and listing is no use', async t => {
  const { member, admin } = await redisGroup(t)
  const before = await member('before')
  const ids = Array.from(
    { length: 20 },
    () => before.sessions.create({ attributes: [['n', 1]], maxInactiveInterval: 36_000 }).id,
  )
  await before.drain({ graceMs: 0 })
  for (const [at, id] of ids.entries()) {
    const [key = ''] = await admin.keys(`*${id}`)
    await admin.pexpire(key, 39_000_000 - at * 600_000)
  }
  const [a, b] = await Promise.all([member('a'), member('b')])
  await b.sessions.load?.(ids[3]!)
  b.sessions.find(ids[3]!)?.touch()
  for (const asker of [a, b]) {
    const { sessions } = await AdminService.of(asker).sessions({ limit: 3 })
    t.deepEqual(
      sessions.map(({ id }) => id),
      [3, 0, 1].map(at => `${ids[at]?.slice(0, 8)}…`),
    )
  }
})

test('the permission read learns no more of a session id than the list shows', async t => {
  await hidesIds(t, await (await redisGroup(t)).member('a'))
})
