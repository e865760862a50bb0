import { deepStrictEqual } from 'node:assert'
import test from 'ava'
import * as fc from 'fast-check'
import { type AttributeState, extended, type RecordSnapshot } from '../../../../lib/replication/model/delta.js'
import { compareAccess, compareStamps, NEVER } from '../../../../lib/replication/model/stamp.js'
import { PackedRecord } from '../../../../lib/replication/records/packed-record.js'
import { RecordTable } from '../../../../lib/replication/records/record-table.js'
import { TableMemory } from '../../../../lib/replication/records/table-memory.js'
import { join, recordOf } from '../../../helpers/one-record.js'

const ORIGINS = ['0a'.repeat(16), 'f1'.repeat(16)]
/** Some have the same length, or lengths that differ by 32. */
const NAMES = ['a', 'b', 'ü', '\u00c3\u00bc', '', 'a'.repeat(33), 'n'.repeat(129)]

// The fields of an access have every length.
const access = fc.record({
  wallMs: fc.oneof(fc.integer({ min: 1, max: 20_000 }), fc.integer({ min: 1, max: 2 ** 48 - 1 })),
  counter: fc.constantFrom(0, 1, 200, 65_535),
  origin: fc.constantFrom(...ORIGINS),
})
const step = fc.record({
  kind: fc.constantFrom('write', 'write', 'write', 'access', 'access', 'passivate', 'arrive', 'expire', 'delete'),
  key: fc.constantFrom(...[1, 2, 3].map(seq => `${ORIGINS[0]}#${seq}`)),
  access,
  names: fc.shuffledSubarray(NAMES),
  length: fc.constantFrom(undefined, 0, 30, 31, 200, 2_047, 2_048, 6_000, 17_000),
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

/** The rules of a merge, on plain objects. */
function merged(old: RecordSnapshot, change: RecordSnapshot): RecordSnapshot {
  const attributes = new Map(old.attributes)
  for (const [name, state] of change.attributes)
    if (!attributes.has(name) || compareStamps(state.stamp, attributes.get(name)!.stamp) > 0)
      attributes.set(name, state)
  const later = (name: 'access' | 'limit') => (compareAccess(change[name], old[name]) > 0 ? change : old)[name]
  const context = change.context.reduce((all, [origin, seq]) => extended(all, origin, seq), old.context)
  return { ...old, attributes: [...attributes], context, access: later('access'), limit: later('limit') }
}

function factsOf({ key, attributes, context, access, limit }: RecordSnapshot): string {
  const cells = attributes.map(
    ([
      name,
      {
        stamp: { origin, wallMs, counter, seq },
        value,
      },
    ]) => {
      return [name, origin, wallMs, counter, seq, value && textOf([value])]
    },
  )
  const times = [access, limit].map(({ wallMs, counter, origin }) => [wallMs, counter, origin])
  return JSON.stringify([key, cells, context, times])
}

test('a block behaves like a plain record, and no view or queued message sees a later change', async t => {
  const property = fc.property(fc.array(step, { minLength: 20, maxLength: 50 }), steps => {
    const memory = new TableMemory()
    const table = new RecordTable(memory)
    const plain = new Map<string, RecordSnapshot>()
    const disk = new Map<string, Buffer>()
    const givenOut: [read: () => Iterable<Uint8Array>, text: string][] = []
    table.read = key => new PackedRecord(disk.get(key)!, 0)
    for (const [nowMs, { kind, key, access, names, length }] of steps.entries()) {
      const state: AttributeState = {
        stamp: { ...access, seq: nowMs + 1 },
        ...(length !== undefined && { value: Buffer.alloc(length, nowMs) }),
      }
      const empty = { key, attributes: [], context: [], access, ageMs: 0, limit: NEVER }
      const expected = plain.get(key) ?? empty
      const stored = () => Buffer.from(table.recordView(key)!.outgoing(0).bytes)
      if (expected === empty || kind === 'write' || kind === 'expire') {
        const attributes = names.map(name => [name, state] as const)
        const context = [[access.origin, nowMs + 1] as const]
        const change = { ...empty, attributes, context, limit: kind === 'expire' ? access : NEVER }
        join(table, change, nowMs)
        plain.set(key, merged(expected, change))
      } else if (kind === 'access') {
        deepStrictEqual(table.get(key)!.use(access, nowMs), compareAccess(access, expected.access) > 0)
        plain.set(key, merged(expected, empty))
      } else if (kind === 'passivate') {
        disk.set(key, stored())
        table.passivate(key)
      } else if (kind === 'delete') {
        table.delete(key)
        plain.delete(key)
      } else if (expected.limit === NEVER) {
        const arrived = new PackedRecord(stored(), 0)
        table.delete(key)
        table.add(arrived, nowMs)
      }
      // All records are compared, because a write must not reach into the next block.
      for (const [key, record] of plain) {
        const view = table.recordView(key)!
        const live = record.attributes.filter(([, { value }]) => value !== undefined)
        const values = NAMES.flatMap(name => new Map(live).get(name)?.value ?? [])
        const [searched, listed, message] = [view.attributes(), view.attributes(), queued(view.outgoing(nowMs))]
        deepStrictEqual(factsOf(view.snapshot(nowMs)), factsOf(record))
        deepStrictEqual(factsOf(new PackedRecord(Buffer.concat(message), 0).snapshot()), factsOf(record))
        deepStrictEqual(view.hash, recordOf(record).hash)
        deepStrictEqual([...listed.keys()], [...new Map(live).keys()])
        deepStrictEqual(textOf(NAMES.flatMap(name => view.value(name) ?? [])), textOf(values))
        givenOut.push([() => NAMES.flatMap(name => searched.get(name) ?? []), textOf(values)])
        givenOut.push([() => message, textOf(message)])
      }
    }
    table.clear()
    return memory.bytes === 0 && givenOut.every(([read, text]) => textOf(read()) === text)
  })
  await t.notThrowsAsync(fc.assert(property, { numRuns: 60 }))
})

const KEY = `${ORIGINS[0]}#1`

function write(seq: number, name: string, value: Uint8Array): RecordSnapshot {
  const stamp = { wallMs: 2 ** 40 + seq, counter: seq % 2, origin: ORIGINS[seq % 2]!, seq }
  return {
    key: KEY,
    attributes: [[name, { stamp, value }]],
    context: [[stamp.origin, seq]],
    access: stamp,
    ageMs: 0,
    limit: NEVER,
  }
}

test('reads, accesses and small writes take no more memory, and do not copy a large value', t => {
  const memory = new TableMemory()
  const table = new RecordTable(memory)
  const large = new Uint8Array(1_000_000)
  join(table, write(1, 'large', large))
  for (let seq = 200; seq < 5_000; seq++) join(table, write(seq, 'clicks', Buffer.from(String(seq))))
  const before = [memory.bytes, memory.heldBytes]
  for (let seq = 5_000; seq < 15_000; seq++) join(table, write(seq, 'clicks', Buffer.from(String(seq))))
  t.deepEqual([memory.bytes, memory.heldBytes], before)
  t.is(table.recordView(KEY)!.attributes().get('large'), large)
  t.true(queued(table.recordView(KEY)!.outgoing(0)).includes(large))
})

test('a write does not change a block that a snapshot of the arena will read', t => {
  const memory = new TableMemory()
  const table = new RecordTable(memory)
  for (const seq of [2, 4]) join(table, write(seq, 'clicks', Uint8Array.of(seq)))
  const read = () => memory.arena.snapshot(array => array.slice())
  const [now, later] = [textOf(read()), read()]
  join(table, write(6, 'clicks', Uint8Array.of(6)))
  t.is(textOf(later), now)
})

test('a write leaves no old bytes in its block, also not behind the record', t => {
  const memory = new TableMemory()
  const table = new RecordTable(memory)
  join(table, write(2, 'token', Buffer.from('secret')))
  const slot = 0
  memory.arena.get(slot).write('old', memory.arena.length(slot) - 3)
  join(table, write(4, 'token', Buffer.from('public')))
  t.notRegex(textOf([memory.arena.get(slot)]), /secret|old/)
})

test('a view finds each of a thousand attributes', t => {
  const { attributes, ...rest } = write(1, '', new Uint8Array(0))
  const { stamp } = attributes[0]![1]
  const many = Array.from({ length: 1_000 }, (_, n) => [`name${n}`, { stamp, value: Buffer.from(`${n}`) }] as const)
  const view = recordOf({ ...rest, attributes: many }).attributes()
  t.true(many.every(([name, { value }]) => value.equals(view.get(name)!)))
})
