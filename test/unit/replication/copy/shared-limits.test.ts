import test from 'ava'
import { SharedLimits } from '../../../../lib/replication/copy/shared-limits.js'
import type { ReplicationMessage } from '../../../../lib/replication/messages/messages.js'
import type { ReplicaOptionsInput } from '../../../../lib/replication/model/options.js'
import { Replica } from '../../../../lib/replication/replica.js'

const ZEROS = '0'.repeat(32)

/** Replicas of one process, which started without other members, and what they send. */
class Household {
  nowMs = 1_000
  readonly limits: SharedLimits
  readonly replicas: readonly Replica[]
  readonly sent: ReplicationMessage[] = []

  constructor(count: number, options: ReplicaOptionsInput) {
    this.limits = new SharedLimits({ ringBytes: 16_000, ...options })
    this.replicas = Array.from({ length: count }, (_, index) => {
      const env = {
        id: `${index}`.repeat(32),
        send: (_to: unknown, message: ReplicationMessage) => void this.sent.push(message),
        monotonic: () => this.nowMs,
        clusterTime: () => this.nowMs,
        random: { uint32: () => 7 },
        limits: this.limits,
      }
      return new Replica(env, options)
    })
    for (let n = 0; n < 12; n++) this.tick()
  }

  tick(): void {
    this.nowMs += 100
    for (const replica of this.replicas) replica.tick()
  }
}

test('replicas of one process keep together as many records as objects as one replica may', t => {
  const { replicas } = new Household(3, { unpackedRecordsMax: 20 })
  const [first, , last] = replicas
  for (let n = 0; n < 30; n++) first!.create(new Map())
  for (let n = 0; n < 30; n++) last!.create(new Map())
  for (const replica of [...replicas, ...replicas]) replica.tick()
  const unpacked = replicas.map(replica => replica.stats().unpacked)
  t.true(unpacked[0]! + unpacked[1]! + unpacked[2]! <= 20, `${unpacked}`)
  t.deepEqual([first!.size, last!.size], [30, 30])
})

test('the replica with the most removals forgets them first', t => {
  const { replicas } = new Household(2, { tombstonesMax: 10 })
  const [large, small] = replicas
  const end = (replica: Replica): void => void replica.invalidate(replica.create(new Map()).key)
  for (let n = 0; n < 12; n++) end(large!)
  for (let n = 0; n < 3; n++) end(small!)
  t.deepEqual([large!.copy.tombstones.size, small!.copy.tombstones.size], [7, 3])
})

test('a replica finds its own recent deltas, and not those of one that had its name before', t => {
  const { replicas, limits, sent } = new Household(2, {})
  const [one, other] = replicas
  one!.create(new Map([['a', new Uint8Array(5_000)]]))
  other!.create(new Map([['b', new Uint8Array(5_000)]]))
  one!.receive({ kind: 'pull', missing: [{ origin: ZEROS, ranges: [[1, 1]] }] }, 'x')
  t.like(sent.at(-1), { kind: 'delta', delta: { stamp: { origin: ZEROS, seq: 1 } } })
  t.true(limits.recentDeltas.bytes <= 16_000)

  const env = { monotonic: () => 0, clusterTime: () => 0, random: { uint32: () => 7 }, limits }
  const later = new Replica({ ...env, id: '2'.repeat(32), send: (_to, message) => void sent.push(message) })
  later.receive({ kind: 'pull', missing: [{ origin: ZEROS, ranges: [[1, 1]] }] }, 'x')
  t.deepEqual(sent.at(-1), { kind: 'notKept' })
})

test('a member that gets copies of several replicas counts once', t => {
  const { replicas, sent } = new Household(3, { donationsMax: 2 })
  for (const replica of replicas) {
    for (const name of ['x', 'y', 'z'])
      replica.memberAdded({ id: `${name} of ${replica.id}`, name, host: 'h', port: 1 })
  }
  const answer = (replica: Replica, name: string): string => {
    replica.receive({ kind: 'reconcileStart', id: 1 }, `${name} of ${replica.id}`)
    return sent.at(-1)!.kind
  }
  for (const replica of replicas) t.is(answer(replica, 'x'), 'reconcileHeader')
  t.is(answer(replicas[0]!, 'y'), 'reconcileHeader')
  t.is(answer(replicas[1]!, 'z'), 'reconcileHeader', 'an empty copy costs nothing')
  replicas[1]!.receive(
    { kind: 'reconcileRequest', id: 1, number: 1, buckets: [], after: undefined, have: [] },
    `z of ${replicas[1]!.id}`,
  )
  for (const replica of replicas) replica.create(new Map())
  t.is(answer(replicas[1]!, 'z'), 'reconcileBusy')
  t.is(answer(replicas[2]!, 'y'), 'reconcileHeader')
})

test('replicas of one process fetch together as many records as one may', t => {
  const { replicas, sent } = new Household(2, { fetchesMax: 3 })
  for (let seq = 2; seq < 8; seq++) {
    const key = `w#${seq}`
    const stamp = { wallMs: 1, counter: 0, origin: 'w', seq: seq + 10 }
    const delta = { kind: 'write', key, stamp, deps: [['w', seq]], writes: new Map(), isLent: false } as const
    replicas[seq % 2]!.receive({ kind: 'delta', delta: delta as never }, 'x')
  }
  t.is(sent.filter(({ kind }) => kind === 'fetch').length, 3)
})
