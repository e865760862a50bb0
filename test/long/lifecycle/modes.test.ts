import test from 'ava'
import { AdminService } from '../../../lib/admin/index.js'
import { createCommandChannel } from '../../../lib/cluster/create.js'
import { readyAnswer } from '../../../lib/http/index.js'
import { type Cluster, type ClusterOptions, createCluster, type SessionsOptions } from '../../../lib/index.js'
import { SimCluster } from '../../../lib/testing/sim-cluster.js'
import { createSimRuntime } from '../../../lib/testing/sim-runtime.js'
import { settled } from '../../simulation/counters.js'
import { answers, logIn, logOut, strangers } from '../../simulation/placement/outages.js'

const BACKUP = { manager: 'backup', partitions: 8 } as const
/** The options of the servers, and those of the clients. */
const TOPOLOGIES: Record<string, readonly [SessionsOptions, SessionsOptions]> = {
  delta: [{}, {}],
  backup: [BACKUP, BACKUP],
  'session servers': [BACKUP, { ...BACKUP, weight: 0 }],
  'backup, and a client with default options': [BACKUP, {}],
}

/** Members named `job…` are clients. They have the name of a server, as if they had loaded its configuration. */
async function groupOf(
  [ofServers, ofClients]: readonly SessionsOptions[],
  servers: readonly string[],
  more: ClusterOptions = {},
): Promise<SimCluster<Cluster>> {
  const sim = new SimCluster<Cluster>({
    seed: 1,
    launch: ({ name, runtime }) =>
      name.startsWith('job')
        ? createCluster({ ...more, name: 'a', mode: 'client', runtime, sessions: { ...ofClients, ...more.sessions } })
        : createCluster({ ...more, name, runtime, sessions: { ...ofServers, ...more.sessions } }),
  })
  await sim.started(...servers)
  await sim.run(5_000)
  return sim
}

async function logInAnn(sim: SimCluster<Cluster>, name: string): Promise<{ id: string; tokens: [] }> {
  const { sessions, users } = sim.node(name)
  const session = sessions.create({ deferred: true })
  await settled(sim, users.login(session, 'ann'))
  return { id: session.id, tokens: [] }
}

