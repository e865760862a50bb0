import test from 'ava'
import { type Cluster, createCluster } from '../../lib/index.js'
import { SimCluster } from '../../lib/testing/sim-cluster.js'
import { SimCore } from '../helpers/sim-core.js'

const SESSIONS = 3_000
const IDLE_S = 10
const NAMES = ['a', 'b', 'c']

test('on one slow core thousands of sessions expire at once, step by step, and live writes go on', async t => {
  const cluster = new SimCluster<Cluster>({
    seed: 1,
    launch: ({ name, runtime }) => createCluster({ name, runtime }),
  })
  const members = await cluster.started(...NAMES)
  await cluster.runUntil(() => members.every(member => member.members.length === 2), { within: 10_000 })
  const live = members[0]!.sessions.create()
  await cluster.run(1_000)
  for (let i = 0; i < SESSIONS; i += 100) {
    for (let j = i; j < i + 100; j++) {
      const { sessions } = members[j % members.length]!
      void sessions.commit(sessions.create({ maxInactiveInterval: IDLE_S }))
    }
    await cluster.run(10)
  }
  // Some twenty times slower than an ordinary one.
  const core = new SimCore(cluster.sim, 10)
  for (const { runtime } of cluster.members) runtime.process.core = core

  const waits: number[] = []
  const sizes: number[] = []
  const { sessions } = members[0]!
  for (let second = 0; second < 50; second++) {
    const startedAt = cluster.sim.now
    void sessions.commit(sessions.find(live.id)!.set('second', second))!.then(() => {
      waits.push(cluster.sim.now - startedAt)
    })
    await cluster.run(1_000)
    sizes.push(sessions.size)
  }
  t.is(sizes.at(-1), 1)
  t.true(Math.max(...waits) < 1_000, `a write took ${Math.max(...waits)} ms`)
})
