import test from 'ava'
import * as fc from 'fast-check'
import { ShardedMap } from '../../../../lib/base/collections/sharded-map.js'
import { SmallMap } from '../../../../lib/base/collections/small-map.js'
import { bucketOf } from '../../../../lib/replication/records/bucket-index.js'
import { PackedRecord } from '../../../../lib/replication/records/packed-record.js'
import { ReplicaRecord } from '../../../../lib/replication/records/record.js'
import { RecordArena } from '../../../../lib/replication/records/record-arena.js'
import { RecordTable } from '../../../../lib/replication/records/record-table.js'
import { canonicalRecord } from '../../../helpers/canonical-records.js'

const ORIGIN = '00112233445566778899aabbccddeeff'

function record(seq: number, value: Uint8Array): ReplicaRecord {
  const key = `${ORIGIN}#${seq}`
  const result = new ReplicaRecord(key, bucketOf(key), seq)
  const stamp = { wallMs: 1_700_000_000_000, counter: 3, origin: ORIGIN, seq }
  result.applyDelta({
    kind: 'create',
    key,
    stamp,
    deps: [],
    writes: new SmallMap<Uint8Array | undefined>([
      ['a', new Uint8Array(value)],
      ['gone', undefined],
    ]),
  })
  result.use({ wallMs: stamp.wallMs, counter: 3, origin: ORIGIN }, 0, seq + 0.25)
  result.announcedAtMs = seq - 0.5
  result.usedHereAtMs = seq - 0.75
  return result
}

function blockOf(arena: RecordArena, slot: number): Buffer {
  const start = arena.start(slot)
  return arena.memory(slot).subarray(start, start + arena.length(slot))
}

test('a record is equal after packing and unpacking', t => {
  const table = new RecordTable(1)
  const all = [1, 2, 3, 4].map(seq => record(seq, Buffer.alloc(seq * 10, seq)))
  for (const it of all) table.set(it.key, it)
  for (let i = 0; i < 3; i++) table.pack()
  t.true(table.packedBytes > 0)
  for (const it of all) {
    const peeked = table.peek(it.key)!
    t.deepEqual(table.hash(it.key), it.hash)
    t.is(canonicalRecord(peeked), canonicalRecord(it))
    const unpacked = table.get(it.key)!
    const fieldsOf = ({ used: _, place: _place, attributes, ...rest }: ReplicaRecord): object => ({
      ...rest,
      cells: attributes.cells.map(({ name, stamp, value }) => ({ name, stamp, value })),
    })
    t.deepEqual([unpacked.hash, fieldsOf(unpacked)], [it.hash, fieldsOf(it)])
    const stamp = { wallMs: 2e12, counter: 0, origin: ORIGIN, seq: 99 }
    const later = { ...it.snapshot(2), attributes: ['a', 'new'].map(name => [name, { stamp }] as const) }
    for (const one of [it, unpacked]) one.join(later, 2)
    t.deepEqual(unpacked.hash, it.hash, 'after a write')
  }
  t.is(table.size, 4)
})

test('passivated records have the values of a plain Map, however they are replaced and read', async t => {
  const step = fc.tuple(fc.constantFrom('replace', 'passivate', 'view', 'unpack'), fc.integer({ min: 1, max: 2 }))
  await fc.assert(
    fc.property(fc.array(step, { minLength: 40 }), steps => {
      const table = new RecordTable(0)
      const [plain, disk] = [new Map<string, number>(), new Map<string, Buffer>()]
      table.read = key => new PackedRecord(disk.get(key)!, 0)
      for (const [value, [action, seq]] of steps.entries()) {
        const key = `${ORIGIN}#${seq}`
        if (action === 'replace' || !plain.has(key)) {
          table.delete(key)
          table.set(key, record(seq, Uint8Array.of(value)))
          table.pack()
          plain.set(key, value)
          disk.set(key, Buffer.from(table.outgoing(key, 0)!.bytes))
        } else if (action === 'passivate') table.passivate(key)
        else t.is((action === 'view' ? table.recordView(key) : table.get(key))!.value('a')![0], plain.get(key))
      }
    }),
  )
})

test('a passivated record gets the hash of what its disk has, so that a repair can find an outdated one', t => {
  const table = new RecordTable(0)
  const it = record(1, Uint8Array.of(1))
  table.set(it.key, it)
  const [older, hash] = [Buffer.from(table.outgoing(it.key, 0)!.bytes), it.hash]
  const stamp = { wallMs: 2e12, counter: 0, origin: ORIGIN, seq: 99 }
  it.join({ ...it.snapshot(2), attributes: [['a', { stamp }]] }, 2)
  table.passivate(it.key)
  table.read = () => new PackedRecord(older, 0)
  t.notDeepEqual(table.hash(it.key), hash)
  t.deepEqual(table.get(it.key)!.hash, hash)
})

test('a record in use stays the same object', t => {
  const table = new RecordTable(20)
  const first = record(1, Buffer.from('x'))
  table.set(first.key, first)
  for (let seq = 2; seq < 500; seq++) {
    const next = record(seq, Buffer.from('y'))
    table.set(next.key, next)
    table.pack()
    t.is(table.get(first.key), first)
  }
})

test('a flood of new records evicts none that were there before', t => {
  const table = new RecordTable(20)
  const all = Array.from({ length: 500 }, (_, at) => record(at + 1, Buffer.from('x')))
  for (const one of all) {
    table.set(one.key, one)
    table.pack()
  }
  t.is(table.unpacked, 20)
  for (const one of all.slice(0, 20)) t.is(table.peek(one.key), one)
  const usedAgain = table.get(all[99]!.key)!
  table.pack()
  t.is(table.peek(usedAgain.key), usedAgain)
})

