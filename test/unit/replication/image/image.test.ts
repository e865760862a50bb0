import { createHash } from 'node:crypto'
import test from 'ava'
import { LAYOUT, OBSTACLES } from '../../../../lib/replication/image/image-format.js'
import type { ReplicationMessage } from '../../../../lib/replication/messages/messages.js'
import { creationDot } from '../../../../lib/replication/model/record-key.js'
import { contentOf, ImageGroup, type Indexed } from './image-group.js'

/** An offset within the records of an image of 60 records. */
const MIDDLE = 5_000

function write({ replica }: Indexed, key: string, user: string): void {
  replica.write(key, new Map([['user', Buffer.from(user)]]))
}

function countOf({ network }: ImageGroup, kind: ReplicationMessage['kind']): number {
  return network.sent.filter(message => message.kind === kind).length
}

test('a new member loads an image, and needs nothing else', t => {
  const group = new ImageGroup()
  const member = group.add()
  group.network.run(2_000)
  t.deepEqual(member.ways, ['image'])
  t.deepEqual(contentOf(member), contentOf(group.donor))
  t.is(member.replica.memory.bytes, group.donor.replica.memory.bytes)
  t.deepEqual([countOf(group, 'reconcileChunk'), countOf(group, 'pull')], [0, 0])
})

test('an image has the large values, also one that ends early', t => {
  const group = new ImageGroup(600)
  const { replica } = group.donor
  for (const [n, key] of group.keys.slice(0, 4).entries())
    replica.write(key, new Map([['photo', Buffer.alloc(16_384, n)]]))
  replica.invalidate(group.keys[1]!)
  const member = group.add()
  t.deepEqual([member.ways, contentOf(member)], [['image'], contentOf(group.donor)])
  t.is(member.replica.memory.bytes, replica.memory.bytes)
  group.network.end(member.replica)
  const resume = group.stopAt(55_000 + 10 * MIDDLE)
  const last = group.add().replica
  group.network.end(replica)
  resume()
  t.true(last.size < 599)
  for (const key of [...last.keys()]) t.deepEqual(last.snapshot(key)?.attributes, replica.snapshot(key)?.attributes)
})

test('the layout has not changed without its number', t => {
  const hash = createHash('sha256').update(new ImageGroup().image()).digest('hex').slice(0, 16)
  t.deepEqual({ LAYOUT, hash }, { LAYOUT: 5, hash: '01e5b2f60f365f6b' })
})

test('an image has no bytes of ended or overwritten records', t => {
  const group = new ImageGroup()
  const [ended, changed] = [group.create('has logged out'), group.create('was overwritten')]
  t.true(group.image().includes('has logged out'))
  group.donor.replica.invalidate(ended)
  write(group.donor, changed, 'ann')
  t.notRegex(group.image().toString('latin1'), /has logged out|was overwritten/)
})

test('writes and removals during the copy wait for the image, and are not requested again', t => {
  const group = new ImageGroup()
  const resume = group.stopAt(MIDDLE)
  const member = group.add()
  for (const key of group.keys.slice(0, 20)) group.donor.replica.invalidate(key)
  for (const key of group.keys.slice(20)) write(group.donor, key, 'renamed')
  for (let count = 0; count < 20; count++) group.create('late')
  group.network.run(300)
  t.true(member.replica.copy.isEmpty)
  resume()
  t.deepEqual(member.ways, ['image'])
  t.deepEqual(contentOf(member), contentOf(group.donor))
  t.deepEqual([countOf(group, 'fetch'), countOf(group, 'pull')], [0, 0])
})

test('the time of the copy counts as idle, also for the writes and accesses that wait', t => {
  const group = new ImageGroup()
  const { network, donor, keys } = group
  network.run(70_000)
  const resume = group.stopAt(MIDDLE)
  const { replica } = group.add()
  write(donor, keys[0]!, 'written')
  donor.replica.touch(keys[1]!)
  network.run(3_000)
  resume()
  for (const key of keys) t.true(Math.abs(replica.idleMs(key)! - donor.replica.idleMs(key)!) <= 100, key)
})

