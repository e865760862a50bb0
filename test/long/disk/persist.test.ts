import test from 'ava'
import { AdminService } from '../../../lib/admin/index.js'
import { writeToken } from '../../../lib/sessions/session/write-token.js'
import { SimRandom } from '../../../lib/testing/sim-random.js'
import { seeds } from '../../helpers/seed.js'
import { PersistHosts } from '../../simulation/disk/persist-hosts.js'

const A = ['a1', 'a2', 'a3']
const B = ['b1', 'b2']
const SEEDS = 4

/** A running group, with the ids of a session that is logged in and of one that is logged out. */
async function group(names: readonly string[], seed = 1): Promise<[PersistHosts, string[]]> {
  const hosts = new PersistHosts(seed)
  await hosts.sim.started(...names)
  const ids = [await hosts.logIn('a1'), await hosts.logIn('a2')]
  await hosts.sim.run(500)
  await hosts.logOut('a2', ids[1]!)
  return [hosts, ids]
}

/** Starts processes. Returns what they say about the sessions at the moment that each is ready, and how long the first and last took. */
async function restart(hosts: PersistHosts, names: readonly string[], ids: readonly string[]) {
  for (const name of names) hosts.sim.start(name)
  const all = await hosts.whenReady(names, ids)
  return { states: [...new Set(all.map(one => one.states))], firstMs: all[0]!.afterMs, lastMs: all.at(-1)!.afterMs }
}

for (const [layout, names] of Object.entries({ 'one host': A, 'two hosts': [...A, ...B] })) {
  test(`persist, ${layout}: the first start and one after a crash of all take under 2 s, without a warning`, async t => {
    for (const seed of seeds(SEEDS)) {
      t.true((await restart(new PersistHosts(seed), names, [])).lastMs < 2_000)
      const [hosts, ids] = await group(names, seed)
      await hosts.crashAll()
      const { states, lastMs } = await restart(hosts, names, ids)
      await hosts.sim.run(12_000)
      t.deepEqual([states, hosts.warnings], [['current absent'], []])
      t.true(lastMs < 2_000, `${lastMs} ms`)
    }
  })

  for (const stop of ['leave', 'drain'] as const) {
    test(`persist, ${layout}: ${stop} of all processes in any order keeps their last writes`, async t => {
      for (const seed of seeds(SEEDS)) {
        const random = new SimRandom(`stop ${seed}`)
        const [hosts, ids] = await group(names, seed)
        const stops: Promise<void>[] = []
        for (const name of random.shuffle(names)) {
          await hosts.sim.run(random.pick([0, 0, 40, 400]))
          ids.push(hosts.sim.node(name).sessions.create({ attributes: [['user', name]] }).id)
          const stopped: Promise<unknown> = hosts.sim.node(name)[stop]({ graceMs: 0 })
          stops.push(stopped.then(() => hosts.sim.crash(name)))
        }
        await hosts.done(Promise.all(stops))
        const { states } = await restart(hosts, names, ids)
        t.deepEqual(
          [states, hosts.warnings],
          [[`current absent${' current'.repeat(names.length)}`], []],
          `seed ${seed}`,
        )
      }
    })
  }
}

test('persist: a release that crashes at any point of its start loses nothing, and delays no rollback', async t => {
  for (const seed of seeds(SEEDS)) {
    const random = new SimRandom(`loop ${seed}`)
    const [hosts, ids] = await group(A, seed)
    await hosts.crashAll()
    for (let step = 0; step < 40; step++) {
      const { name, state } = hosts.sim.member(random.pick(A))
      if (state === 'dead') hosts.sim.start(name)
      else hosts.sim.crash(name)
      await hosts.sim.run(random.between(1, random.pick([100, 1_200])))
      for (const one of hosts.sim.members) if (one.node) t.regex(hosts.states(one.name, ids), /^current (?!current)/)
    }
    for (const { name } of hosts.sim.members) hosts.sim.crash(name)
    const { states, lastMs } = await restart(hosts, A, ids)
    t.deepEqual([states, hosts.warnings], [['current absent'], []], `seed ${seed}`)
    t.true(lastMs < 3_000, `seed ${seed}: ${lastMs} ms`)
  }
})

test('persist: another process takes over when the holder dies, and does not poll the lock before', async t => {
  const [hosts, ids] = await group(A)
  hosts.folder().attempts = 0
  await hosts.sim.run(10_000)
  t.true(hosts.folder().attempts <= 6, `${hosts.folder().attempts} attempts`)
  hosts.sim.crash('a1')
  ids.push(await hosts.logIn('a3'))
  await hosts.logOut('a2', ids[0]!)
  await hosts.crashAll()
  t.deepEqual([(await restart(hosts, ['a3'], ids)).states, hosts.warnings], [['absent absent current'], []])
})

