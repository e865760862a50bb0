import assert from 'node:assert/strict'
import * as today from '../../lib/index.js'
import { SimCluster } from '../../lib/testing/sim-cluster.js'
import { COMMAND_SECRET, runCommand, startCommandWith } from '../helpers/simulated-commands.js'

/** Today's commands with members of the last release. */
export async function checkCommands(old: Pick<typeof today, 'createCluster'>): Promise<void> {
  const sim = new SimCluster({
    seed: 1,
    async launch({ name, runtime }) {
      const cluster = await (name === 'new' ? today : old).createCluster({ name, runtime, secret: COMMAND_SECRET })
      cluster.pubsub('events')
      await cluster.map('codes').ready
      return cluster
    },
  })
  const [member] = (await sim.started('old')) as [today.Cluster]
  member.map('codes').set('4711', 'ann')
  member.sessions.create()
  for (const [name, ...args] of [
    ['keys', 'codes'],
    ['get', 'codes', '4711'],
    ['sessions', '--largest'],
  ] as const) {
    assert.equal((await runCommand(sim, name, ...args)).code, 0, name)
  }
  await sim.started('new')
  assert.equal((await runCommand(sim, 'get', 'codes', '4711')).out, 'ann')
  const { code, err } = await runCommand(sim, 'delete', 'codes', '4711')
  assert.deepEqual([code, err], [0, ''])
  assert.equal(member.map('codes').has('4711'), false)
  await checkLists(sim, member)
  assert.equal((await runCommand(sim, 'logout', '--all', '--yes')).code, 0)
  assert.equal(member.sessions.size, 0)
}

/** A pipe and a `clear` reach the member of the last release. */
async function checkLists(sim: SimCluster<today.Cluster>, old: today.Cluster): Promise<void> {
  const codes = old.map('codes')
  for (const key of ['a 1', 'a\n2', 'stored=b', 'b']) codes.set(key, 1)
  await sim.run(1_000)
  const piped = `${(await runCommand(sim, 'keys', 'codes', '--match', '*?*?', '--list')).out}\n`
  const pipe = startCommandWith({ piped }, sim, 'delete', 'codes', '--stdin')
  await sim.runUntil(() => pipe.code !== undefined, { within: 30_000 })
  assert.deepEqual([pipe.code, [...codes.keys()]], [0, ['b']])
  assert.equal((await runCommand(sim, 'clear', 'codes', '--yes')).code, 0)
  assert.equal(codes.size, 0)
}
