import test, { type ExecutionContext } from 'ava'
import { AdminService } from '../../lib/admin/index.js'
import {
  type Channel,
  type Cluster,
  createChannel,
  createCluster,
  dispatch,
  type Interceptor,
} from '../../lib/index.js'
import { loopbackGroup, MULTICAST_PROBLEM, until } from '../helpers/loopback-cluster.js'
import { patientRuntime } from '../helpers/patient-runtime.js'

/** Without the problems that any member has on a busy machine. */
function notBusy(problems: readonly string[]): string[] {
  return problems.filter(problem => !/is overloaded|has stalled/.test(problem))
}

/** A member, and a process that has only a channel. */
async function memberAndTool(t: ExecutionContext): Promise<{ a: Cluster; channel: Channel }> {
  const receiver = { address: '127.0.0.1', port: 0 }
  const runtime = patientRuntime()
  const a = await createCluster({ name: 'a', runtime, membership: { service: 'static' }, receiver })
  t.teardown(() => a.leave())
  AdminService.of(a)
  const members = [`127.0.0.1:${a.channel.local.port}`]
  const channel = createChannel({ name: 'tool', runtime, membership: { service: 'static', members }, receiver })
  t.teardown(() => channel.stop())
  await channel.start()
  await until(() => channel.members.length === 1 && a.members.length === 1)
  return { a, channel }
}

test('one member tells how all members are', async t => {
  const join = loopbackGroup(t)
  // A member without a list would report refused multicast as a problem.
  const [a, b] = await Promise.all([
    join('a', { membership: { service: MULTICAST_PROBLEM ? 'static' : 'multicast' } }),
    join('b'),
  ])
  const service = AdminService.of(a)
  t.is(AdminService.of(a), service)
  AdminService.of(b)
  for (let n = 0; n < 5; n++) a.sessions.create({ attributes: [['n', n]] })
  await until(() => b.sessions.size === 5)
  const report = await service.report()
  t.deepEqual(notBusy(report.problems), [])
  t.is(report.sessions, 5)
  t.deepEqual(
    report.members.map(({ name, behind, status }) => [name, behind, status?.state, status?.sessions, status?.writes]),
    [
      ['a', 0, 'ready', 5, 5],
      ['b', 0, 'ready', 5, 0],
    ],
  )
})

test('a process with only a channel can ask, and is no trouble to the others', async t => {
  const { a, channel } = await memberAndTool(t)
  const session = a.sessions.create({ attributes: [['cart', ['tea']]] })
  const service = AdminService.of(channel)
  const report = await service.report()
  t.deepEqual([notBusy(report.problems), report.members.map(({ name }) => name)], [[], ['a']])
  const { sessions } = await service.sessions({ idPrefix: session.id.slice(0, 4), attributes: true })
  t.deepEqual(sessions[0]?.attributes, { cart: "[ 'tea' ]" })
  t.false(JSON.stringify(sessions).includes(session.id))
  t.true(await service.endSession(sessions[0]!.ref))
  t.is(a.sessions.size, 0)
  t.false(await service.endSession(sessions[0]!.ref))
  const own = await AdminService.of(a).report()
  t.deepEqual([notBusy(own.problems), own.members.map(({ name }) => name)], [[], ['a']])
  t.true((await service.endUser('ann')).confirmed, 'there is no other server that could confirm it')
})

test('the report names a member that lacks changes', async t => {
  let isDeaf = false
  const deafness: Interceptor = {
    name: 'deafness',
    receive: (message, from, next) => (isDeaf && message.topic === '~sessions' ? 'applied' : next(message, from)),
  }
  const join = loopbackGroup(t)
  const [a, b] = await Promise.all([join('a'), join('b', { interceptors: [deafness, dispatch()] })])
  AdminService.of(b)
  isDeaf = true
  for (let n = 0; n < 500; n++) a.sessions.create()
  const { members, problems } = await AdminService.of(a).report()
  t.deepEqual(
    members.map(({ name, behind }) => [name, behind]),
    [
      ['a', 0],
      ['b', 500],
    ],
  )
  t.true(problems.includes('b lacks 500 writes of the others'), problems.join())
})

test('a member says so if it does not know a question, and ignores what it does not know of one', async t => {
  const { channel } = await memberAndTool(t)
  const rpc = channel.rpc('~admin')
  const ask = async (request: unknown): Promise<unknown> => (await rpc.request(request)).replies[0]?.value
  t.deepEqual(await ask({ ask: 'future' }), { problem: 'failed: it does not know the request "future"' })
  t.deepEqual(await ask({ ask: 'events', limit: 1, future: 1 }), {
    answer: [{ ...((await ask({ ask: 'events', limit: 1 })) as { answer: object[] }).answer[0] }],
  })
  for (const request of [
    undefined,
    7,
    'events',
    { ask: 'toString' },
    { ask: 'endUser' },
    { ask: 'events', limit: 1e9 },
  ]) {
    t.regex(JSON.stringify(await ask(request)), /^\{"problem":"/, JSON.stringify(request))
  }
})
