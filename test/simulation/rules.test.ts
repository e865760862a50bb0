import test from 'ava'
import type { MemberId } from '../../lib/channel/membership/member.js'
import type { ReplicationMessage } from '../../lib/replication/messages/messages.js'
import type { ReplicaOptionsInput } from '../../lib/replication/model/options.js'
import { creationDot, type RecordKey } from '../../lib/replication/model/record-key.js'
import { MAX_INACTIVE, type RecordChange } from '../../lib/replication/model/record-store.js'
import type { Replica } from '../../lib/replication/replica.js'
import { canonicalRecords } from '../helpers/canonical-records.js'
import { PerfectNetwork } from '../unit/replication/perfect-network.js'
import { RULES, type RuleName } from './mutants.js'

/** A network whose members run with the same options, and its first member, which is ready. */
interface Group {
  readonly network: PerfectNetwork
  readonly a: Replica
  /** Starts one more member and waits until it is ready. */
  join(more?: ReplicaOptionsInput): Replica
}

/** Plays a situation in which a rule matters. Returns whether the members kept what they promise. */
type Scenario = (options: ReplicaOptionsInput) => boolean

const IDLE_MS = 2_000

/** For each rule a situation that goes wrong without it, whatever the seeds of the campaign draw. */
const SCENARIOS: { readonly [rule in RuleName]: Scenario } = {
  // The newcomer gets only the first piece of the state transfer.
  claimV0Last: options => {
    const { network, a } = group({ ...options, chunkBytes: 100 })
    const keys = Array.from({ length: 40 }, () => create(a))
    let chunks = 0
    network.filter = ({ kind }) => kind !== 'reconcileChunk' || chunks++ < 1
    const b = network.add(options)
    return keys.every(key => b.has(key) || !hasSeenCreation(b, key))
  },

  // A write arrives without the one that its writer had read.
  checkDeps: options => {
    const { network, a, join } = group(options)
    const b = join()
    const key = create(a)
    network.flush()
    network.filter = () => false
    write(a, key, 'cause')
    network.filter = () => true
    write(a, key, 'effect')
    network.flush()
    return b.attribute(key, 'effect') === undefined || b.attribute(key, 'cause') !== undefined
  },

  // A member is cut off while a record is invalidated, and the others no longer have the deltas when it returns.
  ruleR: options => {
    const { network, a, join } = group({ ...options, ringBytes: 0 })
    const b = join()
    const key = create(a)
    network.run(1_000)
    network.cutOff(b)
    a.invalidate(key)
    network.run(5_000)
    network.reconnect(b)
    network.run(5_000)
    return !a.has(key) && !b.has(key)
  },

  // A member hears of the invalidation long before it hears of the creation.
  keepTombstoneUntilSeen: options => {
    const { network, a, join } = group(options)
    const b = join()
    network.filter = message => !isDelta(message, 'create') && message.kind !== 'notKept'
    const key = create(a)
    const creation = network.sent.at(-1)!
    a.invalidate(key)
    network.run(1_000)
    b.receive(creation, a.id)
    return !b.has(key)
  },

  // Of three writes by a member that then dies, the first is lost, and each survivor has one of the others.
  digestRanges: options => {
    const { network, a, join } = group(options)
    const [b, c] = [join(), join()]
    const keys = [[], [b.id], [c.id]].map(receivers => {
      network.filter = (_message, _from, to) => receivers.includes(to)
      const key = create(a)
      network.flush()
      return key
    })
    network.filter = () => true
    network.end(a)
    network.run(5_000)
    return keys.slice(1).every(key => b.has(key)) && agree(b, c)
  },

  // A member asks for a whole record because it lacks the deltas. Another member has neither.
  markRecordDots: options => {
    const { network, a, join } = group(options)
    const [b, c] = [join(), join()]
    network.filter = () => false
    const key = create(a)
    network.filter = (_message, _from, to) => to !== c.id
    write(a, key, 'user')
    network.flush()
    return b.has(key) && !isSame(b, c)
  },

  // The member that lets a record expire has not heard of the uses at another member.
  checkBeforeExpire: options => {
    const { network, a, join } = group(options)
    const b = join()
    const key = create(a, IDLE_MS)
    network.filter = ({ kind }) => kind !== 'touches'
    use(network, b, key, 10_000)
    return !hasChange(network, a, 'removed')
  },

  // Only a member that is cut off uses a record. A newcomer is all that is left of the others when it returns.
  inheritAbsent: options => {
    const { network, a, join } = group(options)
    const b = join()
    const key = create(a, IDLE_MS)
    network.run(500)
    network.cutOff(b)
    use(network, b, key, 10_000)
    const c = join()
    use(network, b, key, 1_000)
    network.end(a, 'left')
    use(network, b, key, 3_000)
    network.reconnect(b)
    use(network, b, key, 3_000)
    return b.has(key) && c.has(key)
  },

  // A member uses a record after it agreed to the expiry, and what it says about that is late.
  expiredTombstoneNeedsAgreement: options => {
    const { network, a, b, key } = usedAfterConsent(options, message => message.kind === 'touches' || isDelta(message))
    network.filter = () => true
    use(network, b, key, 1_000)
    return a.has(key) && b.has(key)
  },

  // A member uses a record after it agreed to the expiry, and its touches are lost.
  renewAsDelta: options => {
    const { a, b, key } = usedAfterConsent(options, ({ kind }) => kind === 'touches')
    return a.has(key) && b.has(key)
  },

  // A member goes on with a record that the others have removed, because the expiry reaches it only after that.
  removalAsDelta: options => {
    const { network, a, join } = group({ ...options, forgetMemberAfterMs: 1_000 })
    const b = join()
    const key = create(a, IDLE_MS)
    let expiry: ReplicationMessage | undefined
    network.filter = message => {
      if (isDelta(message, 'expire')) expiry = message
      return expiry === undefined
    }
    runUntil(network, () => expiry !== undefined)
    network.cutOff(b)
    use(network, b, key, 5_000)
    b.receive(expiry!, a.id)
    network.filter = () => true
    network.reconnect(b)
    network.run(5_000)
    return agree(a, b)
  },

  // A user logs out at one member. Another member writes later, before it hears of that.
  absorbingInvalidate: options => {
    const { network, a, join } = group(options)
    const b = join()
    const key = create(a)
    network.flush()
    network.filter = () => false
    a.invalidate(key)
    network.now += 100
    write(b, key, 'later')
    network.filter = () => true
    network.run(5_000)
    return !b.has(key) && agree(a, b)
  },

  // A delta arrives that cannot be merged yet.
  ackAfterMerge: options => {
    const { network, a, join } = group(options)
    const b = join()
    network.filter = () => false
    const key = create(a)
    write(a, key, 'user')
    return b.receive(network.sent.at(-1)!, a.id) !== 'applied' || b.has(key)
  },

  // A member leaves for good, and a record that it created is still held.
  closeUnheldOnly: options => {
    const { network, a, join } = group({ ...options, retireOriginAfterMs: 1_000 })
    const [b] = [join(), join()]
    const key = create(a)
    network.run(500)
    network.end(a, 'left')
    network.run(5_000)
    return b.has(key) && !isClosed(b, a.id)
  },

  // Only one of two members closes the origin of a member that has left.
  closeAsOthers: options => {
    const { network, a, join } = group(options)
    const [b, c] = [join({ retireOriginAfterMs: 1_000 }), join()]
    a.invalidate(create(a))
    network.run(1_000)
    network.end(a, 'left')
    network.run(5_000)
    return isClosed(b, a.id) && isClosed(c, a.id)
  },

  // A member is cut off for so long that the others close its origin, because they know too many.
  renewOrigin: options => {
    const { network, a, join } = group({
      ...options,
      forgetMemberAfterMs: 1_000,
      retireOriginAfterMs: 16_000,
      originsMax: 4,
    })
    const b = join()
    b.invalidate(create(b))
    network.run(1_000)
    network.cutOff(b)
    network.run(2_000)
    for (let i = 0; i < 5; i++) {
      const other = join()
      other.invalidate(create(other))
      network.run(500)
      network.end(other, 'left')
    }
    network.run(5_000)
    if (!isClosed(a, b.id)) throw new Error('the origin is still open')
    network.reconnect(b)
    network.run(1_000)
    const key = create(b)
    network.run(1_000)
    return a.has(key)
  },
}

