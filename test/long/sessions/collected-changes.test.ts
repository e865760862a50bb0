import test from 'ava'
import { type Cluster, createCluster, type SessionsOptions } from '../../../lib/index.js'
import { SimCluster } from '../../../lib/testing/sim-cluster.js'

const EVERY_MS = 10
const INTERVAL_MS = 300

async function started(sessions: SessionsOptions): Promise<SimCluster<Cluster>> {
  const sim = new SimCluster<Cluster>({
    seed: 1,
    launch: ({ name, runtime }) => createCluster({ name, runtime, sessions }),
  })
  await sim.started('a', 'b')
  await sim.runUntil(() => sim.members.every(({ node }) => node?.members.length === 1), { within: 20_000 })
  return sim
}

for (const manager of ['delta', 'backup'] as const) {
  test(`${manager}: a member that dies loses at most the changes of the last backupIntervalMs`, async t => {
    const sim = await started({ manager, backupIntervalMs: INTERVAL_MS })
    const [a, b] = [sim.node('a'), sim.node('b')]
    const { id } = a.sessions.create()
    let last = 0
    let lastSeen = 0
    let lostMost = 0
    for (; last < 200; last++) {
      const receipt = a.sessions.commit(a.sessions.find(id)!.set('n', last))
      t.is((await receipt)?.outcome, 'met', 'nobody waits')
      await sim.run(EVERY_MS)
      lastSeen = (b.sessions.find(id)?.get('n') as number | undefined) ?? 0
      lostMost = Math.max(lostMost, last - lastSeen)
    }
    sim.crash('a')
    await sim.run(10_000)
    t.is(b.sessions.find(id)?.get('n'), lastSeen)
    t.true(lostMost <= INTERVAL_MS / EVERY_MS + 2, `${lostMost} changes`)
    t.true(lostMost >= INTERVAL_MS / EVERY_MS / 2, `${lostMost} changes: they are sent one by one`)
    sim.crash('b')
  })
}

test('collected changes are sent earlier if enough sessions have changed, and before a member leaves', async t => {
  const sim = await started({ backupIntervalMs: 10_000, backupTrigger: 5 })
  const [a, b] = [sim.node('a'), sim.node('b')]
  for (let index = 0; index < 4; index++) a.sessions.create({ id: `${index}` })
  a.sessions.commit(a.sessions.find('0')!.set('n', 1))
  await sim.run(50)
  t.is(b.sessions.size, 0)
  a.sessions.create({ id: '4' })
  await sim.run(50)
  t.is(b.sessions.size, 5)
  a.sessions.create({ id: 'last' })
  await sim.run(20)
  t.is(b.sessions.size, 5)
  void a.leave()
  await sim.run(1_000)
  t.is(b.sessions.size, 6)
  sim.crash('b')
})

for (const manager of ['delta', 'backup'] as const) {
  test(`${manager}: changes wait for the whole backupIntervalMs, while other sessions are read and expire`, async t => {
    const sim = await started({ manager, backupIntervalMs: 10_000 })
    const [a, b] = [sim.node('a'), sim.node('b')]
    const [read, idle] = [20, 10].map(maxInactiveInterval => a.sessions.create({ maxInactiveInterval }).id)
    await sim.run(11_000)
    t.is(b.sessions.size, 2)
    const { id } = a.sessions.create()
    for (let step = 0; step < 10; step++) {
      a.sessions.commit(a.sessions.find(read!)!)
      await sim.run(999)
    }
    t.deepEqual([b.sessions.find(id), b.sessions.find(idle!)], [undefined, undefined])
    await sim.run(30)
    t.truthy(b.sessions.find(id))
    t.is(b.stats().replication.divergences, 0)
  })
}
