import test, { type ExecutionContext } from 'ava'
import { type Cluster, type ClusterOptions, createCluster, type SendReceipt } from '../../../lib/index.js'
import { tomcatHome } from '../../../lib/integrations/tomcat/index.js'
import { StoredWrites } from '../../../lib/replication/stored-writes.js'
import { SimCluster } from '../../../lib/testing/sim-cluster.js'
import { leave, settled } from '../../simulation/counters.js'

type Sessions = NonNullable<ClusterOptions['sessions']>

async function group(t: ExecutionContext, sessionsOf: (name: string) => Sessions, ...names: string[]) {
  const sim = new SimCluster<Cluster>({
    seed: 1,
    launch: ({ name, runtime }) => createCluster({ name, runtime, sessions: sessionsOf(name) }),
  })
  t.teardown(() => leave(sim))
  const [a, b] = (await sim.started('a', 'b', ...names)) as [Cluster, Cluster]
  await sim.run(1_000)
  return { sim, a, b }
}

function summary(receipt: SendReceipt | undefined): string {
  return [receipt?.outcome, ...(receipt?.faulty ?? []).map(({ member, reason }) => `${member.name} ${reason}`)].join()
}

const backup = (location: string): Sessions => ({ manager: 'backup', location, partitions: 2 })
const tomcat = (): Sessions => ({ home: tomcatHome({ context: '' }) })

for (const [writer, sessionsOf, ...more] of [
  ['an owner', backup],
  ['a member without a copy', (name: string) => ({ ...backup(name), ...(name === 'a' && { weight: 0 }) }), 'c'],
  ['a member of a Tomcat cluster', tomcat],
] as const) {
  test(`the receipt of ${writer} names the member that has not acknowledged`, async t => {
    const { sim, a } = await group(t, sessionsOf, ...more)
    const write = async (): Promise<string> =>
      summary(await settled(sim, a.sessions.commit(a.sessions.create({ deferred: true }).set('n', 1))))
    t.is(await write(), 'met')
    sim.pause('b')
    t.is(await write(), 'unknown,b timeout')
    sim.resume('b')
  })
}

test('the receipt of a write to disks names the members that have not stored it', async t => {
  const { sim, a, b } = await group(t, () => ({}))
  const present = { own: [], others: [b.channel.local.id] }
  const writes = (cluster: Cluster, isStored: boolean): StoredWrites =>
    new StoredWrites({
      clock: sim.member(cluster.name).runtime.clock,
      persistence: { stored: async () => isStored },
      copy: { written: { origin: 'a', seq: 1 }, awaited: { present }, hasAllUpTo: () => true },
      members: () => cluster.members,
      openRpc: (handler: never) => cluster.channel.rpc('stored', handler),
    } as never)
  writes(b, false)
  const receipt = writes(a, true).receipt({ outcome: 'met', wanted: 1, received: 1, applied: 1, faulty: [] }, 1, 100)
  t.is(summary(await settled(sim, receipt)), 'unknown,b timeout')
})

test('in a Tomcat cluster, endAll names a silent member', async t => {
  const { sim, a } = await group(t, tomcat)
  sim.pause('b')
  await sim.run(4_000)
  t.is(summary(await settled(sim, a.users.endAll('ann'))), 'unknown,b timeout')
  sim.resume('b')
})

test('in a Tomcat cluster, endAll is met across a pause of this process', async t => {
  const { sim, a, b } = await group(t, tomcat)
  // It begins just before the pause, or right after it.
  for (const beginsMs of [0, 0, 10, 10]) {
    await settled(sim, a.users.login(a.sessions.create(), 'ann'))
    const receipt = new Promise<SendReceipt>(done =>
      sim.member('a').runtime.clock.setTimer(beginsMs, () => done(a.users.endAll('ann'))),
    )
    await sim.run(0)
    await sim.run(0)
    sim.pause('a')
    // b acknowledges, but its next heartbeat comes only after a has read that.
    await sim.run(5)
    sim.pause('b')
    await sim.run(4_000)
    sim.resume('a')
    await sim.run(50)
    sim.resume('b')
    t.is(summary(await settled(sim, receipt)), 'met')
    t.is(b.users.count('ann'), 0)
    await sim.run(1_000)
  }
})
