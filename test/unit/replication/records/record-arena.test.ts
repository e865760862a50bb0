import test from 'ava'
import * as fc from 'fast-check'
import { ShardedMap } from '../../../../lib/base/collections/sharded-map.js'
import { RecordArena } from '../../../../lib/replication/records/record-arena.js'

test('an arena keeps every block while others are added and deleted, and releases memory', t => {
  const arena = new RecordArena()
  const blocks = new Map<number, Buffer>()
  let state = 7
  const random = (limit: number): number => (state = (Math.imul(state, 1_103_515_245) + 12_345) >>> 0) % limit
  for (let i = 0; i < 20_000; i++) {
    if (blocks.size > 0 && random(10) < 4) {
      const slot = [...blocks.keys()][random(Math.min(blocks.size, 50))]!
      if (!arena.get(slot).equals(blocks.get(slot)!)) t.fail(`block ${slot} at step ${i}`)
      arena.delete(slot)
      blocks.delete(slot)
    } else {
      const block = Buffer.alloc(random(20) === 0 ? 20_000 : random(900), i)
      blocks.set(put(arena, block), block)
    }
  }
  for (const [slot, block] of blocks) t.true(arena.get(slot).equals(block))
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
  t.is(Buffer.compare(arena.get(slot), large), 0)
  arena.delete(slot)
  t.is(arena.get(other).toString(), 'small')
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
  for (const [n, slot] of [...second, ...more].entries()) t.true(arena.get(slot).equals(Buffer.alloc(1_000_000, n % 8)))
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
        if (map.get(key) !== model.get(key) || map.has(key) !== model.has(key) || map.size !== model.size) return false
      }
      return [...map.keys()].sort().join('|') === [...model.keys()].sort().join('|')
    }),
  )
  t.pass()
})

function put(arena: RecordArena, block: Uint8Array): number {
  const slot = arena.allocate(block.length)
  arena.get(slot).set(block)
  return slot
}
