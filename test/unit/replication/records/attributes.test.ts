import { Buffer } from 'node:buffer'
import test from 'ava'
import * as fc from 'fast-check'
import { type AttributeSnapshot, Attributes } from '../../../../lib/replication/records/attributes.js'
import { equal } from '../../../helpers/equal.js'

const STAMP = { wallMs: 1, counter: 0, origin: 'a', seq: 1 }

test('the last value of a name is found, and snapshots and values do not change', async t => {
  const name = fc.integer({ min: 0, max: 40 }).map(n => `name ${n}`)
  const bytes = fc.oneof(
    fc.uint8Array({ maxLength: 4 }),
    fc.tuple(fc.nat(255), fc.nat(5_000)).map(([byte, length]) => new Uint8Array(length).fill(byte)),
  )
  const value = fc.option(bytes, { nil: undefined })
  const step = fc.record({ name, value, isLent: fc.boolean(), give: fc.constantFrom('nothing', 'snapshot', 'value') })
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 120 }), steps => {
      const list = new Attributes()
      const model = new Map<string, Uint8Array | undefined>()
      const shared: [AttributeSnapshot, Map<string, Uint8Array>][] = []
      const kept: [Uint8Array | undefined, Uint8Array | undefined][] = []
      for (const { name, value, isLent, give } of steps) {
        const given = value?.slice()
        list.set(name, STAMP, given, isLent)
        // The memory of a lent value is used again after the call.
        if (isLent) given?.fill(0xdd)
        model.set(name, value)
        if (give === 'snapshot') shared.push([list.snapshot(), live(model)])
        else if (give === 'value') kept.push([list.get(name)?.value, value])
      }
      t.is(list.size, model.size)
      equal(
        t,
        [...list].map(([name, { value }]) => [name, value]),
        [...model],
      )
      equal(t, list.liveNames(), [...live(model).keys()])
      for (const [name, value] of model) equal(t, list.get(name)?.value, value)
      for (const [now, then] of kept) equal(t, now, then)
      for (const [snapshot, then] of shared) {
        equal(t, [...snapshot], [...then])
        equal(t, [...snapshot.keys()], [...then.keys()])
        t.is(snapshot.size, then.size)
        for (const name of model.keys()) equal(t, snapshot.get(name), then.get(name))
      }
    }),
  )
})

test('the snapshot is the same object until the next write', t => {
  const list = new Attributes()
  list.set('x', STAMP, Uint8Array.of(1), false)
  const snapshot = list.snapshot()
  t.is(list.snapshot(), snapshot)
  list.set('x', STAMP, Uint8Array.of(2), false)
  t.not(list.snapshot(), snapshot)
  t.deepEqual(snapshot.get('x'), Uint8Array.of(1))
})

function live(model: ReadonlyMap<string, Uint8Array | undefined>): Map<string, Uint8Array> {
  return new Map([...model].filter((entry): entry is [string, Uint8Array] => entry[1] !== undefined))
}

test('compaction moves only a small change, and keeps little memory that no value uses', async t => {
  const list = new Attributes()
  const write = (name: number, length: number): void =>
    list.set(`${name}`, STAMP, new Uint8Array(length).fill(name), true)
  for (let name = 0; name < 12; name++) write(name, 100)
  list.compact()
  const unchanged = list.get('0')?.value
  write(1, 90)
  list.compact()
  t.is(list.get('0')?.value, unchanged)
  await fc.assert(
    fc.property(fc.nat(11), fc.nat(2_000), (name, length) => {
      write(name, length)
      list.compact()
      const values = list.cells.map(({ value }) => value as Uint8Array)
      const heldBytes = [...new Set(values.map(({ buffer }) => buffer))].reduce((sum, one) => sum + one.byteLength, 0)
      return (
        values.every((value, at) => value.every(byte => byte === at)) &&
        heldBytes <= (4 / 3) * Buffer.concat(values).length
      )
    }),
  )
})
