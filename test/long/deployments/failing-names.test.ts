import test from 'ava'
import { AdminService } from '../../../lib/admin/index.js'
import { settled } from '../../simulation/counters.js'
import { answers, strangers } from '../../simulation/placement/outages.js'
import { Rollout } from '../../simulation/rollout.js'

const BOTH = ['one', 'two']

/** The member `three` is stopped, and the lookups of its name fail. */
function withSeeds(topology: 'delta' | 'backup', seeds: readonly string[]): Rollout {
  const group = new Rollout(topology)
  group.unresolved = ['three']
  group.options = {
    secret: 'the secret of the running members',
    membership: { service: 'static', members: seeds.map(name => `${name}:4000`) },
  }
  return group
}

async function problems({ sim }: Rollout, name: string): Promise<string> {
  return (await settled(sim, AdminService.of(sim.node(name)).report(), 30_000)).problems.join('\n')
}

for (const topology of ['delta', 'backup'] as const) {
  test(`${topology}: status names what a ready member still awaits`, async t => {
    const group = withSeeds(topology, ['one', 'two', 'three'])
    for (const name of BOTH) group.sim.start(name)
    await group.untilReady(BOTH, 15_000)
    for (const laterMs of [0, 50_000]) {
      await group.sim.run(laterMs)
      t.regex(await problems(group, 'two'), /^one still awaits a response from the DNS for three:4000.* 503/m)
    }
    await group.sim.run(15_000)
    t.regex(await problems(group, 'two'), /^three is listed, but no member reaches a server there.*$/)
  })

  test(`${topology}: status names no wait after a healthy start, or in a rolling restart`, async t => {
    const names = ['one', 'two', 'three']
    const group = withSeeds(topology, names)
    group.unresolved = []
    for (const name of names) group.sim.start(name)
    await group.untilReady(names, 15_000)
    t.notRegex(await problems(group, 'one'), /awaits/)
    for (const name of names) {
      await group.stop(name)
      group.sim.start(name)
      await group.untilReady(names, 15_000)
      t.notRegex(await problems(group, name), /awaits/)
    }
  })

  for (const seeds of [
    ['one', 'two', 'three'],
    ['one', 'three'],
  ]) {
    for (const laterMs of [0, 150_000]) {
      test(`${topology}: with the seeds ${seeds}, a failing name stops blocking (second start after ${laterMs} ms)`, async t => {
        const group = withSeeds(topology, seeds)
        const { sim } = group
        sim.start('one')
        t.false((await group.states(['one'], laterMs)).includes('ready'), 'a member that is alone stays unready')
        sim.start('two')
        t.false((await group.states(['two'], laterMs === 0 || seeds.length === 2 ? 9_500 : 0)).includes('ready'))
        await group.untilReady(BOTH, 15_000)
        await sim.run(50_000)
        for (const name of BOTH) {
          t.true(group.codes(name, 'warn').includes('INCOMPLETE'))
          t.deepEqual(await answers(sim, name, strangers()), ['unavailable'])
        }
        await sim.run(15_000)
        for (const name of BOTH) t.deepEqual(await answers(sim, name, strangers()), ['absent'])
      })
    }
  }

  test(`${topology}: the sessions behind a failing name arrive when it resolves`, async t => {
    const group = withSeeds(topology, ['one', 'two', 'three'])
    group.optionsOf = { three: { membership: { service: 'static', members: [] } } }
    const users = await group.withUsers('three')
    for (const name of BOTH) group.sim.start(name)
    await group.untilReady(BOTH, 15_000)
    t.deepEqual(await answers(group.sim, 'one', users), ['unavailable'])
    group.unresolved = []
    await group.sim.run(15_000)
    t.deepEqual(await answers(group.sim, 'one', users), ['shown'])
  })
}

test('a failing name still blocks if the other member is blocked for a different reason', async t => {
  const group = withSeeds('delta', ['one', 'two', 'three'])
  group.optionsOf = {
    old: { secret: 'the secret of another environment', membership: { service: 'static', members: [] } },
    two: { membership: { service: 'static', members: ['three:4000', 'one:4000', 'old:4000'] } },
  }
  await group.sim.started('old', ...BOTH)
  t.false((await group.states(BOTH, 150_000)).includes('ready'))
  group.sim.crash('old')
  await group.untilReady(BOTH, 15_000)
})

test('a failing name still blocks members that only multicast has joined', async t => {
  const group = withSeeds('delta', [])
  group.options = { membership: { members: ['three:4000'] } }
  await group.sim.started(...BOTH)
  t.deepEqual(await group.states(BOTH, 150_000), ['dns failure'])
})
