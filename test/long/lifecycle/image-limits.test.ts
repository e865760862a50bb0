import test from 'ava'
import { OBSTACLES } from '../../../lib/replication/image/image-format.js'
import { costly } from '../../helpers/costly.js'
import { contentOf, ImageGroup } from '../../unit/replication/image/image-group.js'

costly('a donor with too many tombstones for a short turn sends records', t => {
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

for (const [writes, way] of [
  [50_000, 'image'],
  [50_001, OBSTACLES.writes],
] as const) {
  costly(`the way of a copy during which ${writes} writes arrive`, t => {
    const group = new ImageGroup()
    const { donor, network, keys } = group
    const resume = group.stopAt(1_000)
    const member = group.add()
    for (let count = 0; count < writes; count++)
      donor.replica.write(keys[count % keys.length]!, new Map([['visits', Buffer.from(String(count))]]))
    network.flush()
    resume()
    t.deepEqual([member.ways, contentOf(member)], [[way], contentOf(donor)])
  })
}

test('a member that waits for an image confirms new records only among the first 8,190 writes', t => {
  const group = new ImageGroup()
  const { donor, network } = group
  const resume = group.stopAt(1_000)
  const member = group.add()
  network.filter = () => false
  const outcomes = Array.from({ length: 8_200 }, () => {
    group.create('ann')
    return member.replica.receive(network.sent.at(-1)!, donor.replica.id)
  })
  t.deepEqual([outcomes.indexOf('deferred'), outcomes.lastIndexOf('applied')], [8_190, 8_189])
  resume()
  t.deepEqual([member.ways, contentOf(member)], [['image'], contentOf(donor)])
})
