import test from 'ava'
import { seeds, variantOf } from '../../helpers/seed.js'
import { answers, logIn, strangers } from '../../simulation/placement/outages.js'
import { type Faults, Rollout, TOPOLOGIES } from '../../simulation/rollout.js'

const NEW = ['new1', 'new2']
const SECRET = { secret: 'the secret of the running members' }
const WRONG_SECRET: Faults = { options: { secret: 'the secret of another environment' } }
/** Longer than all timeouts of a start together. */
const STALL_MS = 150_000

const BROKEN: Record<string, readonly [Faults, reason: string]> = {
  'a wrong secret': [WRONG_SECRET, 'rejected'],
  'a wrong group': [{ options: { group: 'typo' } }, 'rejected'],
  'failing DNS': [{ dns: 'ESERVFAIL' }, 'dns failure'],
  'an unusual DNS error': [{ dns: 'EAI_FAIL' }, 'dns failure'],
  'dropped large packets': [{ packetBytes: 1_000 }, 'state transfer'],
  'a wrong announced address': [{ options: { receiver: { announce: '10.9.9.9' } } }, 'unreachable'],
  'dropped handshakes': [{ packetBytes: 20, isInbound: true }, 'handshake timeout'],
}

for (const topology of TOPOLOGIES) {
  for (const [title, [faults, reason]] of Object.entries(BROKEN)) {
    test(`${topology}: a rollout with ${title} stalls, and completes after the repair`, async t => {
      const group = new Rollout(topology)
      const { sim } = group
      if (faults === WRONG_SECRET) group.options = SECRET
      const users = await group.withUsers('old')
      group.faults = faults
      for (const name of NEW) sim.start(name)
      t.false((await group.states(NEW, STALL_MS)).includes('ready'))
      t.deepEqual(
        [...NEW, 'old'].map(name => group.state(name)),
        [reason, reason, 'ready'],
      )
      t.false((await answers(sim, 'new1', users)).includes('absent'))
      t.true(group.codes('new1', 'warn').includes('NOT_READY'))

      group.faults = {}
      // Options change with a restart. The other broken member keeps running.
      if (faults.options !== undefined) {
        sim.crash('new1')
        sim.start('new1')
      }
      await group.untilReady(['new1'], 60_000)
      await group.stop('old')
      await sim.run(5_000)
      t.deepEqual(await answers(sim, 'new1', users), ['shown'])
    })
  }

  test(`${topology}: behind a late proxy, members are ready only when they have the sessions`, async t => {
    for (const seed of seeds(3)) {
      const group = new Rollout(topology, seed)
      const users = await group.withUsers('old')
      group.faults = { refusedBy: ['old', 'web'] }
      for (const name of NEW) group.sim.start(name)
      t.deepEqual(await group.states(NEW, 3_000 * variantOf(seed, 3)), ['discovering', 'joining'])
      group.faults = {}
      await group.untilReady(NEW, 3_000)
      group.sim.crash('old')
      await group.sim.run(3_000)
      t.deepEqual(await answers(group.sim, 'new1', users), ['shown'])
    }
  })

  test(`${topology}: the evidence lapses when the peer that rejects stops answering`, async t => {
    for (const powerLoss of [false, true]) {
      const group = new Rollout(topology)
      group.options = SECRET
      await group.withUsers('old')
      group.faults = WRONG_SECRET
      await group.sim.started(...NEW)
      await group.sim.run(20_000)
      group.sim.crash('old', { powerLoss })
      await group.untilReady(NEW, powerLoss ? 20_000 : 3_000)
      await group.sim.run(1_000)
      t.deepEqual(await answers(group.sim, 'new1', strangers()), ['absent'])
    }
  })

  test(`${topology}: a first start waits for listed peers until they answer, or for discoveryTimeoutMs`, async t => {
    for (const [listed, minMs, maxMs] of [
      [NEW, 0, 2_500],
      [[...NEW, 'nobody'], 10_000, 10_700],
    ] as const) {
      const group = new Rollout(topology)
      group.listed = [...listed]
      const names = topology === 'session servers' ? [...NEW, 'newweb'] : NEW
      for (const name of names) group.sim.start(name)
      const tookMs = await group.untilReady(names, maxMs)
      t.true(tookMs >= minMs, `${tookMs} ms`)
      t.deepEqual(group.codes('new1', 'warn|error'), [])
    }
  })

  test(`${topology}: a transfer from a ready member ends all waits`, async t => {
    const group = new Rollout(topology)
    group.options = SECRET
    await group.withUsers('old')
    group.faults = WRONG_SECRET
    await group.sim.started('new2')
    group.faults = {}
    group.listed.push('nobody')
    await group.sim.started('new1')
    t.is(group.state('new1'), 'ready')
    await group.stop('old')
    t.deepEqual(await group.states(['new1'], 70_000), ['ready'])
  })
}

