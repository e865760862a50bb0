import assert from 'node:assert/strict'
import * as today from '../../lib/index.js'
import { SimCluster } from '../../lib/testing/sim-cluster.js'
import { COMMAND_SECRET, runCommand, startCommandWith } from '../helpers/simulated-commands.js'

/** Today's commands with members of an earlier release. */
export async function checkCommands(old: Pick<typeof today, 'createCluster'>, release: string): Promise<void> {
  const hasTables = release !== '0.3.0'
  const knowsCommands = hasTables && release !== '0.4.0'
  const sim = new SimCluster({
    seed: 1,
    async launch({ name, runtime }) {
      const cluster = await (name === 'new' ? today : old).createCluster({ name, runtime, secret: COMMAND_SECRET })
      cluster.pubsub?.('events')
      await cluster.map('codes').ready
      return cluster
    },
  })
  const [member] = (await sim.started('old')) as [today.Cluster]
  member.map('codes').set('4711', 'ann')
  member.sessions.create()
  const changes = [
    ['delete', 'codes', '4711'],
    ['clear', 'codes', '--yes'],
    ['logout', '--all', '--yes'],
  ] as const
  for (const [name, ...args] of [
    ['keys', 'codes'],
    ['get', 'codes', '4711'],
    ['sessions', '--largest'],
    ...(knowsCommands ? [] : changes),
  ] as const) {
    const { code, err } = await runCommand(sim, name, ...args)
    assert.equal(code, knowsCommands ? 0 : 1, name)
    if (!knowsCommands)
      assert.match(err, /old runs release 0\.4\.0 or an earlier one, which cannot do this\. Upgrade it/, name)
  }
  await sim.started('new')
  assert.equal((await runCommand(sim, 'get', 'codes', '4711')).out, 'ann')
  const { code, err } = await runCommand(sim, 'delete', 'codes', '4711')
  assert.deepEqual([code, err], hasTables ? [0, ''] : [1, 'old runs release 0.3.0, which cannot confirm it'])
  assert.equal(member.map('codes').has('4711'), false)
  if (hasTables) await checkLists(sim, member)
  assert.equal((await runCommand(sim, 'logout', '--all', '--yes')).code, 0)
  assert.equal(member.sessions.size, 0)
}

/** A pipe and a `clear` reach the member of the earlier release, although that cannot hide its keys. */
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