test('a table behaves like a map, whichever records are packed', async t => {
  const step = fc.record({
    kind: fc.constantFrom('set', 'get', 'change', 'delete', 'tick'),
    seq: fc.integer({ min: 1, max: 30 }),
  })
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 200 }), fc.integer({ min: 1, max: 8 }), (steps, max) => {
      const table = new RecordTable(max)
      const model = new Map<string, string>()
      let turn = 0
      for (const { kind, seq } of steps) {
        const key = `${ORIGIN}#${seq}`
        turn++
        if (kind === 'set' && !table.has(key)) table.set(key, record(seq, Buffer.alloc(turn % 40, turn)))
        else if (kind === 'change')
          table.get(key)?.applyDelta({
            kind: 'write',
            key,
            deps: [],
            stamp: { wallMs: 1_700_000_000_000 + turn, counter: 0, origin: ORIGIN, seq: 1_000 + turn },
            writes: new SmallMap([['b', Buffer.alloc(turn)]]),
          })
        else if (kind === 'delete') table.delete(key)
        else if (kind === 'tick') table.pack()
        const now = table.peek(key)
        if (now === undefined) model.delete(key)
        else if (kind === 'set' || kind === 'change') model.set(key, canonicalRecord(now))
        else if (model.get(key) !== canonicalRecord(now)) return false
      }
      const keys = [...table.keys()].sort()
      return table.size === model.size && keys.join() === [...model.keys()].sort().join()
    }),
  )
  t.pass()
})

test('an arena keeps every block while others are added and deleted, and releases memory', t => {
  const arena = new RecordArena()
  const blocks = new Map<number, Buffer>()
  let state = 7
  const random = (limit: number): number => (state = (Math.imul(state, 1_103_515_245) + 12_345) >>> 0) % limit
  for (let i = 0; i < 20_000; i++) {
    if (blocks.size > 0 && random(10) < 4) {
      const slot = [...blocks.keys()][random(Math.min(blocks.size, 50))]!
      if (!blockOf(arena, slot).equals(blocks.get(slot)!)) t.fail(`block ${slot} at step ${i}`)
      arena.delete(slot)
      blocks.delete(slot)
    } else {
      const block = Buffer.alloc(random(20) === 0 ? 20_000 : random(900), i)
      blocks.set(put(arena, block), block)
    }
  }
  for (const [slot, block] of blocks) t.true(blockOf(arena, slot).equals(block))
  t.true(arena.heldBytes <= 2 * arena.liveBytes + 6 * 1_048_576)
  for (const slot of blocks.keys()) arena.delete(slot)
  t.is(arena.liveBytes, 0)
  t.true(arena.heldBytes <= 2 * 1_048_576)
})

test('a block larger than a slab gets its own slab', t => {
  const arena = new RecordArena()
  const large = Buffer.alloc(3_000_000, 5)
  const slot = put(arena, large)
  const other = put(arena, Buffer.from('small'))
  t.is(Buffer.compare(blockOf(arena, slot), large), 0)
  arena.delete(slot)
  t.is(blockOf(arena, other).toString(), 'small')
  t.true(arena.heldBytes < 3_000_000)
})

test('the garbage collector counts the memory that replaces dropped slabs, but not that of a growing arena', t => {
  const arena = new RecordArena()
  const fill = (): number[] => Array.from({ length: 8 }, (_, n) => put(arena, Buffer.alloc(1_000_000, n)))
  const shared = (slots: readonly number[]): number =>
    slots.filter(slot => (arena.memory(slot).buffer as unknown) instanceof SharedArrayBuffer).length
  const first = fill()
  t.is(shared(first), 8)
  for (const slot of first) arena.delete(slot)
  const second = fill()
  t.true(shared(second) <= 1)
  const more = fill()
  t.true(shared(more) >= 7)
  for (const [n, slot] of [...second, ...more].entries())
    t.true(blockOf(arena, slot).equals(Buffer.alloc(1_000_000, n % 8)))
})

test('a sharded map behaves like a map', async t => {
  const steps = fc.array(fc.tuple(fc.boolean(), fc.string({ maxLength: 3 }), fc.integer()), { maxLength: 100 })
  await fc.assert(
    fc.property(steps, list => {
      const map = new ShardedMap<number>()
      const model = new Map<string, number>()
      for (const [add, key, value] of list) {
        if (add) {
          map.set(key, value)
          model.set(key, value)
        } else if (map.delete(key) !== model.delete(key)) return false
        if (map.get(key) !== model.get(key) || map.has(key) !== model.has(key)) return false
      }
      return list.every(([, key]) => map.get(key) === model.get(key))
    }),
  )
  t.pass()
})

test('a value that is sent without a copy is not overwritten by the next write', t => {
  const table = new RecordTable(1)
  const write = (on: ReplicaRecord, seq: number): void => {
    const stamp = { wallMs: 1_700_000_000_000 + seq, counter: 0, origin: ORIGIN, seq }
    const writes = new SmallMap([['a', new Uint8Array(20_000).fill(seq)]])
    on.applyDelta({ kind: 'write', key: on.key, stamp, deps: [], writes, isLent: true })
  }
  const held = record(1, new Uint8Array(5))
  write(held, 3)
  table.set(held.key, held)
  const pieces: Uint8Array[] = []
  table.outgoing(held.key, 0)?.write(Buffer.alloc(1_000), 0, piece => void pieces.push(piece))
  write(held, 4)
  t.is(pieces.length, 1)
  t.true(pieces[0]?.every(byte => byte === 3))
  t.true(held.value('a')?.every(byte => byte === 4))
})

function put(arena: RecordArena, block: Uint8Array): number {
  const slot = arena.allocate(block.length)
  blockOf(arena, slot).set(block)
  return slot
}
