import test from 'ava'
import { SmallMap } from '../../../../lib/base/collections/small-map.js'
import { LocalCopy } from '../../../../lib/replication/copy/local-copy.js'
import { Merger } from '../../../../lib/replication/copy/merger.js'
import { Peers } from '../../../../lib/replication/copy/peers.js'
import { RepeatedRemovals } from '../../../../lib/replication/copy/repeated-removals.js'
import type { Delta } from '../../../../lib/replication/model/delta.js'
import { resolveReplicaOptions } from '../../../../lib/replication/model/options.js'
import { SeenSet } from '../../../../lib/replication/model/seen-set.js'
import { PackedRecord } from '../../../../lib/replication/records/packed-record.js'

const START_MS = 1_700_000_000_000
const [OWN, OTHER] = ['1'.repeat(32), '2'.repeat(32)] as const

interface Lone {
  copy: LocalCopy
  merger: Merger
  /** Runs one tick, and returns the keys of all removals repeated so far. No other member is there to wait for. */
  upheld(): string[]
}

function member(): Lone {
  const env = {
    id: OWN,
    send: (): void => {},
    monotonic: (): number => 0,
    clusterTime: (): number => START_MS,
    random: { uint32: (): number => 0 },
  }
  const copy = new LocalCopy(env, resolveReplicaOptions({}), () => {})
  const ended: string[] = []
  const removals = new RepeatedRemovals(copy, new Peers({ id: OWN, name: OWN }), key => ({
    origin: OWN,
    seq: ended.push(key),
  }))
  const merger = new Merger(copy, () => {}, removals)
  const upheld = (): string[] => {
    removals.tick()
    return ended
  }
  return { copy, merger, upheld }
}

function delta(kind: Delta['kind'], key: string, seq: number): Delta {
  const stamp = { wallMs: START_MS + seq, counter: 0, origin: OTHER, seq }
  const deps = kind === 'create' ? [] : ([[OTHER, seq - 1]] as const)
  return { kind, key, stamp, deps, writes: new SmallMap([['x', Buffer.from(String(seq))]]) }
}

/** Packed records as a donor sends them. */
function records(count: number): PackedRecord[] {
  const { copy, merger } = member()
  for (let seq = 1; seq <= count; seq++) merger.apply(delta('create', `${OTHER}#${seq}`, seq), 'remote')
  return [...copy.records.keys()].map(key => {
    const { bytes, ageMs, hash } = copy.records.outgoing(key, 0)!
    return new PackedRecord(bytes, ageMs, hash)
  })
}

test('the hashes that a donor sends are used', t => {
  const { copy, merger } = member()
  for (const record of records(200)) merger.mergePacked(record)
  t.is(copy.records.size, 200)
  t.is(copy.counters.hashesWrong, 0)
})

test('if a donor sends a wrong hash, all later records are hashed here', t => {
  const { copy, merger } = member()
  const told = records(200)
  for (const { source, start, end } of told)
    merger.mergePacked(new PackedRecord(source, 0, { high: 1, low: 2 }, start, end))
  t.true(copy.counters.hashesWrong > 0)
  t.deepEqual(copy.hash(told[0]!.key), told[0]!.hash)
  t.deepEqual(copy.hash(told[199]!.key), told[199]!.hash)
})

test('a removal is repeated once if a delta shows that another member still uses the record', t => {
  const key = `${OTHER}#1`
  const { copy, merger, upheld } = member()
  merger.apply(delta('create', key, 1), 'remote')
  const old = copy.records.peek(key)!.snapshot(0)
  merger.apply(delta('write', key, 2), 'remote')
  const newer = copy.records.peek(key)!.snapshot(0)
  copy.remove(key, 'expired', 'local')
  t.true(merger.mergeRecord(old, true))
  t.true(merger.mergeRecord(newer, true))
  t.is(merger.apply({ ...delta('expire', key, 3), writes: new SmallMap(), limit: newer.access }, 'remote'), 'done')
  t.deepEqual(upheld(), [])
  t.is(merger.apply(delta('write', key, 4), 'remote'), 'done')
  t.deepEqual(upheld(), [key])
  t.true(merger.mergeRecord({ ...newer, context: [[OTHER, 5]] }, true))
  t.deepEqual(upheld(), [key])
  t.false(copy.records.has(key))
})

test('if the closed origins differ, the removal of each record that only one member removed is repeated', t => {
  const key = `${OTHER}#1`
  const { copy, merger, upheld } = member()
  merger.apply(delta('create', key, 1), 'remote')
  const snapshot = copy.records.peek(key)!.snapshot(0)
  copy.remove(key, 'invalidated', 'remote')
  merger.mergeRecord(snapshot, true)
  t.deepEqual(upheld(), [])
  merger.mergeRecord(snapshot, true, true)
  t.deepEqual(upheld(), [key])
})

test('a removal is repeated if the origin of its delta is closed', t => {
  const ender = '0'.repeat(32)
  const key = `${OTHER}#1`
  const { copy, merger, upheld } = member()
  merger.apply(delta('create', key, 1), 'remote')
  const end = { ...delta('invalidate', key, 2), stamp: { wallMs: START_MS, counter: 0, origin: ender, seq: 1 } }
  merger.apply({ ...end, writes: new SmallMap() }, 'remote')
  merger.apply(delta('write', key, 3), 'remote')
  t.deepEqual(upheld(), [])
  copy.seen.close([ender])
  t.true(copy.seen.isClosed(ender))
  merger.apply(delta('write', key, 4), 'remote')
  t.deepEqual(upheld(), [key])
})

test('a record removed by a state transfer leaves no tombstone, so transfers from this member start again', t => {
  const key = `${OTHER}#1`
  const { copy, merger, upheld } = member()
  merger.apply(delta('create', key, 1), 'remote')
  merger.drop(key, SeenSet.from([{ origin: OTHER, base: 2, ranges: [] }]), false)
  t.false(copy.records.has(key))
  t.is(copy.unannouncedRemovals, 1)
  merger.drop(key, SeenSet.from([{ origin: OTHER, base: 2, ranges: [] }]), false)
  t.is(copy.unannouncedRemovals, 1)
  t.deepEqual(upheld(), [])
})
