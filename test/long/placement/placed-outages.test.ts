import { once } from 'node:events'
import test from 'ava'
import { type Cluster, createCluster } from '../../../lib/index.js'
import { SimCluster } from '../../../lib/testing/sim-cluster.js'
import { settled } from '../../simulation/counters.js'
import { answers, logIn, logOut, startGroup, strangers } from '../../simulation/placement/outages.js'

test('a near-cache entry is not shown while no owner responds', async t => {
  const sim = await startGroup('backup', ['a', 'b', 'web1', 'web2'])
  const users = await logIn(sim, 'web2')
  await logOut(sim, 'web1', users)
  sim.partition(['web2'], ['a', 'b'])
  t.deepEqual(await answers(sim, 'web2', users), ['unavailable'])
})

for (const pauseMs of [4_000, 30_000, 90_000]) {
  test(`an owner that stalled for ${pauseMs} ms shows no session that ended meanwhile`, async t => {
    const sim = await startGroup('backup', ['a', 'b', 'c', 'web'])
    const users = await logIn(sim, 'web')
    sim.pause('a')
    await sim.run(pauseMs)
    await logOut(sim, 'b', users)
    sim.network.setQuality({ minDelayMs: 5, maxDelayMs: 20 })
    sim.resume('a')
    for (const untilMs = sim.sim.now + 3_000; sim.sim.now < untilMs; await sim.run(10)) {
      t.false((await answers(sim, 'web', users)).includes('shown'))
    }
  })
}

test('an owner that was cut off shows the others no session that ended meanwhile', async t => {
  const sim = await startGroup('backup', ['a', 'b', 'c', 'web'])
  const users = await logIn(sim, 'web')
  sim.partition(['a'], ['b', 'c', 'web'])
  await sim.run(30_000)
  await logOut(sim, 'b', users)
  sim.restore(['a'], ['web'])
  sim.restore(['web'], ['a'])
  await sim.runUntil(() => sim.node('web').members.length === 3, { within: 30_000 })
  await sim.run(200)
  t.deepEqual(await answers(sim, 'web', users), ['absent'])
})

for (const [fault, answer, withinMs] of [
  ['crash', 'shown', 1_500],
  ['short pause', 'shown', 2_000],
  ['pause', 'unavailable', 2_700],
] as const) {
  test(`after the ${fault} of the owner that should check the record of a returned one, the session is ${answer}`, async t => {
    const sim = await startGroup('backup', ['a', 'b', 'web'])
    const users = await logIn(sim, 'a')
    sim.partition(['a', 'b'], ['web'])
    await sim.runUntil(() => sim.node('web').members.length === 0, { within: 30_000 })
    sim.heal()
    await sim.runUntil(() => sim.node('web').members.length === 2, { within: 30_000 })
    await sim.run(2_000)
    sim.pause('b')
    const beganMs = sim.sim.now
    if (fault === 'crash') sim.sim.schedule(500, 'crash', 'b', () => sim.crash('b'))
    if (fault === 'short pause') sim.sim.schedule(1_500, 'resume', 'web', () => sim.resume('b'))
    t.deepEqual(await answers(sim, 'web', users), [answer])
    t.true(sim.sim.now - beganMs < withinMs, `${sim.sim.now - beganMs} ms`)
  })
}

test('a cookie from before a restart of all members gets a new session', async t => {
  const sim = await startGroup('backup', ['a', 'b'])
  const users = await logIn(sim, 'a')
  for (const name of 'ab') sim.crash(name)
  await sim.started('a', 'b')
  t.deepEqual(await answers(sim, 'a', users), ['absent'])
})

