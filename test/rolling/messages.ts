import assert from 'node:assert/strict'
import * as today from '../../lib/index.js'
import { SimCluster } from '../../lib/testing/sim-cluster.js'

/** RPC and pub/sub between members of today and one of the last release. */
export async function checkMessages(old: Pick<typeof today, 'createCluster'>): Promise<void> {
  const sim = new SimCluster({
    seed: 1,
    launch: ({ name, runtime }) => (name === 'old' ? old : today).createCluster({ name, runtime }),
  })
  const members = await sim.started('a', 'b', 'old')
  const settled = async <T>(promise: Promise<T>): Promise<T> => (await Promise.all([promise, sim.run(200)]))[0]
  const rpcs = members.map(({ name, channel }) =>
    channel.rpc<string, string>('name', request => {
      if (request === 'fail') throw Object.assign(new Error('no'), { code: 'NO' })
      return name
    }),
  )
  const buses = members.map(({ channel }) => channel.pubsub<number>('turns'))
  await sim.run(500)

  for (const [at, rpc] of rpcs.entries()) {
    assert.equal((await settled(rpc.request('name'))).complete, true)
    assert.equal((await settled(rpc.request('name', { mode: 'first' }))).complete, true)
    const { replies } = await settled(rpc.request('fail'))
    assert.deepEqual(
      replies.map(({ error }) => error),
      ['no', 'no'],
      `the errors that ${members[at]!.name} gets`,
    )
  }
  const keys = Array.from({ length: 50 }, (_, key) => String(key))
  const owners = await settled(Promise.all(keys.map(key => rpcs[0]!.callOwner(key, 'name'))))
  assert.deepEqual(new Set(owners), new Set(['a', 'b', 'old']))

  // Each member speaks when it has heard the one before it. A single wait of 250 ms would make them too slow.
  const heard = buses.map((): number[] => [])
  for (const [at, bus] of buses.entries())
    bus.subscribe(
      'turn',
      turn => heard[at]!.push(turn) && turn % 3 === at && turn < 30 && bus.publish('turn', turn + 1),
    )
  buses[0]!.publish('turn', 1)
  await sim.run(200)
  const turns = Array.from({ length: 30 }, (_, at) => at + 1)
  assert.deepEqual([heard[0], heard[1], heard[2]!.length], [turns, turns, 30])
}
