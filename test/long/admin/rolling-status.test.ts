import test from 'ava'
import { type Cluster, createCluster } from '../../../lib/index.js'
import { SimCluster } from '../../../lib/testing/sim-cluster.js'
import { SEED } from '../../helpers/seed.js'
import { COMMAND_SECRET, type SimulatedCommand, startCommand } from '../../helpers/simulated-commands.js'

test('status exits with 0 at every moment of a rolling update, and with 1 after a crash', async t => {
  const sim = new SimCluster<Cluster>({
    seed: SEED,
    async launch({ name, runtime }) {
      const cluster = await createCluster({ name, runtime, secret: COMMAND_SECRET })
      cluster.leader('jobs')
      return cluster
    },
  })
  const commands: SimulatedCommand[] = []
  const askUntil = async (isDone: () => boolean): Promise<void> => {
    do {
      commands.push(startCommand(sim, 'status'))
      await sim.run(170)
    } while (!isDone())
  }
  for (const name of ['a', 'b', 'c']) await sim.started(name)
  await sim.run(20_000)
  for (const name of ['a', 'b', 'c']) {
    const successor = sim.start(`${name}2`)
    await askUntil(() => successor.node !== undefined)
    void sim.node(name).drain({ graceMs: 1_000 })
    await askUntil(() => sim.node(name).state === 'left')
    sim.crash(name)
    await sim.run(6_000)
  }
  t.deepEqual(
    commands.flatMap(({ code, out }) => (code === 0 ? [] : out().split('\n\n')[0])),
    [],
  )
  sim.crash('b2')
  const last = startCommand(sim, 'status')
  await sim.runUntil(() => last.code !== undefined, { within: 20_000 })
  t.is(last.code, 1)
})
