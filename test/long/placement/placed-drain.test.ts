import test from 'ava'
import { settled } from '../../simulation/counters.js'
import { answers, logIn, startGroup, strangers, type Visitor } from '../../simulation/placement/outages.js'

test('partitions move during the grace, and the member serves on', async t => {
  const sim = await startGroup('backup', ['a', 'b', 'c'])
  const users = await logIn(sim, 'a')
  const drain = sim.node('c').drain()
  await sim.run(3_000)
  t.is(sim.node('c').stats().placement?.held, 0)
  t.deepEqual(await answers(sim, 'c', users), ['shown'])
  t.like(await settled(sim, drain), { undelivered: 0 })
})

test('the last but one member is a backup until its grace is over, and then does not wait', async t => {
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

  test(`${setUp}: leave waits for pending writes`, async t => {
    const sim = await startGroup(setUp, ['a', 'b', 'c'])
    const a = sim.node('a')
    sim.network.setQuality({ minDelayMs: 200, maxDelayMs: 200 })
    const writes = strangers().map(({ id }) => a.sessions.commit(a.sessions.create({ id, deferred: true }).set('n', 1)))
    await settled(sim, a.leave())
    for (const receipt of await Promise.all(writes)) t.is(receipt?.outcome, 'met')
  })
}

test('what the only member that stays could not take is undelivered', async t => {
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