test('records of an image expire on time without their donor, whatever the idle clock of that shows', t => {
  const group = new ImageGroup(0)
  const { network, donor } = group
  network.run(500_000)
  const limits = [20, 200]
  const keys = limits.map(seconds => group.create('ann', seconds))
  const { replica } = group.add()
  network.end(donor.replica, 'left')
  const startMs = network.now
  for (const [at, key] of keys.entries()) {
    network.run(startMs + 1_000 * limits[at]! - network.now)
    t.true(replica.has(key))
    network.run(100 * limits[at]! + 5_000)
    t.false(replica.has(key))
  }
})

test('a removal that the donor knows before the creation holds on the new member', t => {
  const group = new ImageGroup()
  const { network, donor } = group
  const writer = group.add()
  network.filter = message => message.kind === 'delta' && message.delta.kind === 'invalidate'
  const { key } = writer.replica.create(new Map())
  const creation = network.sent.at(-1)!
  writer.replica.invalidate(key)
  network.flush()
  network.cutOff(writer.replica)
  network.filter = () => true
  const { replica, ways } = group.add()
  t.deepEqual([ways, donor.replica.seen(creationDot(key).origin, 1)], [['image'], false])
  replica.receive(creation, writer.replica.id)
  t.false(replica.has(key))
})

test('an expired record stays hidden on the new member, and returns there if an absent member has used it', t => {
  const group = new ImageGroup()
  const { network, donor } = group
  const key = group.create('ann', 10)
  const absent = group.add()
  network.cutOff(absent.replica)
  for (let second = 0; second < 20; second++) {
    absent.replica.touch(key)
    network.run(1_000)
  }
  const member = group.add()
  t.deepEqual([member.ways, member.replica.has(key), member.replica.stats().expiredKept], [['image'], false, 1])
  network.end(donor.replica, 'left')
  network.reconnect(absent.replica)
  network.run(3_000)
  t.true(member.replica.has(key))
  t.deepEqual(contentOf(member), contentOf(absent))
})

test('damage to any record is noticed, not only to those of the sample', t => {
  const image = new ImageGroup(300).image()
  for (const at of [image.indexOf('user3'), image.indexOf('user4')]) {
    const group = new ImageGroup(300)
    const member = group.addWith(Buffer.from(image).fill('X', at, at + 1))
    t.deepEqual([member.ways, contentOf(member)], [[OBSTACLES.damaged], contentOf(group.donor)])
  }
})

test('lost and repeated pieces do not end an image', t => {
  const group = new ImageGroup()
  let count = 0
  group.network.filter = (message, from, to) => {
    if (message.kind !== 'imagePiece' || message.bytes.length === 0) return true
    if (count % 5 === 3) group.network.members.find(({ id }) => id === to)!.replica.receive(message, from)
    return ++count % 7 !== 0
  }
  const member = group.add()
  group.network.run(10_000)
  t.deepEqual([member.ways, member.replica.stats().reconciles], [['image'], 1])
  t.deepEqual(contentOf(member), contentOf(group.donor))
})

test('a lost donor leads to the image of another one', t => {
  const group = new ImageGroup()
  const other = group.add()
  const resume = group.stopAt(MIDDLE)
  const member = group.add()
  write(other, group.keys[0]!, 'during the first image')
  group.network.end(group.donor.replica)
  resume()
  t.deepEqual([member.ways, member.replica.stats().reconciles], [['image'], 2])
  t.deepEqual(contentOf(member), contentOf(other))
})

test('if the only donor dies, the records and writes that have arrived are kept', t => {
  const group = new ImageGroup(600)
  const resume = group.stopAt(10 * MIDDLE)
  const { replica, index } = group.add()
  const late = group.create('late')
  group.network.flush()
  group.network.end(group.donor.replica)
  resume()
  t.true(replica.ready && replica.has(late))
  t.true(replica.size > 100 && replica.size < 600, `${replica.size} records`)
  t.is(index.size, replica.size)
})

test('if the second donor dies earlier in its image than the first, the records of the first are kept', t => {
  const sizes = [[50], [50, 2]].map(stops => {
    const group = new ImageGroup(900)
    const donors = [group.donor, ...stops.slice(1).map(() => group.add())]
    group.stopAt(1_000 * stops[0]!)
    const { replica } = group.add()
    for (const [at, donor] of donors.entries()) {
      group.stopAt(1_000 * stops[at]!)
      group.network.run(400)
      group.network.end(donor.replica)
    }
    group.network.run(5_000)
    return replica.size
  })
  t.true(sizes[0]! > 100)
  t.is(sizes[1]!, sizes[0]!)
})

