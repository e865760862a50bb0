import test from 'ava'
import { type Cluster, createCluster } from '../../../lib/index.js'
import { SimCluster } from '../../../lib/testing/sim-cluster.js'
import { leave } from '../../simulation/counters.js'

/** Two session servers, and two web servers that hold nothing. */
async function started(): Promise<SimCluster<Cluster>> {
  const sim = new SimCluster<Cluster>({
    seed: 1,
    launch: ({ name, runtime }) => {
      const weight = name.startsWith('web') ? 0 : 1
      return createCluster({ name, runtime, sessions: { manager: 'backup', location: name, partitions: 4, weight } })
    },
  })
  await sim.started('a', 'b', 'web1', 'web2')
  await sim.run(5_000)
  return sim
}

/** What a promise resolves with, or the code of its error. */
async function outcome(sim: SimCluster<Cluster>, promise: Promise<unknown> | undefined): Promise<unknown> {
  let result: { readonly value: unknown } | undefined
  const done = (value: unknown): void => {
    result = { value }
  }
  Promise.resolve(promise).then(done, error => done(error.code))
  await sim.runUntil(() => result !== undefined, { within: 10_000 })
  return result?.value
}

test('a client gets its session back although its last write died with all who had it', async t => {
  const sim = await started()
  const { sessions } = sim.node('web1')
  const created = sessions.create({ deferred: true }).set('n', 1)
  t.like(await outcome(sim, sessions.commit(created)), { outcome: 'met' })
  const { id } = created
  const [first, second] = sim.node('web1').holders(id) as [string, string]
  sim.partition(['web1', first], [second])
  const session = sessions.find(id)!.set('n', 2)
  t.like(await outcome(sim, sessions.commit(session)), { applied: 1 })
  const token = session.writeToken!
  for (const name of [first, 'web1']) sim.crash(name, { powerLoss: true })
  sim.heal()
  const other = sim.node('web2').sessions
  t.is(await outcome(sim, other.load?.(id, [token])), 'SESSION_UNAVAILABLE', 'they may return')
  await sim.run(65_000)
  t.is(await outcome(sim, other.load?.(id, [token])), 'stale', 'the request is told once that a write is missing')
  t.is(other.find(id)?.get('n'), 1)
  const startMs = sim.sim.now
  t.is(await outcome(sim, other.load?.(id, [token])), 'current')
  t.true(sim.sim.now - startMs < 50, 'the next request does not wait')
  t.like(await outcome(sim, other.commit(other.find(id)!.set('n', 3))), { applied: 1 })
  await leave(sim)
})

test('a session does not name a write that no member has taken', async t => {
  const sim = await started()
  const { sessions } = sim.node('web1')
  const session = sessions.create({ deferred: true }).set('n', 1)
  await outcome(sim, sessions.commit(session))
  sim.partition(['web1'], ['a', 'b'])
  t.is(await outcome(sim, sessions.commit(session.set('n', 2))), 'SESSION_UNAVAILABLE')
  t.is(session.writeToken, undefined)
  await leave(sim)
})

test('a write that only one session server has taken survives if that one dies', async t => {
  const sim = await started()
  const { sessions } = sim.node('web1')
  const session = sessions.create({ deferred: true }).set('n', 1)
  await outcome(sim, sessions.commit(session))
  const [first, second] = sim.node('web1').holders(session.id) as [string, string]
  sim.partition(['web1', first], [second])
  t.like(await outcome(sim, sessions.commit(session.set('n', 2))), { applied: 1 })
  sim.crash(first, { powerLoss: true })
  sim.forgetConnections(['web1'], [second])
  sim.heal()
  await sim.run(8_000)
  const other = sim.node('web2').sessions
  t.is(await outcome(sim, other.load?.(session.id, [session.writeToken!])), 'current')
  t.is(other.find(session.id)?.get('n'), 2)
  await leave(sim)
})
