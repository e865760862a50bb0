import test from 'ava'
import type { Topic } from '../../../../lib/channel/topic.js'
import { decodeText, encodeText } from '../../../../lib/channel/wire/text.js'
import { HybridClock } from '../../../../lib/replication/model/hybrid-clock.js'
import { compareStamps } from '../../../../lib/replication/model/stamp.js'
import { PartitionedStore, type PartitionedStoreDeps } from '../../../../lib/storage/placement/partitioned-store.js'
import { SMALL_TOPIC } from '../../../helpers/small-group.js'
import { VirtualClock } from '../../../helpers/virtual-clock.js'

/** The store of a member without others, and its clock. It has opened all its partitions. */
function loneStore(
  parts: Partial<PartitionedStoreDeps> = {},
  afterMs = 5_000,
): { store: PartitionedStore; clock: VirtualClock } {
  const clock = new VirtualClock()
  const local = { id: '1'.repeat(32), name: 'a', host: 'h', port: 1 }
  const receipt = { outcome: 'met', wanted: 0, received: 0, applied: 0, faulty: [] } as const
  const topic: Topic = {
    ...SMALL_TOPIC,
    name: 't',
    local,
    members: [],
    clusterTime: () => clock.wall(),
    send: (_payload, _options, settled) => settled?.(receipt),
    close: () => {},
  }
  const store = new PartitionedStore({
    clock,
    random: { uint32: () => 7, bytes: length => new Uint8Array(length) },
    openTopic: () => topic,
    openRpc: () => ({ request: async () => ({ complete: false, replies: [] }), close: () => {} }) as never,
    place: { name: 'a', weight: 1, replicationGroup: '', location: '' },
    options: { partitions: 128, backupCopies: 1, backupChoice: 'spread' },
    replication: {},
    nearCacheMax: 100,
    textOf: writes => decodeText(writes.get('id') ?? new Uint8Array()),
    keyOf: () => undefined,
    changed: () => {},
    ...parts,
  })
  clock.advance(afterMs)
  return { store, clock }
}

function completeCopiesOf({ partitions }: PartitionedStore): number {
  return [...partitions.copies.values()].filter(({ isComplete }) => isComplete).length
}

test('the partitions of a new group are complete at once, unless the member has started without a peer', t => {
  const completeAfter = (isInDoubt: boolean, ms: number): number => {
    const start = { isInDoubt: () => isInDoubt, formerName: () => undefined, formerOwners: () => [] }
    return completeCopiesOf(loneStore({ start }, ms).store)
  }
  t.deepEqual([completeAfter(false, 600), completeAfter(true, 600), completeAfter(true, 2_000)], [128, 0, 128])
})

test('writes to different partitions are in the order in which they were made', t => {
  const hybridClock = new HybridClock()
  const { store, clock } = loneStore({ hybridClock })
  let last = hybridClock.stamp(clock.wall(), '0', 0)
  for (let n = 0; n < 100; n++) {
    const { stamp } = store.create(new Map([['id', encodeText(`session ${n}`)]]))
    t.true(compareStamps(stamp, last) > 0)
    last = stamp
  }
})

test('a record whose write failed does not give its key to the next one', t => {
  const { store } = loneStore({ place: { name: 'a', weight: 0, replicationGroup: '', location: '' } })
  const keys = [1, 2, 3].map(() => store.create(new Map([['id', encodeText('session')]])).key)
  t.is(new Set(keys).size, 3, 'at the same time, and in the same partition')
})

test('all partitions together keep no more in memory than one scope', t => {
  const { store, clock } = loneStore({
    replication: { unpackedRecordsMax: 500, ringBytes: 100_000, tombstonesMax: 50 },
  })
  for (let n = 0; n < 2_000; n++) {
    const { key } = store.create(new Map([['id', encodeText(`session ${n}`)]]))
    if (n % 4 === 0) store.invalidate(key)
  }
  clock.advance(500)
  const replication = store.stats()
  const { copies, led } = store.partitions
  t.deepEqual([copies.size, led.size, completeCopiesOf(store), store.cached], [128, 128, 128, 0])
  t.is(replication.records, 1_500)
  t.is(replication.startedAlone, 128)
  t.true(replication.unpacked <= 500)
  t.true(replication.tombstones <= 50)
  t.true(replication.ringBytes <= 100_000)
})
