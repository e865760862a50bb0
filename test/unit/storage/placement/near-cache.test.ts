import test from 'ava'
import { SharedTicks } from '../../../../lib/replication/copy/shared-ticks.js'
import { HybridClock } from '../../../../lib/replication/model/hybrid-clock.js'
import { NearCache } from '../../../../lib/storage/placement/near-cache.js'
import { OpeningTimes, openingId, partitionOfKey } from '../../../../lib/storage/placement/opening-id.js'
import { loneReplica } from '../../../helpers/lone-replica.js'
import { SMALL_TOPIC } from '../../../helpers/small-group.js'
import { VirtualClock } from '../../../helpers/virtual-clock.js'

const PARTITION = 5
const HOLDER = openingId('0'.repeat(32), PARTITION, 1_800_000_000_000)

/** The loaded records of a member whose group has no other member. */
function loneGuests(recordsMax: number): NearCache {
  const clock = new VirtualClock()
  const local = { id: '1'.repeat(32), name: 'guest', host: 'h', port: 1 }
  return new NearCache({
    clock,
    hybridClock: new HybridClock(),
    random: { uint32: () => 7, bytes: length => new Uint8Array(length) },
    partitions: {
      receive: () => 'rejected',
      topic: {
        ...SMALL_TOPIC,
        name: 't',
        local,
        members: [],
        clusterTime: () => clock.wall(),
        send: () => {},
        close: () => {},
      },
      options: { partitions: 16, backupCopies: 1, backupChoice: 'spread' },
      ticks: new SharedTicks(clock, { tickMs: 100, stallFenceMs: 1_000 }),
      isClosed: false,
      owners: () => [],
      hasOwners: true,
      silentMs: () => 0,
      opened: () => undefined,
      openingTimes: new OpeningTimes(),
    },
    replication: {},
    recordsMax,
    isWatched: () => false,
    changed: () => {},
  })
}

test('a member without a copy can work with any number of records, one after the other', t => {
  const guests = loneGuests(100)
  const { replica: holder } = loneReplica(HOLDER, 1_800_000_000_000)
  for (let n = 0; n < 1_000; n++) {
    const { key } = holder.create(new Map())
    const record = holder.snapshot(key)!
    holder.forget(key)
    // Others are used elsewhere.
    if (n % 2 === 0) continue
    guests.keep(PARTITION, record, HOLDER)
    t.true(guests.replica(PARTITION).has(key))
    guests.replica(partitionOfKey(key)).invalidate(key)
  }
  t.true(guests.replica(PARTITION).copy.tombstones.size <= 100)
  // After 12,288 gaps there would be no room for another record.
  const known = guests.replica(PARTITION).digest()
  t.is(known.find(({ origin }) => origin === HOLDER)?.ranges.length ?? 0, 0)
  t.is(guests.size, 0)
})