for (const [title, topology] of Object.entries(TOPOLOGIES)) {
  test(`${title}: a client reads and writes sessions, and endAll works`, async t => {
    const sim = await groupOf(topology, ['a', 'b', 'c'])
    const early = await logInAnn(sim, 'a')
    const sinceMs = sim.sim.now
    const [job] = await sim.started('job')
    t.true(sim.sim.now - sinceMs < 1_000, `${sim.sim.now - sinceMs} ms`)
    const ann = [early, await logInAnn(sim, 'b')]
    await sim.run(10)
    t.deepEqual(await answers(sim, 'job', ann), ['shown'])
    t.like(await settled(sim, job!.users.listPrincipals()), { isComplete: true, principals: [{ sessions: 2 }] })
    const own = await logIn(sim, 'job')
    t.like(await settled(sim, job!.users.endAll('ann')), { outcome: 'met' })
    t.deepEqual((await settled(sim, AdminService.of(job!).report())).problems, [])
    sim.crash('job')
    await sim.run(10)
    for (const name of 'abc') {
      t.deepEqual(await answers(sim, name, ann), ['absent'])
      t.deepEqual(await answers(sim, name, own), ['shown'])
    }
  })

  test(`${title}: clients and commands that run, hang or vanish change nothing for the servers`, async t => {
    const sim = await groupOf(topology, ['a', 'b'])
    const a = sim.node('a')
    const users = await logIn(sim, 'a')
    const open = ({ channel }: Cluster) => channel.on('message', () => {}).rpc('ask', () => 1)
    const [rpc] = [a, sim.node('b')].map(open)
    const observe = async (): Promise<unknown> => {
      const calls = [
        a.channel.send(1, { ack: 'applied' }),
        rpc!.request(1),
        a.users.endAll('bob', { copies: 'all' }),
        a.sessions.commit(a.sessions.create({ deferred: true }).set('n', 1), { copies: 'all' }),
      ]
      return [
        await settled(sim, Promise.all(calls), 100),
        users.map(({ id }) => a.holders(id)),
        await answers(sim, 'a', users),
        await answers(sim, 'a', strangers()),
        (await settled(sim, AdminService.of(a).report())).problems,
        readyAnswer(a).body,
      ]
    }
    const before = await observe()
    const command = createSimRuntime(sim.sim, sim.network, sim.host('terminal'))
    await settled(sim, createCommandChannel({ runtime: command }).start())
    for (const job of await sim.started('job1', 'job2')) open(job)
    await sim.run(10_000)
    t.is(a.members.length, 4)
    t.deepEqual(await observe(), before)
    sim.pause('job1')
    command.process.pause()
    sim.crash('job2', { powerLoss: true })
    for (const ms of [0, 3_000, 20_000]) {
      await sim.run(ms)
      t.deepEqual(await observe(), before, `after ${ms} ms`)
    }
  })

  test(`${title}: a client is no copy, and gives nothing to a new server`, async t => {
    const sim = await groupOf(topology, ['a'])
    await sim.started('job')
    const { sessions } = sim.node('a')
    t.like(await settled(sim, sessions.commit(sessions.create({ deferred: true }).set('n', 1))), { outcome: 'short' })
    t.like(await settled(sim, sim.node('a').drain({ graceMs: 0 })), { undelivered: 1 })
    const [b] = await sim.started('b')
    t.deepEqual([b!.sessions.size, readyAnswer(b!).status], [0, 200])
  })

  test(`${title}: a client is no voter and no leader`, async t => {
    const sim = await groupOf(topology, ['a', 'b'], { sessions: { quorum: 2 } })
    const [a, job] = [sim.node('a'), ...(await sim.started('job'))] as [Cluster, Cluster]
    t.true(job.sessions.hasQuorum)
    const leaders = [a.leader('pair', { quorum: 2 }), job.leader('pair', { quorum: 2 }), job.leader('own')]
    sim.crash('b')
    await sim.run(20_000)
    t.deepEqual([a.sessions.hasQuorum, job.sessions.hasQuorum], [false, false])
    t.false(leaders.some(({ isLeader }) => isLeader))
  })

  test(`${title}: a client outlives all servers, and its writes still count`, async t => {
    const sim = await groupOf(topology, ['s0', 's1'], { replication: { retireOriginAfterMs: 5_000 } })
    await sim.started('job')
    for (let n = 2; n < 7; n++) {
      await sim.started(`s${n}`)
      await settled(sim, sim.node(`s${n - 2}`).drain({ graceMs: 0 }))
      const ended = await logIn(sim, `s${n}`, `of ${n}`)
      await logOut(sim, `s${n}`, ended)
      await sim.run(10_000)
      t.deepEqual(await answers(sim, 'job', ended), ['absent'])
    }
    t.true(sim.lives.some(({ node }) => node!.stats().replication.originsClosed > 0))
    t.deepEqual(await answers(sim, 's6', await logIn(sim, 'job')), ['shown'])
  })

  test(`${title}: a client without a server starts soon, and its endAll is not confirmed`, async t => {
    const sim = await groupOf(topology, [])
    const job = sim.start('job')
    await sim.runUntil(() => job.node !== undefined, { within: 1_500 })
    t.like(await settled(sim, job.node!.users.endAll('ann')), { outcome: 'short' })
  })

  test(`${title}: standalone is ready at once, meets nobody, and needs no copies`, async t => {
    const sessions = { ...topology[1], quorum: 2, onShortfall: 'throw' } as const
    const sim = new SimCluster<Cluster>({
      seed: 1,
      launch: ({ name, runtime }) =>
        createCluster({ name, runtime, mode: 'standalone', sessions, membership: { members: ['10.0.0.1:4000'] } }),
    })
    const [a] = await sim.started('a', 'b')
    t.deepEqual([sim.sim.now, readyAnswer(a!).status], [0, 200])
    const ann = await logInAnn(sim, 'a')
    await sim.run(5_000)
    t.deepEqual([await answers(sim, 'a', [ann]), await answers(sim, 'b', [ann])], [['shown'], ['absent']])
    t.like(await settled(sim, a!.users.endAll('ann', { copies: 'all' })), { outcome: 'met' })
    t.like(sim.network.stats, { connects: 0, datagrams: 0 })
  })
}

test('a write of a client is confirmed by as many servers as that of a server', async t => {
  const sim = await groupOf([], ['a', 'b', 'c'])
  const { sessions } = (await sim.started('job'))[0]!
  t.like(await settled(sim, sessions.commit(sessions.create({ deferred: true }).set('n', 1))), { applied: 2 })
})

test('a client shares maps and counters, and its exit ends no session', async t => {
  const sim = await groupOf([], ['a', 'b'], { sessions: { expireSessionsOnShutdown: true } })
  const a = sim.node('a')
  const window = { windowMs: 3_600_000, exact: true } as const
  void a.map('prices').set('tea', 3)
  await settled(sim, a.counters('hits').ready)
  await settled(sim, a.counters('hits').add('ann', 1, window))
  const job = (await sim.started('job'))[0]!
  const users = await logIn(sim, 'job')
  await settled(sim, Promise.all([job.map('prices').ready, job.counters('hits').ready]))
  t.is(job.map('prices').get('tea'), 3)
  t.like(await settled(sim, job.counters('hits').add('ann', 1, window)), { count: 2 })
  void a.map('prices').set('tea', 4)
  await sim.runUntil(() => job.map('prices').get('tea') === 4, { within: 1_000 })
  void job.map('prices').set('rum', 9)
  t.like(await settled(sim, job.drain(), 500), { graceMs: 0, undelivered: 0 })
  t.deepEqual([a.map('prices').get('rum'), await answers(sim, 'a', users)], [9, ['shown']])
})