test('persist: a process that is not the last one stops without waiting for the lock, or for a slow takeover', async t => {
  const [hosts] = await group(A)
  hosts.folder().readMs = 20_000
  hosts.sim.crash('a1')
  await hosts.sim.run(11_000)
  const { leaveMs } = await hosts.done(
    hosts.sim.node(hosts.folder('a').holder === 'a2' ? 'a3' : 'a2').drain({ graceMs: 0 }),
  )
  t.true(leaveMs < 500, `${leaveMs} ms`)
  t.deepEqual(hosts.warnings, [])
})

test('persist: processes that lose a slow race for the lock do not take the winner for a stranger', async t => {
  for (const checkMs of [500, 2_000, 4_000, 4_900, 6_000, 20_000]) {
    const [hosts, ids] = await group(A)
    Object.assign(hosts.folder(), { checkMs, writeMs: 1_500 })
    hosts.sim.crash('a1')
    await hosts.sim.run(checkMs + 10_000)
    t.deepEqual([hosts.states('a3', ids), hosts.warnings], ['current absent', []], `${checkMs} ms`)
  }
})

test('persist: a start waits for a holder that reads for a long time', async t => {
  const [hosts, ids] = await group(A)
  await hosts.crashAll()
  hosts.folder().readMs = 20_000
  t.deepEqual([(await restart(hosts, A, ids)).states, hosts.warnings], [['current absent'], []])
})

test('persist: a holder that is no reachable peer causes a warning and 503, until it is reached', async t => {
  const [hosts, ids] = await group(['a1', 'a2'])
  hosts.sim.partition(['a1', 'a2'], ['a3', 'a4'])
  t.deepEqual((await restart(hosts, ['a3', 'a4'], ids)).states, ['unavailable unavailable'])
  t.is(hosts.warnings.filter(text => text.includes('no reachable member')).length, 2)
  hosts.sim.heal()
  await hosts.sim.run(5_000)
  for (const name of ['a3', 'a4']) {
    t.is(hosts.states(name, ids), 'current absent')
    t.deepEqual(hosts.sim.node(name).stats().disk, { problem: undefined })
  }
})

for (const holderDies of [false, true]) {
  test(`persist: all processes await another host's folder${holderDies ? ', even if the holder dies' : ''}`, async t => {
    const [hosts, ids] = await group([...A, ...B])
    await hosts.sim.run(1_000)
    for (const name of A) hosts.sim.crash(name)
    await hosts.sim.run(1_000)
    await hosts.logOut('b1', ids[0]!)
    await hosts.crashAll()
    for (const name of A) hosts.sim.start(name)
    await hosts.sim.runUntil(() => hosts.folder('a').holder === 'a1', { within: 100 })
    if (holderDies) hosts.sim.crash('a1')
    await hosts.sim.run(6_000)
    t.false(hosts.sim.members.some(({ node }) => node))
    // One process is enough to bring the folder back.
    hosts.sim.start('b3')
    for (const { afterMs, states } of await hosts.whenReady(['a2', 'a3', 'b3'], ids))
      t.deepEqual([states, afterMs < 2_500], ['absent absent', true])
    t.deepEqual(hosts.warnings, [])
  })
}

test('persist: one missing folder of three gives 503 for unknown ids, because it may have both copies of a write', async t => {
  const [hosts, ids] = await group(['a1', 'a2', ...B, 'c1'])
  await hosts.crashAll()
  const { states, firstMs } = await restart(hosts, ['a1', 'a2', 'c1'], ids)
  t.deepEqual([states, firstMs >= 10_000], [['current unavailable'], true])
  const problems = async (): Promise<string> =>
    (await hosts.done(AdminService.of(hosts.sim.node('a1')).report())).problems.join('\n')
  t.regex(await problems(), /still awaits a response from \S+.*, so unknown session ids get status 503/)
  await hosts.sim.started('b1')
  await hosts.sim.run(3_000)
  t.is(hosts.states('a2', ids), 'current absent')
  t.notRegex(await problems(), /still awaits/)
})

test('persist: a single host uses a folder of any age', async t => {
  const [hosts] = await group(A)
  const { id } = hosts.sim.node('a2').sessions.create({ maxInactiveInterval: 0, attributes: [['user', 'ann']] })
  await hosts.crashAll()
  await hosts.sim.run(3 * 86_400_000)
  t.deepEqual([(await restart(hosts, A, [id])).states, hosts.warnings], [['current'], []])
})

for (const names of [['a1'], A]) {
  test(`persist, ${names.length} processes: a login that was lost in a power loss is not awaited, which would mean 503`, async t => {
    const hosts = new PersistHosts(1)
    await hosts.sim.started(...names)
    await hosts.sim.run(1_000)
    const { sessions, replication } = hosts.sim.node(names.at(-1)!)
    const { id } = sessions.create({ attributes: [['user', 'ann']] })
    const token = writeToken(replication.replica.kept.written)
    hosts.losePower()
    t.deepEqual((await restart(hosts, names, [id])).states, ['absent'])
    for (const name of names) t.false(hosts.sim.node(name).sessions.isAwaited(token))
  })
}