// A starved process gives its dials more time, so it learns later that a running peer does not respond.
for (const [pauseMs, runMs, starvedMs] of [
  [250, 100, 8_000],
  [400, 10, 1_000],
  [400, 10, 60_000],
  [900, 100, 15_000],
] as const) {
  test(`a rollout with dropped handshakes stalls, if new members pause for ${pauseMs} ms at a time for ${starvedMs} ms`, async t => {
    const group = new Rollout('delta')
    const { sim } = group
    await group.withUsers('old')
    group.faults = { packetBytes: 20, isInbound: true }
    for (const name of NEW) sim.start(name)
    for (let ms = 0; ms < starvedMs; ms += pauseMs + runMs) {
      await sim.run(runMs)
      for (const name of NEW) sim.pause(name)
      await sim.run(pauseMs)
      for (const name of NEW) sim.resume(name)
    }
    t.false((await group.states(NEW, STALL_MS)).includes('ready'))
    t.deepEqual(await group.states(NEW, 100), ['handshake timeout'])
  })
}

for (let turnMs = 500; turnMs <= 6_000; turnMs += 500) {
  test(`a new member is not ready without the sessions of a peer whose event loop turns every ${turnMs} ms`, async t => {
    // Real handshakes need more turns than simulated ones, so they can all time out.
    for (const faults of [{}, { packetBytes: 20, isInbound: true }])
      for (const offsetMs of [0, 0.3 * turnMs, 0.7 * turnMs]) {
        const group = new Rollout('delta')
        const { sim } = group
        const users = await group.withUsers('old')
        group.faults = faults
        sim.start('new1')
        for (let ms = 0; ms < 30_000 && group.state('new1') !== 'ready'; ms += turnMs) {
          sim.pause('old')
          await sim.run(ms === 0 ? turnMs - offsetMs : turnMs)
          sim.resume('old')
          await sim.run(0)
        }
        group.faults = {}
        await group.untilReady(['new1'], 30_000)
        t.is(sim.node('new1').sessions.size, users.length, JSON.stringify({ faults, offsetMs }))
      }
  })
}

test('a stopped peer delays the readiness of a new member by discoveryTimeoutMs', async t => {
  const group = new Rollout('delta')
  await group.withUsers('old')
  group.sim.pause('old')
  group.sim.start('new1')
  await t.notThrowsAsync(group.untilReady(['new1'], 10_700))
})

test('a member that lists only an unready member is not ready either', async t => {
  const group = new Rollout('delta')
  const users = await group.withUsers('old')
  group.faults = { dns: 'EAI_AGAIN' }
  await group.sim.started('new1')
  group.options = { membership: { service: 'static', members: [`${group.sim.host('new1').address}:4000`] } }
  await group.sim.started('new2')
  t.deepEqual(await group.states(['new2'], STALL_MS), ['peer not ready'])
  t.deepEqual(await answers(group.sim, 'new2', users), ['unavailable'])
  group.faults = {}
  await group.untilReady(['new2'], 10_000)
  t.deepEqual(await answers(group.sim, 'new2', users), ['shown'])
})

test('a web server without sessions does not make a new session server ready', async t => {
  const group = new Rollout('session servers')
  await group.withUsers('old')
  group.listed = ['old', 'web']
  group.faults = { refusedBy: ['old'] }
  group.sim.start('new1')
  t.false((await group.states(['new1'], 9_500)).includes('ready'))
})

test('mixed secrets at a first start stay unready, until the other address leaves the DNS', async t => {
  const group = new Rollout('delta')
  group.listed = NEW
  group.options = SECRET
  group.sim.start('new1')
  group.faults = WRONG_SECRET
  await group.sim.started('new2')
  await group.sim.run(1_000)
  t.deepEqual(await group.states(NEW, STALL_MS), ['rejected'])
  group.listed = ['new1']
  await group.untilReady(['new1'], 5_000)
})

test('neither a name that does not exist nor a foreign group on the multicast address delays readiness', async t => {
  const group = new Rollout('delta')
  group.options = { ...SECRET, membership: { dns: 'shop:4000' } }
  await group.withUsers('old')
  group.faults = { ...WRONG_SECRET, dns: 'ENOTFOUND' }
  await group.sim.started('new1')
  t.is(group.state('new1'), 'ready')
})

test('a web server without sessions is not ready until it reaches a session server', async t => {
  const group = new Rollout('session servers')
  await group.sim.started('newweb1', 'newweb2')
  t.deepEqual(await group.states(['newweb1', 'newweb2'], STALL_MS), ['no session server'])
  group.sim.start('new1')
  await group.untilReady(['newweb1', 'newweb2', 'new1'], 15_000)
  t.deepEqual(await answers(group.sim, 'newweb1', await logIn(group.sim, 'newweb2')), ['shown'])
})
