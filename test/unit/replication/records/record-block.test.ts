import { deepStrictEqual } from 'node:assert'
import test from 'ava'
import * as fc from 'fast-check'
import type { RecordSnapshot } from '../../../../lib/replication/model/delta.js'
import { NEVER } from '../../../../lib/replication/model/stamp.js'
import { bucketOf } from '../../../../lib/replication/records/bucket-index.js'
import { PackedRecord } from '../../../../lib/replication/records/packed-record.js'
import { noteAccess, ReplicaRecord } from '../../../../lib/replication/records/record.js'
import { RecordTable } from '../../../../lib/replication/records/record-table.js'
import { TableMemory } from '../../../../lib/replication/records/table-memory.js'
import { packRecord } from '../../../helpers/pack-record.js'

const ORIGINS = ['0a'.repeat(16), 'f1'.repeat(16)]
const NAMES = ['a', 'b', 'ü']

// The fields of an access have every length.
const access = fc.record({
  wallMs: fc.oneof(fc.integer({ min: 1, max: 20_000 }), fc.integer({ min: 1, max: 2 ** 48 - 1 })),
  counter: fc.constantFrom(0, 1, 200, 65_535),
  origin: fc.constantFrom(...ORIGINS),
})
const step = fc.record({
  kind: fc.constantFrom('write', 'write', 'access', 'access', 'access', 'pack', 'pack', 'arrive', 'expire', 'delete'),
  key: fc.constantFrom(...[1, 2, 3].map(seq => `${ORIGINS[0]}#${seq}`)),
  access,
  names: fc.subarray(NAMES),
  // A message points to a large record, and does not copy it.
  length: fc.constantFrom(undefined, 0, 30, 9_000),
})

const textOf = (pieces: Iterable<Uint8Array>): string => Buffer.concat([...pieces]).toString('latin1')

/** The pieces of a message with this record, as they wait for a socket. */
function queued(record: PackedRecord): Uint8Array[] {
  const own = Buffer.alloc(record.length - record.apartBytes)
  const pieces: Uint8Array[] = []
  let from = 0
  record.write(own, 0, (piece, at) => {
    pieces.push(own.subarray(from, at), piece)
    from = at
  })
  return [...pieces, own.subarray(from)]
}

test('a packed record is read and accessed like an object, and no view or queued message sees a later change', async t => {
  const property = fc.property(fc.array(step, { minLength: 20, maxLength: 50 }), steps => {
    const table = new RecordTable(100)
    const plain = new Map<string, ReplicaRecord>()
    const givenOut: [pieces: Uint8Array[], text: string][] = []
    for (const [nowMs, { kind, key, access, names, length }] of steps.entries()) {
      const isNew = !plain.has(key)
      if (isNew) {
        plain.set(key, new ReplicaRecord(key, bucketOf(key), nowMs))
        table.set(key, new ReplicaRecord(key, bucketOf(key), nowMs))
      }
      const expected = plain.get(key)!
      if (isNew || kind === 'write' || kind === 'expire') {
        const state = {
          stamp: { ...access, seq: nowMs + 1 },
          ...(length !== undefined && { value: Buffer.alloc(length, nowMs) }),
        }
        const change: RecordSnapshot = {
          key,
          attributes: names.map(name => [name, state]),
          context: [[access.origin, nowMs + 1]],
          access,
          ageMs: 0,
          limit: kind === 'expire' ? access : NEVER,
        }
        for (const record of [expected, table.get(key)!]) record.join(change, nowMs)
      } else if (kind === 'access')
        deepStrictEqual(noteAccess(table.forAccess(key)!, access, nowMs), expected.use(access, 0, nowMs))
      else if (kind === 'pack') while (table.packOne());
      else {
        table.delete(key)
        if (kind === 'arrive')
          table.setPacked(key, new PackedRecord(packRecord(expected), 0), expected.hash, expected.usedAtMs)
        else plain.delete(key)
      }
      // All records are compared, because an access must not reach into the next block.
      for (const [key, record] of plain) {
        const view = table.recordView(key)!
        const facts = (one: typeof view) => [
          { ...one.access },
          one.usedAtMs,
          one.context,
          NAMES.map(name => one.stamp(name)),
        ]
        deepStrictEqual(facts(view), facts(record))
        deepStrictEqual([...table.attributes(key)!.keys()], [...record.live().keys()])
        givenOut.push([[...table.attributes(key)!.values()], textOf(record.live().values())])
        givenOut.push([queued(table.outgoing(key, nowMs)!), textOf([packRecord(record)])])
      }
    }
    return givenOut.every(([pieces, text]) => textOf(pieces) === text)
  })
  await t.notThrowsAsync(fc.assert(property, { numRuns: 60 }))
})

test('objects stay below their bound in bytes, and reads and accesses take no more memory', t => {
  const memory = new TableMemory({ bytes: 50_000 })
  const table = new RecordTable(20_000, memory)
  const origin = ORIGINS[0]!
  const keys = Array.from({ length: 1_000 }, (_, n) => `${origin}#${n + 1}`)
  for (const key of keys) {
    const record = new ReplicaRecord(key, bucketOf(key), 0)
    const stamp = { wallMs: 1, counter: 0, origin, seq: 1 }
    const attributes = [['a', { stamp, value: Buffer.alloc(1_000) }]] as const
    record.join({ key, attributes, context: [], access: stamp, ageMs: 0, limit: NEVER }, 0)
    table.set(key, record)
    table.pack()
  }
  const before = [memory.bytes, table.packedBytes]
  for (const [counter, key] of [...keys, ...keys].entries()) {
    table.attributes(key)
    noteAccess(table.forAccess(key)!, { wallMs: 2 ** 40, counter, origin }, 1)
  }
  t.deepEqual([memory.bytes, table.packedBytes], before)
  for (const key of keys) table.get(key)
  for (let round = 0; round < 4; round++) table.pack()
  t.true(memory.objectBytes > 40_000 && memory.objectBytes <= 50_000, `${memory.objectBytes} bytes`)
})
