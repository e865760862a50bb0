import test from 'ava'
import * as fc from 'fast-check'
import { encodeValue } from '../../../../lib/channel/wire/value-codec.js'
import { decodeCached, isUnchanged } from '../../../../lib/sessions/session/plain-values.js'
import { JSON_CODEC, OWN_CODEC } from '../../../../lib/sessions/session/session-codec.js'
import { SessionDelta } from '../../../../lib/sessions/session/session-delta.js'

const cart = () => ({ items: [{ id: 1, count: 0 }] as Record<string, unknown>[], at: new Date(5), note: undefined })

const CHANGES: Record<string, (value: ReturnType<typeof cart>) => unknown> = {
  'a nested property': ({ items }) => (items[0]!['count'] = 2),
  'a new property': ({ items }) => (items[0]!['more'] = undefined),
  'a removed property': value => Reflect.deleteProperty(value, 'note'),
  'the order of properties': ({ items }) => (items[0] = { count: 0, id: 1 }),
  'a longer array': ({ items }) => items.push({}),
  'a hole in an array': ({ items }) => delete items[0],
  'a date': ({ at }) => at.setTime(6),
  'another type': value => Object.assign(value, { items: { ...value.items } }),
  'a cycle': value => (value.items[0]!['count'] = value),
}

for (const [title, change] of Object.entries(CHANGES)) {
  test(`a change in place is written, and other views do not see it: ${title}`, t => {
    const stored = new Map([['cart', OWN_CODEC.encode(cart())]])
    for (let view = 0; view < 3; view++) {
      const delta = new SessionDelta(OWN_CODEC, stored)
      const value = delta.get('cart') as ReturnType<typeof cart>
      t.deepEqual([value, delta.writes('modified').size], [cart(), 0])
      change(value)
      t.is(delta.writes('modified').size, 1)
    }
  })
}

test('a change that is undone after its commit is written again', t => {
  const delta = new SessionDelta(OWN_CODEC, new Map([['cart', OWN_CODEC.encode(cart())]]))
  const { items } = delta.get('cart') as ReturnType<typeof cart>
  items.push({})
  delta.rebase(delta.writes('modified'))
  items.pop()
  t.deepEqual([delta.isClean, delta.writes('modified').size], [false, 1])
})

test('decodeCached returns what the codec returns', async t => {
  const key = fc.constantFrom('a', 'b', '0', '__proto__', 'constructor')
  const anything = fc.anything({ key, withDate: true, withMap: true, withSet: true, withTypedArray: true })
  const check = fc.property(anything, fc.constantFrom(OWN_CODEC, JSON_CODEC), (value, codec) => {
    // JSON has no BigInt.
    fc.pre(codec === OWN_CODEC || !/Big(Int|Uint)64Array/.test(fc.stringify(value)))
    const bytes = codec.encode([value])
    const expected = OWN_CODEC.encode(codec.decode(bytes))
    return [1, 2].every(() => Buffer.compare(OWN_CODEC.encode(decodeCached(codec, bytes)), expected) === 0)
  })
  await t.notThrowsAsync(fc.assert(check, { numRuns: 500 }))
})

test('decodeCached keeps shared references, and its cache is bounded', t => {
  const item = {}
  const shared = encodeValue([item, item])
  for (let read = 0; read < 2; read++) t.is(new Set(decodeCached(OWN_CODEC, shared) as object[]).size, 1)
  const bytes = OWN_CODEC.encode(cart())
  t.true(isUnchanged(decodeCached(OWN_CODEC, bytes), bytes))
  for (let n = 0; n < 1_100; n++) decodeCached(OWN_CODEC, OWN_CODEC.encode(['x'.repeat(1_000)]))
  t.false(isUnchanged(cart(), bytes))
})