for (const rule of RULES) {
  test(`members keep their promises because of the rule ${rule}`, t => {
    t.true(SCENARIOS[rule]({}), 'with the rule')
    t.false(SCENARIOS[rule]({ rules: { [rule]: false } }), 'without it')
  })
}

function group(options: ReplicaOptionsInput): Group {
  const network = new PerfectNetwork()
  const join = (more: ReplicaOptionsInput = {}): Replica => {
    const replica = network.add({ ...options, ...more })
    network.run(1_200)
    if (!replica.ready) throw new Error('a member did not become ready')
    return replica
  }
  return { network, a: join(), join }
}

/** Member b uses a record just after it agreed to its expiry. `lost`: which of its messages do not arrive. */
function usedAfterConsent(
  options: ReplicaOptionsInput,
  lost: (message: ReplicationMessage) => boolean,
): Group & { readonly b: Replica; readonly key: RecordKey } {
  const all = group(options)
  const b = all.join()
  const key = create(all.a, IDLE_MS)
  let isUsed = false
  all.network.filter = (message, from) => {
    if (message.kind === 'checked' && from === b.id && !isUsed) {
      isUsed = true
      b.touch(key)
    }
    return from !== b.id || !lost(message)
  }
  runUntil(all.network, () => isUsed)
  use(all.network, b, key, 3_000)
  return { ...all, b, key }
}

