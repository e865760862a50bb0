import test, { type ExecutionContext } from 'ava'
import type { Cluster } from '../../../lib/index.js'
import type { SimCluster } from '../../../lib/testing/sim-cluster.js'
import { seeds } from '../../helpers/seed.js'
import { counts, increment, leave, SESSIONS, serve, start } from '../../simulation/counters.js'

const SEEDS = 6

/** Checks that each member sees both others, and ends them. */
async function isWholeAtEnd(t: ExecutionContext, sim: SimCluster<Cluster>, seed: number): Promise<void> {
  t.deepEqual(
    sim.members.map(({ node }) => node?.members.length),
    [2, 2, 2],
    `seed ${seed}`,
  )
  await leave(sim)
}

for (const sleepMs of [1_500, 4_000, 14_000, 60_000]) {
  test(`a machine that was suspended for ${sleepMs} ms undoes nothing and is a member again`, async t => {
    for (const seed of seeds(SEEDS)) {
      const sim = await start(seed)
      const [a, b, c] = [sim.node('a'), sim.node('b'), sim.node('c')]
      sim.suspend('a')
      let wasFresh = true
      sim.member('a').runtime.process.enter(() => {
        wasFresh = a.sessions.fresh
        for (let i = 0; i < SESSIONS; i++) void serve(a, String(i))
      })
      for (let round = 1; round <= 10; round++) {
        for (let i = 0; i < SESSIONS; i++) increment(round % 2 === 0 ? b : c, String(i))
        await sim.run(sleepMs / 10)
      }
      sim.wake('a', 300)
      await sim.run(10_000)
      const expected = Array(SESSIONS).fill(12)
      t.deepEqual([counts(a), counts(b), counts(c)], [expected, expected, expected], `seed ${seed}`)
      t.false(wasFresh, `seed ${seed}`)
      t.deepEqual(
        sim.members.map(({ node }) => node?.members.length),
        [2, 2, 2],
        `seed ${seed}`,
      )
      const times = [a, b, c].map(({ channel }) => channel.clusterTime())
      t.true(Math.max(...times) - Math.min(...times) < 500, `${times.join()}, seed ${seed}`)
      t.is(a.replication.stats().fenceTimeouts, 0, `seed ${seed}`)
      await leave(sim)
    }
  })
}

test('two machines that were suspended together do not take each other for awake', async t => {
  for (const seed of seeds(SEEDS)) {
    const sim = await start(seed)
    const [a, b, c] = [sim.node('a'), sim.node('b'), sim.node('c')]
    for (const [name, id] of [
      ['a', '0'],
      ['b', '1'],
    ] as const) {
      sim.suspend(name)
      sim.member(name).runtime.process.enter(() => void serve(sim.node(name), id))
    }
    for (let round = 1; round <= 10; round++) {
      for (let i = 0; i < SESSIONS; i++) increment(c, String(i))
      await sim.run(1_500)
    }
    sim.wake('a')
    sim.wake('b')
    await sim.run(20_000)
    const expected = [12, 12, ...Array(SESSIONS - 2).fill(11)]
    t.deepEqual([counts(a), counts(b), counts(c)], [expected, expected, expected], `seed ${seed}`)
    await leave(sim)
  }
})

for (const jumpMs of [3_600_000, -3_600_000]) {
  test(`a wall clock that is set by ${jumpMs} ms logs nobody out and holds requests up for a moment at most`, async t => {
    const sim = await start(1, { sessions: { maxInactiveInterval: 30, maxLifetime: 600 } })
    const a = sim.node('a')
    const aheadMs = a.channel.clusterTime() - sim.sim.now
    sim.jumpWallClock('a', jumpMs)
    let isServed = false
    void serve(a, '0').then(() => {
      isServed = true
    })
    await sim.run(500)
    t.true(isServed)
    await sim.run(19_500)
    // A newcomer goes by the group's time, whichever member it meets first.
    await sim.started('d')
    await sim.runUntil(() => sim.node('d').members.length === 3, { within: 10_000 })
    for (const { name, node } of sim.members) {
      t.is(node?.sessions.size, SESSIONS, name)
      t.is(node?.members.length, 3, name)
      const movedMs = (node?.channel.clusterTime() ?? 0) - sim.sim.now - aheadMs
      t.true(Math.abs(movedMs) < 1_000, `${name}: ${movedMs}`)
    }
    t.true(a.replication.stats().stalls <= 1)
    t.is(a.replication.stats().fenceTimeouts, 0)
    await leave(sim)
  })
}

test('a machine that is suspended after its wall clock was set back is a member again', async t => {
  for (const seed of seeds(SEEDS)) {
    const sim = await start(seed)
    sim.jumpWallClock('a', -3_600_000)
    await sim.run(2_000)
    sim.suspend('a')
    await sim.run(15_000)
    sim.wake('a')
    await sim.run(10_000)
    await isWholeAtEnd(t, sim, seed)
  }
})

test('a machine whose wall clock is set back just after it woke is a member again', async t => {
  for (const seed of seeds(SEEDS)) {
    const sim = await start(seed)
    sim.suspend('a')
    await sim.run(15_000)
    sim.wake('a', 300)
    await sim.run(250)
    sim.jumpWallClock('a', -3_600_000)
    await sim.run(10_000)
    await isWholeAtEnd(t, sim, seed)
  }
})
