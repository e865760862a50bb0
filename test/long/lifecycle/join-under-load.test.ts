import test from 'ava'
import { type Cluster, createCluster } from '../../../lib/index.js'
import { type Launch, SimCluster } from '../../../lib/testing/sim-cluster.js'
import { seeds } from '../../helpers/seed.js'

const SEEDS = 4
const WRITE_EVERY_MS = 20

/** What a restarted member lacked of the sessions that were acknowledged before its start. */
interface Run {
  readonly acknowledged: number
  readonly lacking: readonly string[]
  readonly readyAfterMs: number
}

/** Members b, c and d take new sessions all the time, and what goes to d is late; meanwhile a is started again. */
async function restart(seed: number, lateMs: number, apartMs: number): Promise<Run> {
  const acknowledged: string[] = []
  let wanted: readonly string[] = []
  let lacking: readonly string[] = []
  const launch = async ({ name, runtime, life }: Launch): Promise<Cluster> => {
    const cluster = await createCluster({ name, runtime })
    if (life > 1) lacking = wanted.filter(id => cluster.sessions.find(id) === undefined)
    return cluster
  }
  const sim = new SimCluster<Cluster>({ seed, launch })
  await sim.started('a', 'b', 'c', 'd')
  let writing = true
  const write = (): void => {
    if (!writing) return
    for (const name of ['b', 'c', 'd']) {
      const { sessions } = sim.node(name)
      const session = sessions.create()
      session.set('user', name)
      void sessions.commit(session)?.then(({ outcome }) => {
        if (outcome === 'met') acknowledged.push(session.id)
      })
    }
    sim.sim.schedule(WRITE_EVERY_MS, 'write', '', write)
  }
  write()
  await sim.run(500)
  for (const name of ['b', 'c']) sim.network.link(sim.host(name).address, sim.host('d').address).clogMs = lateMs
  await sim.run(1_000)
  sim.crash('a')
  await sim.run(sim.sim.random.between(100, 2_000))
  // It meets the others later than the one that is behind.
  for (const name of ['b', 'c']) sim.network.link(sim.host(name).address, sim.host('a').address).clogMs = apartMs
  wanted = [...acknowledged]
  const startMs = sim.sim.now
  await sim.started('a')
  const readyAfterMs = sim.sim.now - startMs
  writing = false
  for (const { name } of sim.members) sim.crash(name)
  await sim.run(100)
  return { acknowledged: wanted.length, lacking, readyAfterMs }
}

for (const [lateMs, apartMs] of [
  [300, 0],
  [1_000, 0],
  [1_000, 200],
] as const) {
  test(`a restarted member has all that was acknowledged before: ${lateMs} ms, ${apartMs} ms`, async t => {
    for (const seed of seeds(SEEDS)) {
      const { acknowledged, lacking, readyAfterMs } = await restart(seed, lateMs, apartMs)
      t.log(`seed ${seed}: ${lacking.length} of ${acknowledged} lacking, ready after ${readyAfterMs} ms`)
      t.true(acknowledged > 100)
      t.is(lacking.length, 0, `seed ${seed}`)
    }
  })
}
