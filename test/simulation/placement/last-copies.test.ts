import test from 'ava'
import { createCluster } from '../../../lib/index.js'
import { SimCluster } from '../../../lib/testing/sim-cluster.js'

const PARTITIONS = 32

test('if two members drain together, their last copies move before any backup is replaced', async t => {
  const sim = new SimCluster({
    seed: 1,
    network: { quality: { minDelayMs: 50, maxDelayMs: 50 } },
    launch: ({ name, runtime }) =>
      createCluster({ name, runtime, sessions: { manager: 'backup', partitions: PARTITIONS } }),
  })
  await sim.started(...'abcd')
  await sim.run(10_000)
  const held = (): number => sim.node('c').stats().placement!.held + sim.node('d').stats().placement!.held
  const before = held()
  for (const name of 'ab') {
    void sim.node(name).drain({ graceMs: 0 })
    await sim.run(200)
  }
  await sim.run(200)
  t.true(held() > before && held() < 1.5 * PARTITIONS, `from ${before} to ${held()} copies`)
  await sim.run(1_000)
  t.is(held(), 2 * PARTITIONS)
})
