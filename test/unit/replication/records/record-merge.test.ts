import test from 'ava'
import * as fc from 'fast-check'
import { type AttributeState, CONTEXT_MAX, type RecordSnapshot } from '../../../../lib/replication/model/delta.js'
import { NEVER } from '../../../../lib/replication/model/stamp.js'
import { RecordHash } from '../../../../lib/replication/records/record-hash.js'
import { RecordTable } from '../../../../lib/replication/records/record-table.js'
import { canonicalRecord } from '../../../helpers/canonical-records.js'
import { join, recordOf } from '../../../helpers/one-record.js'

const [A, B, C] = ['a', 'b', 'c'].map(digit => digit.repeat(32)) as [string, string, string]
const KEY = `${A}#1`
const origin = fc.constantFrom(A, B, C)
/** As in real use, the stamp follows from the dot, so one dot never has two different writes. */
const attribute = fc
  .record({ origin, seq: fc.integer({ min: 1, max: 6 }), name: fc.constantFrom('x', 'y') })
  .map(({ origin, seq, name }): [string, AttributeState] => {
    const stamp = { wallMs: (seq * 7) % 4, counter: seq % 2, origin, seq }
    return [name, seq % 3 === 0 ? { stamp } : { stamp, value: Uint8Array.of(seq, origin.charCodeAt(0)) }]
  })
const snapshot = fc
  .record({
    attributes: fc.array(attribute, { maxLength: 6 }),
    context: fc.array(fc.tuple(origin, fc.integer({ min: 1, max: 9 })), { maxLength: 3 }),
    access: fc.record({ wallMs: fc.nat(5), counter: fc.nat(2), origin }),
    limit: fc.oneof(
      fc.constant(NEVER),
      fc.record({ wallMs: fc.integer({ min: 1, max: 5 }), counter: fc.nat(2), origin }),
    ),
  })
  .map((parts): RecordSnapshot => ({ key: KEY, ageMs: 0, ...parts }))

function joined(...snapshots: RecordSnapshot[]): string {
  const record = recordOf(...snapshots)
  const hash = new RecordHash(KEY)
  hash.limit(record.limit)
  for (const [name, { stamp }] of record.snapshot(0).attributes) hash.attribute(name, stamp)
  const context = [...record.context].sort()
  const upkeep = JSON.stringify(hash.total()) === JSON.stringify(record.hash)
  return `${canonicalRecord(record)} ${JSON.stringify([context, record.access, record.limit, record.hash, upkeep])}`
}

function snapshotOf(...snapshots: RecordSnapshot[]): RecordSnapshot {
  return recordOf(...snapshots).snapshot(0)
}

function write(origin: string, wallMs: number, name: string, value?: Uint8Array): RecordSnapshot {
  const stamp = { wallMs, counter: 0, origin, seq: 1 }
  return {
    key: KEY,
    attributes: [[name, { stamp, value }]],
    context: [[origin, 1]],
    access: stamp,
    ageMs: 0,
    limit: NEVER,
  }
}

test('snapshots can be merged in any order and more than once', async t => {
  await fc.assert(
    fc.property(snapshot, snapshot, snapshot, (a, b, c) => {
      const all = joined(a, b, c)
      return (
        all.endsWith('true]') &&
        all === joined(c, a, b) &&
        all === joined(b, a, c, a, b) &&
        all === joined(snapshotOf(a, b), c) &&
        all === joined(a, snapshotOf(b, c))
      )
    }),
  )
  t.pass()
})

test('the hash of a record stays as it is, because it is stored and other releases compare it', t => {
  const limit = { wallMs: 1_700_000_000_001, counter: 3, origin: C }
  t.deepEqual(recordOf({ ...write(B, 1_700_000_000_000, 'ü', Uint8Array.of(1)), limit }).hash, {
    high: 337085567,
    low: 2767607144,
  })
})

test('a removed attribute keeps its stamp, which wins against an older value', t => {
  const table = new RecordTable()
  t.deepEqual(join(table, write(B, 2, 'x')), [])
  t.deepEqual(join(table, write(A, 1, 'x', Uint8Array.of(1))), [])
  const record = table.recordView(KEY)!
  t.deepEqual([record.value('x'), record.stamp('x')?.origin, record.attributes().size], [undefined, B, 0])
})

test('the context forgets the oldest of more than 64 origins, and the record lists only those that it needs', t => {
  const origins = Array.from({ length: 3 * CONTEXT_MAX }, (_, n) => n.toString(16).padStart(32, '0'))
  const writes = origins.map((origin, n) => write(origin, n + 1, n === 0 ? 'first' : 'x', Uint8Array.of(n)))
  const record = recordOf(...writes)
  t.deepEqual([...new Map(record.context).keys()], origins.slice(-CONTEXT_MAX))
  t.deepEqual([record.stamp('first')?.origin, record.stamp('x')?.origin], [origins[0], origins.at(-1)])
  t.is(record.cursor().origins.length, CONTEXT_MAX + 1)
})

test('a later use replaces the last one, an earlier use does not', t => {
  const record = recordOf(write(A, 1, 'x'))
  t.true(record.use({ wallMs: 5, counter: 0, origin: A }, 60))
  t.false(record.use({ wallMs: 4, counter: 9, origin: A }, 200))
  t.deepEqual([record.usedAtMs, record.snapshot(100).ageMs], [60, 40])
})