test('a member that is out of sight puts only its partitions in doubt, and for a minute', async t => {
  const sim = await startGroup('backup', ['a', 'b', 'c', 'd'])
  const its = strangers().filter(({ id }) => sim.node('a').holders(id).includes('d'))
  const others = strangers().filter(({ id }) => !sim.node('a').holders(id).includes('d'))
  sim.pause('d')
  await sim.runUntil(() => sim.node('a').members.length === 2, { within: 60_000 })
  const lostAtMs = sim.sim.now
  await sim.run(5_000)
  t.deepEqual(await answers(sim, 'a', others), ['absent'])
  t.deepEqual(await answers(sim, 'a', its), ['unavailable'])
  t.deepEqual(await answers(sim, 'b', await logIn(sim, 'a')), ['shown'])
  await sim.started('e')
  await sim.run(lostAtMs + 60_000 - sim.sim.now)
  t.deepEqual(await answers(sim, 'e', its), ['absent'], 'a new member does not begin the minute again')
})

test('a disk that returns shows no session that ended while it was away', async t => {
  const sim = await startGroup('backup with disks', ['a', 'b'])
  const users = (await logIn(sim, 'a')).map(({ id }) => ({ id, tokens: [] }))
  sim.crash('b')
  await sim.run(2_000)
  await logOut(sim, 'a', users)
  sim.network.setQuality({ minDelayMs: 5, maxDelayMs: 20 })
  for (const b = sim.start('b'); b.node === undefined; await sim.run(20)) {
    t.false((await answers(sim, 'a', users)).includes('shown'))
  }
})

for (const setUp of ['delta with disks', 'backup with disks'] as const) {
  test(`${setUp}: the first member that is back denies no session that awaited disks may have`, async t => {
    const sim = await startGroup(setUp, ['a', 'b', 'c'])
    sim.crash('a')
    await sim.run(5_000)
    const users = await logIn(sim, 'b')
    for (const name of 'bc') sim.crash(name)
    await sim.started('a')
    t.deepEqual(await answers(sim, 'a', users), ['unavailable'])
    t.deepEqual(await answers(sim, 'a', await logIn(sim, 'a', 'new')), ['shown'])
    await sim.started('d')
    t.deepEqual(await answers(sim, 'd', users), ['unavailable'], 'nor does a new member')
    await sim.started('b2', 'c2')
    await sim.run(2_000)
    t.deepEqual(await answers(sim, 'a', users), ['shown'])
    t.deepEqual(await answers(sim, 'a', strangers()), ['absent'], 'the disks are known under new names')
  })

  test(`${setUp}: disks are awaited for a minute`, async t => {
    const sim = await startGroup(setUp, ['a', 'b', 'c'])
    for (const name of 'abc') sim.crash(name)
    sim.start('a')
    await sim.run(55_000)
    t.deepEqual(await answers(sim, 'a', strangers()), ['unavailable'])
    await sim.run(5_000)
    t.deepEqual(await answers(sim, 'a', strangers()), ['absent'])
  })

  test(`${setUp}: the disks of members that this one has outlived are not awaited`, async t => {
    const sim = await startGroup(setUp, ['a', 'b', 'c'])
    for (const name of 'bc') {
      sim.crash(name)
      await sim.run(5_000)
    }
    await sim.started('d')
    await logIn(sim, 'a')
    for (const name of 'ad') sim.crash(name)
    await sim.started('a', 'd')
    t.deepEqual(await answers(sim, 'a', strangers()), ['absent'])
  })

  test(`${setUp}: one disk of three is not awaited, because its sessions are on another`, async t => {
    const sim = await startGroup(setUp, ['a', 'b', 'c', ...(setUp.startsWith('backup') ? ['web1', 'web2'] : [])])
    const users = await logIn(sim, 'c')
    for (const { name } of sim.members) sim.crash(name)
    await sim.started('a', 'b')
    t.deepEqual(await answers(sim, 'a', users), ['shown'])
    t.deepEqual(await answers(sim, 'a', strangers()), ['absent'])
  })
}

