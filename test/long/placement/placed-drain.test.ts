import test from 'ava'
import { settled } from '../../simulation/counters.js'
import { answers, logIn, logOut, startGroup, strangers, type Visitor } from '../../simulation/placement/outages.js'

test('a draining member hands its partitions over during the grace period, and keeps serving', async t => {
  const sim = await startGroup('backup', ['a', 'b', 'c'])
  const users = await logIn(sim, 'a')
  const drain = sim.node('c').drain()
  await sim.run(3_000)
  t.is(sim.node('c').stats().placement?.held, 0)
  t.deepEqual(await answers(sim, 'c', users), ['shown'])
  t.like(await settled(sim, drain), { undelivered: 0 })
})

test('if one member stays, a draining one remains its backup during the grace period, and then leaves without waiting', async t => {
  const sim = await startGroup('backup', ['a', 'b', 'c'])
  const users = await logIn(sim, 'a')
  await settled(sim, sim.node('c').drain())
  const drain = sim.node('b').drain()
  await sim.run(3_000)
  t.is(sim.node('b').stats().placement?.held, 8)
  t.deepEqual(await answers(sim, 'b', strangers()), ['absent'])
  const { handOverMs, undelivered } = await settled(sim, drain)
  t.true(handOverMs < 500, `${handOverMs}`)
  t.is(undelivered, 0)
  t.deepEqual(await answers(sim, 'a', users), ['shown'])
})

for (const setUp of ['delta', 'backup'] as const) {
  test(`${setUp}: members that drain together do not count on each other`, async t => {
    const sim = await startGroup(setUp, ['a', 'b'])
    const nodes = [sim.node('a'), sim.node('b')]
    await settled(sim, Promise.all(nodes.map(node => node.map('prices').ready)))
    void sim.node('a').map('prices').set('tea', 1)
    const users = await logIn(sim, 'a')
    for (const report of await settled(sim, Promise.all(nodes.map(node => node.drain({ graceMs: 0 }))))) {
      t.is(report.undelivered, users.length + 1)
      t.true(report.handOverMs < 500)
    }
  })

  test(`${setUp}: in a blue-green deployment, both colours serve all sessions, and all blue members can drain at once`, async t => {
    const [blue, green] = [
      ['blue1', 'blue2', 'blue3'],
      ['green1', 'green2', 'green3'],
    ]
    const sim = await startGroup(setUp, blue)
    const open = (name: string) => [sim.node(name).map('prices').ready, sim.node(name).leader('jobs')]
    await settled(sim, Promise.all(blue.flatMap(open)))
    const [users, leavers] = [await logIn(sim, 'blue1'), await logIn(sim, 'blue2', 'leaver')]
    await sim.started(...green)
    await settled(sim, Promise.all(green.flatMap(open)))
    const leaders = (names: string[]): string[] => names.filter(name => sim.node(name).leader('jobs').isLeader)

    // Traffic goes to green, and then back to blue.
    t.deepEqual(await answers(sim, 'green1', users), ['shown'])
    const newcomers = await logIn(sim, 'green2', 'newcomer')
    await logOut(sim, 'green3', leavers)
    t.deepEqual([await answers(sim, 'blue3', newcomers), await answers(sim, 'blue3', leavers)], [['shown'], ['absent']])
    t.deepEqual([leaders(blue).length, leaders(green)], [1, []])

    sim.node('blue1').map('prices').set('tea', 1)
    const reports = await settled(sim, Promise.all(blue.map(name => sim.node(name).drain({ graceMs: 0 }))))
    t.deepEqual(
      reports.map(({ undelivered }) => undelivered),
      [0, 0, 0],
    )
    for (const name of green) {
      t.deepEqual(
        [await answers(sim, name, [...users, ...newcomers]), await answers(sim, name, leavers)],
        [['shown'], ['absent']],
      )
      t.is(sim.node(name).map('prices').get('tea'), 1)
    }
    t.is(leaders(green).length, 1)
  })

  test(`${setUp}: leave waits for pending writes`, async t => {
    const sim = await startGroup(setUp, ['a', 'b', 'c'])
    const a = sim.node('a')
    sim.network.setQuality({ minDelayMs: 200, maxDelayMs: 200 })
    const writes = strangers().map(({ id }) => a.sessions.commit(a.sessions.create({ id, deferred: true }).set('n', 1)))
    await settled(sim, a.leave())
    for (const receipt of await Promise.all(writes)) t.is(receipt?.outcome, 'met')
  })
}

test('a drain counts sessions as undelivered if the only remaining member has stalled', async t => {
  const sim = await startGroup('backup', ['a', 'b', 'c', 'd'])
  const users = await logIn(sim, 'a')
  const lacking = users.filter(({ id }) => !sim.node('a').holders(id).includes('a')).length
  sim.pause('a')
  const reports = await settled(sim, Promise.all([...'bcd'].map(name => sim.node(name).drain({ graceMs: 0 }))))
  t.true(lacking > 0 && reports.reduce((sum, { undelivered }) => sum + undelivered, 0) >= lacking)
})

test('each write that a draining member acknowledges is on its disk', async t => {
  const sim = await startGroup('backup with disks', ['a', 'web'])
  const { sessions } = sim.node('web')
  const users: Visitor[] = []
  void sim.node('a').drain({ graceMs: 100 })
  for (; sim.node('a').state !== 'left'; await sim.run(2)) {
    const session = sessions.create({ deferred: true }).set('n', 1)
    sessions.commit(session)?.then(
      () => users.push({ id: session.id, tokens: [] }),
      error => t.is(error.code, 'SESSION_UNAVAILABLE'),
    )
  }
  sim.crash('a')
  await sim.run(5_000)
  await sim.started('a')
  t.deepEqual(await answers(sim, 'a', users), ['shown'])
})

test('after all have drained together, the first one back awaits the disks of the others', async t => {
  const sim = await startGroup('backup with disks', ['a', 'b', 'c'])
  const users = await logIn(sim, 'a')
  await settled(sim, Promise.all([...'abc'].map((name, n) => sim.node(name).drain({ graceMs: 1_000 * n }))))
  for (const name of 'abc') sim.crash(name)
  await sim.started('c')
  t.deepEqual(await answers(sim, 'c', users), ['shown', 'unavailable'])
  await sim.started('a', 'b')
  t.deepEqual(await answers(sim, 'c', users), ['shown'])
})

test('a new session stays valid on the member that began it, while that member takes over its partition', async t => {
  const sim = await startGroup('backup', ['a', 'b', 'c', 'd'])
  const { sessions } = sim.node('a')
  sim.network.setQuality({ minDelayMs: 5, maxDelayMs: 40 })
  const drains = Promise.all(['b', 'c', 'd'].map(name => sim.node(name).drain()))
  const begun = []
  for (let n = 0; n < 300; n++) {
    const session = sessions.create({ id: `session-${n * 7_919}`, deferred: true }).set('n', n)
    void sessions.commit(session)
    begun.push(session)
    await sim.run(4)
    t.deepEqual(
      begun.filter(({ isValid }) => !isValid).map(({ id }) => id),
      [],
    )
  }
  await settled(sim, drains)
})
