import test from 'ava'
import { type Cluster, createCluster } from '../../../lib/index.js'
import { SimCluster } from '../../../lib/testing/sim-cluster.js'
import { leave } from '../../simulation/counters.js'

/** Two session servers and a web server, which can still send to them, but hears nothing from them. */
async function deafened(prepare: (web: Cluster) => void = () => {}): Promise<SimCluster<Cluster>> {
  const sim = new SimCluster<Cluster>({
    seed: 1,
    launch: ({ name, runtime }) => {
      const weight = name === 'web' ? 0 : 1
      return createCluster({ name, runtime, sessions: { manager: 'backup', location: name, partitions: 4, weight } })
    },
  })
  await sim.started('a', 'b', 'web')
  await sim.run(5_000)
  prepare(sim.node('web'))
  await sim.run(1_000)
  sim.cut(['a', 'b'], ['web'])
  return sim
}

async function codeOf(sim: SimCluster<Cluster>, promise: Promise<unknown> | undefined): Promise<unknown> {
  let code: unknown
  promise?.then(
    () => void (code = 'none'),
    error => void (code = error.code),
  )
  await sim.runUntil(() => code !== undefined, { within: 10_000 })
  return code
}

for (const keepId of [false, true]) {
  test(`a login that failed is taken back, although it was stored${keepId ? ', with the same id' : ''}`, async t => {
    let id = ''
    const sim = await deafened(({ sessions }) => {
      ;({ id } = sessions.create({ attributes: [['cart', 1]] }))
    })
    const { sessions, users } = sim.node('web')
    t.is(await codeOf(sim, users.login(sessions.find(id)!, 'ann', { keepId, signOn: true })), 'SESSION_UNAVAILABLE')
    t.is(sim.node('a').users.count('ann') + sim.node('b').users.count('ann'), 2, 'it was stored')
    sim.heal()
    await sim.run(10_000)
    for (const name of ['a', 'b']) {
      const session = sim.node(name).sessions.find(id)
      t.deepEqual([session?.get('cart'), session?.principal], [1, undefined])
      t.is(sim.node(name).users.count('ann'), 0)
    }
    await leave(sim)
  })
}

test('a login that failed leaves no new session', async t => {
  const sim = await deafened()
  const { sessions, users } = sim.node('web')
  const session = sessions.create({ deferred: true })
  t.is(await codeOf(sim, users.login(session, 'ann')), 'SESSION_UNAVAILABLE')
  t.is(sim.node('a').sessions.size, 1, 'it was stored')
  sim.heal()
  await sim.run(10_000)
  t.is(sim.node('a').sessions.size + sim.node('b').sessions.size, 0)
  await leave(sim)
})

test('a later login in the same session stays', async t => {
  let id = ''
  const sim = await deafened(({ sessions }) => {
    ;({ id } = sessions.create())
  })
  const { sessions, users } = sim.node('web')
  const first = users.login(sessions.find(id)!, 'ann', { keepId: true })
  t.is(await codeOf(sim, first), 'SESSION_UNAVAILABLE')
  t.is(await codeOf(sim, sim.node('a').users.login(sim.node('a').sessions.find(id)!, 'ann', { keepId: true })), 'none')
  sim.heal()
  await sim.run(10_000)
  t.is(sim.node('b').sessions.find(id)?.principal, 'ann')
  await leave(sim)
})