test('a member that waits for an image confirms a new record, but no write that depends on the image', t => {
  const group = new ImageGroup()
  const { network, donor } = group
  group.stopAt(MIDDLE)
  const { replica } = group.add()
  network.filter = () => false
  const key = group.create('late')
  write(donor, group.keys[0]!, 'changed')
  const outcomes = network.sent.slice(-2).map(message => replica.receive(message, donor.replica.id))
  t.deepEqual(outcomes, ['applied', 'deferred'])
  network.end(donor.replica)
  network.run(5_000)
  t.true(replica.ready && replica.has(key))
})

test('a link that never carries a whole image ends in a copy by records', t => {
  const group = new ImageGroup()
  group.stopAt(MIDDLE)
  const member = group.add()
  group.network.run(60_000)
  t.deepEqual(member.ways, [OBSTACLES.interrupted])
  t.deepEqual(contentOf(member), contentOf(group.donor))
})

test('five members can join one donor at once', t => {
  const group = new ImageGroup()
  const resume = group.stopAt(MIDDLE)
  const members = Array.from({ length: 5 }, () => group.add())
  resume()
  for (const member of members) t.deepEqual([member.ways, contentOf(member)], [['image'], contentOf(group.donor)])
})

test('a member that gets records from elsewhere during the copy keeps them, and takes no image', t => {
  const group = new ImageGroup()
  const resume = group.stopAt(MIDDLE)
  const member = group.add()
  const { key } = member.replica.create(new Map([['user', Buffer.from('early')]]))
  resume()
  t.deepEqual([member.ways[0], member.replica.has(key)], [OBSTACLES.records, true])
  t.deepEqual(contentOf(member), contentOf(group.donor))
})

/** Each adds a member that must copy record by record. */
const OBSTRUCTED: { readonly [obstacle in keyof typeof OBSTACLES]?: ((group: ImageGroup) => Indexed)[] } = {
  release: [group => group.add({}, { release: '2' }), group => group.add({ granularityMaxMs: 5_000 })],
  memory: [group => group.add({}, { bytesMax: 5_000 })],
  empty: [
    group => {
      for (const key of group.keys) group.donor.replica.invalidate(key)
      return group.add()
    },
  ],
  writes: [
    group => {
      group.stopAt(MIDDLE)
      const member = group.add()
      for (let count = 0; count < 40; count++) write(group.donor, group.keys[0]!, 'x'.repeat(1_000_000))
      write(group.donor, group.keys[0]!, 'ann')
      group.network.flush()
      group.network.filter = () => true
      return member
    },
  ],
  clock: [
    group => {
      const { skewsMs } = group.network
      skewsMs.set(group.donor.replica.id, 3_600_000)
      write(group.donor, group.keys[0]!, 'from the future')
      const member = group.add()
      if (!member.replica.copy.isEmpty) throw new Error('The member has taken stamps that are far ahead')
      skewsMs.set(member.replica.id, 3_600_000)
      return member
    },
  ],
  damaged: [
    group => {
      const bytes = group.image()
      bytes[bytes.lastIndexOf('user3')]! ^= 1
      return group.addWith(bytes)
    },
    group => {
      // The donor's own index is wrong, so the checksum is right.
      for (const key of group.keys.slice(0, 4)) group.donor.index.file(key, 'somebody else')
      const member = group.add()
      for (const [at, key] of group.keys.entries()) group.donor.index.file(key, `user${at % 7}`)
      return member
    },
  ],
}

for (const [obstacle, scenes] of Object.entries(OBSTRUCTED)) {
  for (const [at, scene] of scenes.entries()) {
    test(`a member copies records and says why: ${obstacle} ${at + 1}`, t => {
      const group = new ImageGroup(30)
      const member = scene(group)
      group.network.run(5_000)
      t.deepEqual(member.ways, [OBSTACLES[obstacle as keyof typeof OBSTACLES]])
      t.deepEqual(contentOf(member), contentOf(group.donor))
    })
  }
}
