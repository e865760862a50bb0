import test from 'ava'
import { AdminService } from '../../../lib/admin/index.js'
import { createCluster } from '../../../lib/index.js'
import { SimCluster } from '../../../lib/testing/index.js'

test('an administrator sees and ends sessions of which each member holds only some', async t => {
  const group = new SimCluster({
    seed: 1,
    launch: ({ name, runtime }) => createCluster({ name, runtime, sessions: { manager: 'backup' } }),
  })
  const members = await group.started('a', 'b', 'c', 'd')
  const isPartitioned = (): boolean => members.every(member => member.stats().placement?.incomplete === 0)
  await group.runUntil(() => members.every(member => member.members.length === 3) && isPartitioned(), {
    within: 60_000,
  })
  /** Lets virtual time go on until the answer is there. */
  const result = async <T>(answer: Promise<T>): Promise<T> => {
    let isThere = false
    void answer.finally(() => (isThere = true)).catch(() => {})
    await group.runUntil(() => isThere, { within: 20_000 })
    return await answer
  }
  const ids = Array.from({ length: 100 }, (_, n) => {
    const session = members[n % 4]!.sessions.create({ attributes: [['n', n]] })
    void members[n % 4]!.users.login(session, n % 2 === 0 ? 'ada' : 'grace')
    return session.id
  })
  await group.run(2_000)
  const service = AdminService.of(members[0]!)
  t.is((await result(service.report())).sessions, 100)
  t.is((await result(service.sessions({ principal: 'ada', limit: 500 }))).sessions.length, 50)
  for (const id of ids.slice(0, 8)) {
    const { sessions } = await result(service.sessions({ idPrefix: id.slice(0, 12) }))
    t.is(sessions.length, 1)
    t.true(await result(service.endSession(sessions[0]!.ref)))
  }
  await group.run(1_000)
  t.is((await result(service.report())).sessions, 92)
  const { sessions, confirmed } = await result(service.endUser('grace'))
  t.deepEqual([sessions, confirmed], [46, true])
  await group.run(3_000)
  t.is((await result(service.report())).sessions, 46)
})
