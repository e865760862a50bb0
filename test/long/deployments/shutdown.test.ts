import test from 'ava'
import sinon from 'sinon'
import { AdminService } from '../../../lib/admin/index.js'
import { Lane } from '../../../lib/channel/transport/lane.js'
import { encodeFrame } from '../../../lib/channel/wire/codec.js'
import { settled } from '../../simulation/counters.js'
import { answers } from '../../simulation/placement/outages.js'
import { Rollout, TOPOLOGIES } from '../../simulation/rollout.js'

const SUPERVISED = { supervisor: {} }

function safeDrain({ sim }: Rollout, name: string): Promise<void> {
  return settled(sim, AdminService.of(sim.node(name)).drain(name, { ifSafe: true }))
}

for (const topology of TOPOLOGIES) {
  test(`${topology}: the last copy waits for a member that is joining, also with its maps`, async t => {
    for (const pauseMs of [0, 2_500]) {
      const group = new Rollout(topology)
      const { sim } = group
      const users = await group.withUsers('old')
      const old = sim.node('old')
      void old.map('prices').set('tea', 3)
      const successor = sim.start('new1')
      await sim.runUntil(() => old.members.some(({ name }) => name === 'new1'), { within: 1_000 })
      sim.pause('new1')
      const drain = old.drain({ graceMs: 0 })
      await sim.run(pauseMs)
      sim.resume('new1')
      await sim.runUntil(() => successor.node !== undefined, { within: 10_000 })
      const prices = sim.node('new1').map('prices')
      t.like(await settled(sim, drain), { undelivered: 0 })
      t.deepEqual([await answers(sim, 'new1', users), prices.get('tea')], [['shown'], 3])
    }
  })

  test(`${topology}: under a process manager, the last copies wait for a successor to appear`, async t => {
    for (const olds of [['old'], ['old', 'old2']]) {
      const group = new Rollout(topology)
      const { sim } = group
      group.runtime = SUPERVISED
      const users = await group.withUsers(...olds)
      const drains = Promise.all(olds.map(name => sim.node(name).drain({ graceMs: 0 })))
      await sim.run(2_000)
      await sim.started('new1')
      for (const report of await settled(sim, drains)) t.is(report.undelivered, 0)
      t.deepEqual(await answers(sim, 'new1', users), ['shown'])
      t.deepEqual(
        [...olds, 'new1', 'web'].flatMap(name => group.codes(name, 'error')),
        [],
      )
    }
  })

  test(`${topology}: without a successor the wait is bounded, and the loss is logged`, async t => {
    for (const [runtime, minMs, maxMs] of [
      [{}, 0, 200],
      [SUPERVISED, 3_000, 3_300],
      [{ supervisor: { killTimeoutMs: 1_600 } }, 1_000, 1_400],
    ] as const) {
      const group = new Rollout(topology)
      group.runtime = runtime
      await group.withUsers('old')
      const { undelivered, handOverMs } = await group.stop('old')
      t.is(undelivered, 40)
      t.true(handOverMs >= minMs && handOverMs <= maxMs, `${handOverMs} ms`)
      t.deepEqual(group.codes('old', 'error'), ['DATA_LOST'])
    }
  })

  test(`${topology}: a shutdown that loses nothing waits for no successor`, async t => {
    const group = new Rollout(topology)
    group.runtime = SUPERVISED
    await group.withUsers('old', 'old2')
    t.true((await group.stop('old')).handOverMs < 500)
  })

  test(`${topology}: a safe drain keeps the quorum`, async t => {
    const group = new Rollout(topology)
    group.quorum = 2
    await group.withUsers('old', 'old2', 'old3')
    await safeDrain(group, 'old3')
    await t.throwsAsync(safeDrain(group, 'old2'), { code: 'DRAIN_REFUSED', message: /quorum/ })
  })

  test(`${topology}: a safe drain does not count on a member that is not ready`, async t => {
    const group = new Rollout(topology)
    await group.withUsers('old')
    group.faults = { packetBytes: 2_000 }
    group.sim.start('new1')
    await group.sim.run(70_000)
    t.is(group.state('new1'), 'state transfer')
    await t.throwsAsync(safeDrain(group, 'old'), { code: 'DRAIN_REFUSED' })
  })
}

test('a safe drain keeps the last session server for the web servers, even if it is empty', async t => {
  const group = new Rollout('session servers')
  await group.sim.started('old', 'web')
  await t.throwsAsync(safeDrain(group, 'old'), { code: 'DRAIN_REFUSED', message: /session server/ })
})

test('backup: last copies move at once, although members keep joining', async t => {
  for (const olds of [['old'], ['old', 'old2', 'old3', 'old4']]) {
    const group = new Rollout('backup')
    const { sim } = group
    group.runtime = SUPERVISED
    const users = await group.withUsers(...olds)
    const stopping = olds.slice(0, 3)
    sim.start('new1')
    await sim.run(50)
    for (const name of stopping) void sim.node(name).drain({ graceMs: 0 })
    await sim.run(300)
    sim.start('new2')
    await sim.run(300)
    for (const name of stopping) sim.crash(name)
    await group.untilReady(['new1', 'new2'], 15_000)
    t.deepEqual(await answers(sim, 'new1', users), ['shown'])
  }
})

test('a newcomer hears the goodbye of a member that has not dialled it yet', async t => {
  const group = new Rollout('delta')
  const { sim } = group
  await group.withUsers('old')
  group.faults = { options: { receiver: { announce: `${sim.host('new1').address}:1` } } }
  sim.start('new1')
  await sim.run(300)
  await group.stop('old')
  await sim.run(5_000)
  t.deepEqual(
    group.codes('new1').filter(code => code.startsWith('MEMBER')),
    ['MEMBER_JOINED', 'MEMBER_LEFT'],
  )
})

test.serial('a member that is busy while another one drains hears its goodbye', async t => {
  const wait = sinon.spy(Lane.prototype, 'wait')
  t.teardown(() => wait.restore())
  for (let busyMs = 0; busyMs <= 2_000; busyMs += 50) {
    const group = new Rollout('delta')
    const { sim } = group
    await group.withUsers('old', 'old2')
    sim.pause('old2')
    await settled(sim, sim.node('old').drain({ graceMs: busyMs, handOverTimeoutMs: 0 }))
    const goodbye = Buffer.from(
      encodeFrame({ kind: 'goodbye', member: sim.node('old').channel.local.id, excused: true }),
    )
    t.false(
      wait.args.some(([{ frame }]) => goodbye.equals(frame)),
      'it is not held back for another connection',
    )
    sim.crash('old')
    await sim.run(100)
    sim.resume('old2')
    await sim.run(2_000)
    t.deepEqual(
      group.codes('old2').filter(code => /LEFT|DIED/.test(code)),
      ['MEMBER_LEFT'],
      `${busyMs} ms`,
    )
  }
})