test('running members await the disks of a partition whose owners have all died', async t => {
  const sim = await startGroup('backup with disks', ['a', 'b', 'c', 'web'])
  const users = await logIn(sim, 'web')
  for (const name of 'bc') sim.crash(name)
  await sim.run(10_000)
  t.deepEqual(await answers(sim, 'web', users), ['shown', 'unavailable'])
  await sim.started('b')
  await sim.run(12_000)
  t.deepEqual(await answers(sim, 'web', users), ['shown'])
  t.deepEqual(await answers(sim, 'web', strangers()), ['absent'])
})

test('members that do not own a session can write and load it although it is larger than a frame', async t => {
  const sim = await startGroup('backup', ['a', 'b', 'web1', 'web2'])
  const { sessions } = sim.node('web1')
  const session = sessions.create({ deferred: true })
  for (const name of 'xyz') session.set(name, name.repeat(1_048_000))
  t.like(await settled(sim, sessions.commit(session)), { outcome: 'met', applied: 2 })
  t.deepEqual(await answers(sim, 'web2', [{ id: session.id, tokens: [] }]), ['shown'])
  const loaded = sim.node('web2').sessions.find(session.id)
  for (const name of 'xyz') t.true(loaded?.get(name) === session.get(name))
})

test('a peek does not keep a session alive', async t => {
  const sim = await startGroup('backup', ['a', 'b', 'web'])
  const { id } = sim.node('a').sessions.create({ maxInactiveInterval: 10 })
  await sim.run(8_000)
  await settled(sim, sim.node('web').sessions.peek(id))
  t.truthy(sim.node('web').sessions.find(id))
  await sim.run(7_000)
  t.deepEqual(await answers(sim, 'web', [{ id, tokens: [] }]), ['absent'])
})

test('a write that wants no acknowledgement fails if there is no owner', async t => {
  const sim = await startGroup('backup', ['a', 'web'])
  await settled(sim, sim.node('a').leave())
  const { sessions } = sim.node('web')
  const write = sessions.commit(sessions.create({ deferred: true }).set('n', 1), { ack: 'none' })
  await t.throwsAsync(settled(sim, write), { code: 'SESSION_UNAVAILABLE' })
})

test('a member knows its own logouts of fully replicated sessions while it cannot ask the owners of partitions', async t => {
  const sim = new SimCluster<Cluster>({
    seed: 1,
    launch: ({ name, runtime }) =>
      createCluster({ name, runtime, sessions: { manager: name === 'a' ? 'backup' : 'delta' } }),
  })
  await sim.started('a', 'b')
  const users = await logIn(sim, 'a')
  await logOut(sim, 'a', users)
  sim.partition(['a'], ['b'])
  t.deepEqual(await answers(sim, 'a', users), ['absent'])
  t.deepEqual(await answers(sim, 'a', strangers()), ['unavailable'])
})

test('loads and writes of a member that owns nothing do not wait for an owner that is known to be silent', async t => {
  const sim = await startGroup('backup', ['a', 'b', 'web1', 'web2'])
  const users = await logIn(sim, 'web1')
  const { sessions } = sim.node('web2')
  const silent = once(sim.node('web2'), 'memberSilent')
  sim.pause('a')
  await answers(sim, 'web2', await logIn(sim, 'web2', 'early'))
  await settled(sim, silent)
  const startMs = sim.sim.now
  const visits = users.map(async ({ id, tokens }) => {
    await sessions.load?.(id, tokens)
    t.like(await sessions.commit(sessions.find(id)!.set('cart', 'tea')), { outcome: 'unknown', applied: 1 })
    return sim.sim.now - startMs
  })
  const slowestMs = Math.max(...(await settled(sim, Promise.all(visits))))
  t.true(slowestMs < 50, `${slowestMs} ms`)

  sim.resume('a')
  await sim.run(5_000)
  sim.crash('b')
  await sim.run(5_000)
  t.deepEqual(await answers(sim, 'a', users), ['shown'])
  t.true(users.every(({ id }) => sim.node('a').sessions.find(id)?.get('cart') === 'tea'))
})
