import test from 'ava'
import { OBSTACLES } from '../../../lib/replication/image/image-format.js'
import { ImageGroup } from '../../unit/replication/image/image-group.js'

test('a donor with too many tombstones for a short turn sends records', t => {
  const group = new ImageGroup(1, { tombstonesMax: 200_000 })
  const { donor, network } = group
  network.cutOff(group.add().replica)
  for (let count = 0; count <= 100_000; count++) donor.replica.invalidate(donor.replica.create(new Map()).key)
  const { ways } = group.add({ chunkBytes: 49_152 })
  network.run(500)
  t.deepEqual(ways, [OBSTACLES.size])
})

test('the free rows that a flood has left do not pass to a new member', t => {
  const group = new ImageGroup(1)
  const { replica } = group.donor
  const flood = Array.from({ length: 70_000 }, () => replica.create(new Map()).key)
  for (const key of flood) replica.invalidate(key)
  group.network.run(2_000)
  const { ways } = group.add({ chunkBytes: 49_152 })
  group.network.run(500)
  t.deepEqual(ways, [OBSTACLES.sparse])
})

test('a donor packs its written records in short steps before the snapshot', t => {
  const group = new ImageGroup(5_000)
  const unpacked = [group.donor.replica.stats().unpacked]
  group.network.filter = ({ kind }) => kind !== 'imagePiece' || unpacked.push(group.donor.replica.stats().unpacked) > 0
  t.deepEqual(group.add({ chunkBytes: 49_152 }).ways, ['image'])
  t.deepEqual([...new Set(unpacked)], [5_000, 4_000, 3_000, 2_000, 1_000, 0])
})
