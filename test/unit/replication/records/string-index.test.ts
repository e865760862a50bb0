import test from 'ava'
import * as fc from 'fast-check'
import { StringIndex } from '../../../../lib/replication/records/string-index.js'

const KEYS = ['x#1', 'x#2', 'y#1', 'y#2', 'y#3', 'y#4']
/** The last two are `ü` and the characters that have the codes of its bytes. */
const TEXTS = ['ann', 'bob', 'ü', 'Ã¼']

test('the table behaves like a Map after any additions, removals and calls of lead', async t => {
  const text = fc.option(fc.constantFrom(...TEXTS), { nil: undefined })
  const step = fc.record({ key: fc.constantFrom(...KEYS), text, leads: fc.boolean() })
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 60 }), fc.integer(), (steps, seed) => {
      const table = new StringIndex(seed)
      const model = new Map<string, string>()
      const firsts = new Map<string, string>()
      const keysOf = (text: string): string[] => [...model].filter(([, one]) => one === text).map(([key]) => key)
      for (const { key, text, leads } of steps) {
        const before = model.get(key)
        if (leads && before !== undefined) {
          table.lead(key)
          firsts.set(before, key)
        } else {
          t.is(table.file(key, text), before)
          if (text !== before) model.delete(key)
          if (text !== undefined) model.set(key, text)
        }
        t.deepEqual([table.size, table.textCount], [model.size, new Set(model.values()).size])
        t.deepEqual([...table.texts()].sort(), [...new Set(model.values())].sort())
        for (const one of KEYS) t.is(table.text(one), model.get(one))
        for (const one of TEXTS) {
          const keys = table.keys(one)
          t.deepEqual([...keys].sort(), keysOf(one).sort())
          t.is(table.count(one), keys.length)
          t.is(table.first(one), keys[0])
          t.deepEqual(
            KEYS.filter(key => model.get(key) === one && table.isFirst(key)),
            keys.slice(0, 1),
          )
          const first = firsts.get(one)
          if (first !== undefined && model.get(first) !== one) firsts.delete(one)
          else if (first !== undefined) t.is(keys[0], first)
        }
      }
    }),
  )
})

test('the records with a text come in the order in which they got it', t => {
  const table = new StringIndex(1)
  const keys = Array.from({ length: 200 }, (_, n) => `x#${n + 1}`)
  for (const key of keys) table.file(key, 'ann')
  for (const key of keys.slice(0, 50)) table.file(key, undefined)
  for (const key of keys.slice(0, 50)) table.file(key, 'ann')
  t.deepEqual(table.keys('ann'), [...keys.slice(50), ...keys.slice(0, 50)])
  table.clear()
  t.deepEqual([table.size, table.textCount, table.keys('ann')], [0, 0, []])
  for (const key of keys) table.file(key, 'ann')
  t.deepEqual(table.keys('ann'), keys)
})

test('each text comes exactly once while records change', t => {
  const table = new StringIndex(1)
  for (let n = 1; n <= 3_000; n++) table.file(`x#${n}`, `text ${n % 1_000}`)
  const seen: string[] = []
  for (const text of table.texts()) {
    seen.push(text)
    table.file(table.first(text)!, undefined)
    table.file(`y#${seen.length}`, text)
  }
  t.is(seen.length, 1_000)
  t.is(new Set(seen).size, 1_000)
})