function create(replica: Replica, maxInactiveMs?: number): RecordKey {
  const writes =
    maxInactiveMs === undefined ? [] : [[MAX_INACTIVE, Buffer.from(String(maxInactiveMs / 1_000))] as const]
  return replica.create(new Map(writes)).key
}

function write(replica: Replica, key: RecordKey, name: string): void {
  replica.write(key, new Map([[name, Buffer.from(name)]]))
}

/** Lets time pass while a member uses a record again and again. */
function use(network: PerfectNetwork, replica: Replica, key: RecordKey, ms: number): void {
  for (let passedMs = 0; passedMs < ms; passedMs += 500) {
    replica.touch(key)
    network.run(500)
  }
}

function runUntil(network: PerfectNetwork, isDone: () => boolean): void {
  for (let passedMs = 0; !isDone(); passedMs += 100) {
    if (passedMs > 20_000) throw new Error('the record did not expire')
    network.run(100)
  }
}

function isDelta(message: ReplicationMessage, kind?: string): boolean {
  return message.kind === 'delta' && (kind === undefined || message.delta.kind === kind)
}

function hasSeenCreation(replica: Replica, key: RecordKey): boolean {
  const { origin, seq } = creationDot(key)
  return replica.seen(origin, seq)
}

/** Whether all that an origin ever wrote counts as seen. */
function isClosed(replica: Replica, origin: MemberId): boolean {
  return replica.seen(origin, Number.MAX_SAFE_INTEGER)
}

/** Whether two members hold the same records and never had to repair a difference that their seen-sets did not show. */
function agree(one: Replica, other: Replica): boolean {
  const isEqual = canonicalRecords(one).join() === canonicalRecords(other).join()
  return isEqual && one.stats().divergences + other.stats().divergences === 0
}

function hasChange({ members }: PerfectNetwork, replica: Replica, kind: RecordChange['kind']): boolean {
  return members.some(member => member.replica === replica && member.changes.some(change => change.kind === kind))
}

function isSame(one: Replica, other: Replica): boolean {
  return JSON.stringify(one.digest()) === JSON.stringify(other.digest())
}
