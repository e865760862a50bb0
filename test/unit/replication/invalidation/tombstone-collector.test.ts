import test from 'ava'
import { creationDot, type RecordKey } from '../../../../lib/replication/model/record-key.js'
import { MAX_INACTIVE } from '../../../../lib/replication/model/record-store.js'
import type { Replica } from '../../../../lib/replication/replica.js'
import { PerfectNetwork } from '../perfect-network.js'

const OPTIONS = { forgetMemberAfterMs: 1_000 }
/** A third of them leaves more gaps than the seen-set of a joining member has room for. */
const RECORDS = 20_000

interface Apart {
  readonly network: PerfectNetwork
  readonly donor: Replica
  readonly newcomer: Replica
  /** In use on the donor. It has expired on the new member, which had no room to mark its creation as seen. */
  readonly key: RecordKey
}

/** A new member that was cut off during its state transfer, has forgotten the donor, and runs alone. */
function apart(): Apart {
  const network = new PerfectNetwork()
  const donor = network.add(OPTIONS)
  network.run(1_200)
  const keys = Array.from({ length: RECORDS }, () => donor.create(new Map()).key)
  network.filter = message => message.kind !== 'reconcileRequest' || message.buckets[0]! % 3 === 0
  const newcomer = network.add(OPTIONS)
  const key = keys.find(key => newcomer.has(key) && !newcomer.seen(donor.copy.origin, creationDot(key).seq))!
  donor.write(key, new Map([[MAX_INACTIVE, Buffer.from('2')]]))
  network.flush()
  network.cutOff(newcomer)
  network.filter = () => true
  for (let second = 0; second < 10; second++) {
    donor.touch(key)
    network.run(1_000)
  }
  return { network, donor, newcomer, key }
}

test('an expired record is kept until its creation is seen, so that it does not come back without its expiry', t => {
  const { network, donor, newcomer, key } = apart()
  t.like(newcomer.stats(), { expired: 1, expiredKept: 1 })
  network.reconnect(newcomer)
  for (let second = 0; second < 4; second++) {
    donor.touch(key)
    network.run(1_000)
  }
  t.true(donor.has(key) && newcomer.has(key))
  t.deepEqual(newcomer.digest(), donor.digest())
  t.deepEqual(newcomer.copy.buckets.hashes, donor.copy.buckets.hashes)
  t.deepEqual([donor.stats().divergences, newcomer.stats().divergences], [0, 0])
})

test('if the donor never returns, such a record is forgotten once another member has joined', t => {
  const { network, donor, newcomer, key } = apart()
  network.end(donor)
  network.reconnect(newcomer)
  const next = network.add(OPTIONS)
  network.run(4_000)
  for (const replica of [newcomer, next]) t.deepEqual([replica.has(key), replica.stats().expiredKept], [false, 0])
})
