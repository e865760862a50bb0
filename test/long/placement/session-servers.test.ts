import test from 'ava'
import { type Cluster, createCluster } from '../../../lib/index.js'
import { SimCluster } from '../../../lib/testing/sim-cluster.js'
import { leave } from '../../simulation/counters.js'

/** Two servers that hold sessions, and one that holds none. */
async function started(): Promise<SimCluster<Cluster>> {
  const sim = new SimCluster<Cluster>({
    seed: 1,
    launch: ({ name, runtime }) =>
      createCluster({
        name,
        runtime,
        sessions: { manager: 'backup', location: name, partitions: 16, weight: name === 'web' ? 0 : 1 },
      }),
  })
  await sim.started('a', 'b', 'web')
  return sim
}

/** What a promise resolves or rejects with, and how long it took. */
async function timed<T>(sim: SimCluster<Cluster>, work: () => Promise<T> | undefined): Promise<[unknown, number]> {
  const startMs = sim.sim.now
  let result: { readonly value: unknown } | undefined
  const done = (value: unknown): void => {
    result = { value }
  }
  Promise.resolve(work()).then(done, error => done(error.code))
  await sim.runUntil(() => result !== undefined, { within: 10_000 })
  return [result?.value, sim.sim.now - startMs]
}

test('if a session server dies, the next one answers within 250 ms; without any, nobody gets an empty session', async t => {
  const sim = await started()
  const { sessions } = sim.node('web')
  const known = Array.from({ length: 8 }, () => sessions.create({ attributes: [['n', 1]] }))
  await sim.run(500)
  const write = async (id: string): Promise<unknown> => {
    await sessions.load?.(id)
    const session = sessions.find(id)
    return session && (await sessions.commit(session.set('n', 2)))?.outcome
  }
  sim.crash('a')
  for (const { id } of known) {
    const [outcome, ms] = await timed(sim, () => write(id))
    t.is(outcome, 'short', 'one copy is left')
    t.true(ms <= 250, `${ms} ms`)
  }
  sim.crash('b')
  const [first] = known
  t.is((await timed(sim, () => sessions.load?.(first!.id)))[0], 'SESSION_UNAVAILABLE', 'although it is cached')
  t.is((await timed(sim, () => sessions.load?.('unknown')))[0], 'SESSION_UNAVAILABLE')
  const create = (): Promise<unknown> | undefined =>
    sessions.commit(sessions.create({ deferred: true }).set('n', 1)) as Promise<unknown> | undefined
  t.is((await timed(sim, create))[0], 'SESSION_UNAVAILABLE')
  await sim.run(60_000)
  const [outcome, ms] = await timed(sim, create)
  t.is(outcome, 'SESSION_UNAVAILABLE')
  t.true(ms < 100, 'nobody waits for session servers that do not exist')
  await leave(sim)
})
