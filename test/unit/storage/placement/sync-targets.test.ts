import test from 'ava'
import type { Digest } from '../../../../lib/replication/model/seen-set.js'
import { SyncTargets } from '../../../../lib/storage/placement/sync-targets.js'
import { loneReplica } from '../../../helpers/lone-replica.js'
import { VirtualClock } from '../../../helpers/virtual-clock.js'

test('a copy that returns unchanged is not waited for, and one with new writes for a minute', t => {
  const clock = new VirtualClock()
  const { replica } = loneReplica('0'.repeat(32), 1_800_000_000_000)
  const other = '1'.repeat(32)
  let digest: Digest | undefined
  replica.handOver.digestOf = () => digest
  const targets = new SyncTargets(clock, replica)
  targets.meet(new Map([[other, true]]))
  const states = [targets.state]
  digest = replica.digest()
  targets.meet(new Map())
  targets.meet(new Map([[other, true]]))
  states.push(targets.state)
  digest = [{ origin: other, base: 1, ranges: [] }]
  states.push(targets.state)
  clock.advance(60_000)
  t.deepEqual([...states, targets.state], ['unknown', 'in sync', 'behind', 'in sync'])
})
