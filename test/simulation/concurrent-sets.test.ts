import test from 'ava'
import { createCluster } from '../../lib/index.js'
import { SimCluster } from '../../lib/testing/sim-cluster.js'

test('if members set a new key of a map in quick turns, it never vanishes, and all end with the same value', async t => {
  const group = new SimCluster({ seed: 2, launch: ({ name, runtime }) => createCluster({ name, runtime }) })
  const maps = (await group.started('a', 'b', 'c')).map(member => member.map<number>('prices'))
  await group.run(2_000)
  const deleted: string[] = []
  for (const map of maps) map.on('delete', key => deleted.push(key))
  const { random } = group.sim
  for (let write = 0; write < 2_000; write++) {
    random.pick(maps).set(`item ${Math.floor(write / 10)}`, write)
    await group.run(random.between(0, 1))
  }
  await group.run(2_000)
  t.deepEqual(deleted, [])
  t.is(maps[0]!.size, 200)
  for (const map of maps) t.deepEqual(Object.fromEntries(map), Object.fromEntries(maps[0]!))
})
