import test from 'ava'
import * as fc from 'fast-check'
import { BUCKETS, bucketOf } from '../../../../lib/replication/records/bucket-index.js'
import { KeyTable } from '../../../../lib/replication/records/key-table.js'

const MEMBER = '00112233445566778899aabbccddeeff'

test('a table of keys behaves like a Map, and a key keeps its row', async t => {
  const origin = fc.constantFrom(MEMBER, MEMBER.replace('0', 'f'), 'a', 'ab', 'a#1')
  const seq = fc.constantFrom(1, 2, 3, 10, 4_294_967_297, Number.MAX_SAFE_INTEGER)
  const step = fc.record({ origin, seq, value: fc.integer({ min: -1 }), isDeleted: fc.boolean() })
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 200 }), steps => {
      const table = new KeyTable()
      const model = new Map<string, { readonly row: number; value: number }>()
      for (const { origin, seq, value, isDeleted } of steps) {
        const key = `${origin}#${seq}`
        const known = model.get(key)
        if (table.row(key) !== (known?.row ?? -1)) return false
        if (known === undefined) {
          model.set(key, { row: table.add(key, value), value })
        } else if (isDeleted) {
          table.delete(key, known.row)
          model.delete(key)
          if (table.key(known.row) !== undefined) return false
        } else {
          table.setValue(known.row, value)
          known.value = value
        }
        for (const [one, { row, value }] of model)
          if (table.key(row) !== one || table.value(row) !== value) return false
        if (table.size !== model.size) return false
      }
      return [...table.keys()].sort().join() === [...model.keys()].sort().join()
    }),
  )
  t.pass()
})

test('a table of many keys knows those of each bucket', t => {
  const table = new KeyTable()
  const keys = Array.from({ length: 20_000 }, (_, n) => `${MEMBER}#${n + 1}`)
  for (const key of keys) table.add(key, 0)
  for (const key of keys.slice(0, 5_000)) table.delete(key, table.row(key))
  const left = keys.slice(5_000)
  const found = Array.from({ length: BUCKETS }, (_, bucket) => table.keysOf(bucket))
  t.true(found.every((some, bucket) => some.every(key => bucketOf(key) === bucket)))
  t.deepEqual(found.flat().sort(), left.sort())
})

test('keys can be added and deleted while all are read', t => {
  const table = new KeyTable()
  for (let seq = 1; seq <= 100; seq++) table.add(`${MEMBER}#${seq}`, 0)
  const seen = new Set<string>()
  let next = 1_000
  for (const key of table.keys()) {
    t.false(seen.has(key))
    seen.add(key)
    table.delete(key, table.row(key))
    table.add(`${MEMBER}#${next++}`, 0)
    table.add(`${MEMBER}#${next++}`, 0)
  }
  t.is(seen.size, 100)
})
