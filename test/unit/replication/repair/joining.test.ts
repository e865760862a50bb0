import test from 'ava'
import type { ReplicaOptionsInput } from '../../../../lib/replication/model/options.js'
import type { RecordKey } from '../../../../lib/replication/model/record-key.js'
import { bucketOf } from '../../../../lib/replication/records/bucket-index.js'
import type { Replica } from '../../../../lib/replication/replica.js'
import { canonicalRecords } from '../../../helpers/canonical-records.js'
import { PerfectNetwork } from '../perfect-network.js'

/** A state transfer of many records asks for every third bucket at a time. */
const LANES = 3

interface Joining {
  readonly network: PerfectNetwork
  readonly holder: Replica
  readonly newcomer: Replica
  /** `here`: records that the new member has. `toCome`: records that it still lacks. */
  readonly here: readonly RecordKey[]
  readonly toCome: readonly RecordKey[]
  /** Lets the state transfer finish. */
  end(): void
}

/** A new member that has received a third of the buckets. The requests for the others were lost. */
function halfJoined(options: ReplicaOptionsInput = {}): Joining {
  const network = new PerfectNetwork()
  const holder = network.add()
  network.run(1_200)
  const keys = Array.from({ length: 60 }, () => holder.create(new Map([['x', new Uint8Array(8)]])).key)
  network.filter = message => message.kind !== 'reconcileRequest' || message.buckets[0]! % LANES === 0
  const newcomer = network.add(options)
  const isHere = (key: RecordKey): boolean => bucketOf(key) % LANES === 0
  return {
    network,
    holder,
    newcomer,
    here: keys.filter(isHere),
    toCome: keys.filter(key => !isHere(key)),
    end() {
      network.filter = () => true
      network.run(600)
    },
  }
}

function write(replica: Replica, key: RecordKey, value: number): void {
  replica.write(key, new Map([['x', new Uint8Array([value])]]))
}

test('writes to a record that is still to come arrive with the record and are not requested again', t => {
  const { network, holder, newcomer, toCome, end } = halfJoined()
  for (let value = 1; value <= 5; value++) for (const key of toCome) write(holder, key, value)
  network.flush()
  t.is(newcomer.stats().deferred, 5 * toCome.length)
  t.is(newcomer.stats().fetches, 0, 'the state transfer brings them')
  end()
  t.true(newcomer.ready)
  t.deepEqual(newcomer.digest(), holder.digest())
  t.deepEqual(canonicalRecords(newcomer), canonicalRecords(holder))
  t.is(newcomer.stats().pulls, 0)
  t.is(newcomer.stats().reconciles, 1)
})

test('if a joining member missed a write to a record it holds, it fetches the record and follows it from then on', t => {
  const { network, holder, newcomer, here, end } = halfJoined()
  const [key] = here as [RecordKey]
  const { filter } = network
  network.filter = message => message.kind !== 'delta'
  write(holder, key, 1)
  network.flush()
  network.filter = filter
  write(holder, key, 2)
  network.flush()
  t.false(newcomer.ready)
  t.is(newcomer.stats().fetches, 1)
  t.deepEqual(newcomer.attribute(key, 'x'), new Uint8Array([2]))
  write(holder, key, 3)
  network.flush()
  t.is(newcomer.stats().deferred, 1)
  t.deepEqual(newcomer.attribute(key, 'x'), new Uint8Array([3]))
  end()
  network.run(500)
  t.deepEqual(newcomer.digest(), holder.digest())
})

test('a joining member accepts more gaps in its seen-set than a ready one', t => {
  const { network, holder, newcomer, here, toCome, end } = halfJoined({ seenRangesMax: 4 })
  const [known] = here as [RecordKey]
  const [unknown] = toCome as [RecordKey]
  for (let value = 1; value <= 20; value++) {
    write(holder, known, value)
    write(holder, unknown, value)
  }
  network.flush()
  t.deepEqual(newcomer.attribute(known, 'x'), new Uint8Array([20]))
  t.is(newcomer.stats().withoutRoom, 0)
  end()
  t.deepEqual(newcomer.digest(), holder.digest())
  t.is(newcomer.stats().reconciles, 1)
})

test('a large state transfer leaves room in the seen-set for writes that arrive meanwhile', t => {
  const network = new PerfectNetwork()
  const holder = network.add()
  network.run(1_200)
  const keys = Array.from({ length: 80_000 }, () => holder.create(new Map([['x', new Uint8Array(8)]])).key)
  network.sent.length = 0
  let pieces = 0
  let lost: RecordKey | undefined
  network.filter = (message, _from, to) => {
    if (message.kind !== 'reconcileChunk') return message.kind !== 'delta' || message.delta.key !== lost
    pieces++
    const held = network.members.find(({ id }) => id === to)!.replica
    for (let n = 0; n < 20; n++) write(holder, keys[(pieces * 20 + n) * 13]!, pieces)
    if (pieces !== 120) return true
    const known = [...held.keys()].at(-1)!
    lost = known
    write(holder, known, 1)
    lost = undefined
    write(holder, known, 2)
    return true
  }
  const newcomer = network.add()
  t.true(newcomer.ready)
  t.true(pieces > 180)
  const { withoutRoom, deferred, fetches } = newcomer.stats()
  t.is(withoutRoom, 0)
  t.true(deferred > 500)
  t.is(fetches, 1)
  network.filter = () => true
  network.run(1_200)
  t.deepEqual(newcomer.digest(), holder.digest())
  t.deepEqual(newcomer.copy.buckets.hashes, holder.copy.buckets.hashes)
  t.is(newcomer.stats().reconciles, 1)
})

test('a donor that may serve one member at a time serves the next one as soon as the first has all records', t => {
  const network = new PerfectNetwork()
  const donor = network.add({ donationsMax: 1 })
  network.run(1_200)
  donor.create(new Map())
  // They cannot serve each other.
  network.filter = (message, _from, to) => message.kind !== 'reconcileStart' || to === donor.id
  const newcomers = [network.add(), network.add()]
  network.run(500)
  t.deepEqual(
    newcomers.map(({ ready }) => ready),
    [true, true],
  )
})

for (const [records, requests] of [
  [8, 1],
  [60, LANES],
] as const) {
  test(`a state transfer of ${records} small records asks for them in ${requests} of its lanes`, t => {
    const network = new PerfectNetwork()
    const holder = network.add()
    network.run(1_200)
    for (let made = 0; made < records; made++) holder.create(new Map([['x', new Uint8Array(8)]]))
    const newcomer = network.add()
    network.run(600)
    t.deepEqual(canonicalRecords(newcomer), canonicalRecords(holder))
    const sent = network.sent.filter(message => message.kind === 'reconcileRequest' && message.buckets.length > 0)
    t.is(sent.length, requests)
  })
}
