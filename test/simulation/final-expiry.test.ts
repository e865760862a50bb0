import test from 'ava'
import { type Cluster, createCluster } from '../../lib/index.js'
import { SimCluster } from '../../lib/testing/sim-cluster.js'
import { SEED } from '../helpers/seed.js'
import { PersistHosts } from './disk/persist-hosts.js'

const TIMEOUT_MS = 20_000
/** The timeout and its 5 %. */
const OVER_MS = 21_100

/** Ways in which the host `a1` is absent. Each returns the function that brings it back. */
const ABSENCES: Record<string, (hosts: PersistHosts) => () => unknown> = {
  crash({ sim }) {
    sim.crash('a1')
    return () => sim.started('a1')
  },
  hang({ sim }) {
    sim.pause('a1')
    return () => sim.resume('a1')
  },
  suspension({ sim }) {
    sim.suspend('a1')
    return () => sim.wake('a1')
  },
  'network partition'({ sim }) {
    sim.partition(['a1'], ['b1'])
    return () => sim.heal()
  },
}

async function twoHosts() {
  const hosts = new PersistHosts(1)
  const { sim } = hosts
  await sim.started('a1', 'b1')
  const begin = (name: string): string =>
    sim.node(name).sessions.create({ maxInactiveInterval: TIMEOUT_MS / 1_000, attributes: [['user', 'ann']] }).id
  const find = (name: string, id: string) => sim.node(name).sessions.find(id)
  /** The hosts that serve one of these sessions at any moment of the next seconds. */
  async function servers(ids: readonly string[]): Promise<string[]> {
    const found = new Set<string>()
    for (let step = 0; step < 100; step++) {
      for (const name of ['a1', 'b1'])
        if (sim.node(name).sessions.fresh && ids.some(id => find(name, id))) found.add(name)
      await sim.run(100)
    }
    return [...found]
  }
  async function readFor(ms: number, name: string, ids: readonly string[]): Promise<void> {
    for (let leftMs = ms; leftMs > 0; leftMs -= 5_000) {
      for (const id of ids) find(name, id)!.touch()
      await sim.run(5_000)
    }
  }
  return { hosts, sim, begin, find, servers, readFor }
}

for (const [absence, leave] of Object.entries(ABSENCES)) {
  for (const awayMs of [12_000, OVER_MS, 2 * TIMEOUT_MS]) {
    test(`expiry is final: a return from a ${absence} of ${awayMs} ms is no access`, async t => {
      const { hosts, sim, begin, find, servers } = await twoHosts()
      const ids = [begin('a1'), begin('b1')]
      await sim.run(5)
      // The other host never hears of this access.
      find('a1', ids[0]!)!.touch()
      await sim.run(1_500)
      const comeBack = leave(hosts)
      const leftAtMs = sim.sim.now
      find('b1', ids[1]!)!.touch()
      ids.push(begin('b1'))
      await sim.run(awayMs)
      await comeBack()
      await sim.run(Math.max(0, leftAtMs + OVER_MS - sim.sim.now))
      t.deepEqual(await servers(ids), [])
      for (const name of ['a1', 'b1']) t.like(sim.node(name).stats().replication, { renewed: 0 })
      await sim.runUntil(() => sim.members.every(({ node }) => node?.sessions.size === 0), { within: 20_000 })
    })
  }

  test(`a user who reads on another host during a long ${absence} is logged in on the host that returns`, async t => {
    const { hosts, sim, begin, find, readFor } = await twoHosts()
    const ids = [begin('a1')]
    await sim.run(1_500)
    const comeBack = leave(hosts)
    await readFor(30_000, 'b1', ids)
    ids.push(begin('b1'))
    await readFor(30_000, 'b1', ids)
    await comeBack()
    await hosts.done(sim.node('a1').sessions.whenFresh())
    if (absence === 'network partition') await readFor(5_000, 'b1', ids)
    t.deepEqual(
      ids.map(id => find('a1', id)?.get('user')),
      ['ann', 'ann'],
    )
  })
}

test('a host that returns learns of all accesses, even if they fill more than one batch', async t => {
  const { hosts, sim, begin, find, readFor } = await twoHosts()
  const ids = Array.from({ length: 5_200 }, () => begin('b1'))
  await sim.run(1_500)
  sim.crash('a1')
  await readFor(25_000, 'b1', ids)
  await sim.started('a1')
  await hosts.done(sim.node('a1').sessions.whenFresh())
  t.is(ids.filter(id => find('a1', id) === undefined).length, 0)
})

test('an access beyond a network partition undoes an expiry only for the rest of its own timeout', async t => {
  const { sim, begin, find, servers, readFor } = await twoHosts()
  const id = begin('a1')
  await sim.run(100)
  sim.partition(['a1'], ['b1'])
  await readFor(40_000, 'a1', [id])
  t.is(sim.node('b1').sessions.size, 0)
  sim.heal()
  await sim.run(10_000)
  t.truthy(find('b1', id))
  await sim.run(OVER_MS - 15_000)
  t.deepEqual(await servers([id]), [])
})

test('setting the wall clock forward expires no session', async t => {
  const { sim, begin, servers } = await twoHosts()
  const id = begin('a1')
  sim.jumpWallClock('a1', 3_600_000)
  await sim.run(3_000)
  t.deepEqual(await servers([id]), ['a1', 'b1'])
})

test('a host whose clock is an hour ahead serves the sessions that it has copied', async t => {
  const { sim, begin, find } = await twoHosts()
  const id = begin('a1')
  sim.network.setQuality({ minDelayMs: 20, maxDelayMs: 20 })
  sim.jumpWallClock('c1', 3_600_000)
  await sim.started('c1')
  t.truthy(find('c1', id))
  await sim.run(3_000)
  t.truthy(find('c1', id))
})

test('a suspension that a member learns of late is no idle time for the sessions that it has served since', async t => {
  const { sim, begin, find, servers, readFor } = await twoHosts()
  const earlier = begin('a1')
  await sim.run(1_500)
  sim.suspend('a1')
  sim.partition(['a1'], ['b1'])
  await sim.run(3 * TIMEOUT_MS)
  sim.wake('a1')
  await sim.run(8_000)
  const later = begin('a1')
  await sim.run(1_000)
  // Only the other host can confirm that the wall clock was not just set.
  sim.heal()
  await sim.run(8_000)
  await readFor(TIMEOUT_MS, 'a1', [later])
  t.truthy(find('b1', later))
  t.deepEqual(await servers([earlier]), [])
})

// The jump is shorter than the suspension, or longer.
for (const jumpMs of [5_000, 3_600_000]) {
  test(`a suspension is idle time although the wall clock was set forward by ${jumpMs} ms before`, async t => {
    const sim: SimCluster<Cluster> = new SimCluster({
      seed: SEED,
      // The uptime includes the suspension, so the group's time steps as soon as it is read.
      launch: ({ name, runtime }) =>
        createCluster({ name, runtime: { ...runtime, clock: { ...runtime.clock, uptime: () => sim.sim.now } } }),
    })
    const [{ sessions, replication }] = (await sim.started('a')) as [Cluster]
    sim.jumpWallClock('a', jumpMs)
    await sim.run(40_000)
    const { id, key } = sessions.create({ maxInactiveInterval: TIMEOUT_MS / 1_000 })
    await sim.run(1_500)
    sim.suspend('a')
    await sim.run(2 * TIMEOUT_MS)
    sim.wake('a')
    // This reads the idle clock before the member has noticed the stall.
    replication.replica.idleMs(key!)
    await sim.run(2_000)
    t.is(sessions.find(id)?.id, undefined)
  })
}
