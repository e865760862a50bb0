import test from 'ava'
import * as fc from 'fast-check'
import { isSameValue } from '../../../../lib/sessions/session/plain-values.js'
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

test('a value is the same as its decoded copy if it is plain, and never the same as one with other bytes', t => {
  const key = fc.constantFrom('a', 'b', '0', '__proto__', 'constructor')
  const anything = fc.anything({ key, withDate: true, withMap: true, withSet: true })
  const check = fc.property(
    anything,
    anything,
    fc.jsonValue(),
    fc.constantFrom(OWN_CODEC, JSON_CODEC),
    (a, b, json, codec) => {
      const isSame = (value: unknown, bytes: Uint8Array) => isSameValue(value, codec.decode(bytes), bytes.length)
      const [bytes, plain] = [codec.encode([a]), codec.encode([json])]
      const isRight = !isSame([b], bytes) || Buffer.compare(codec.encode([b]), codec.encode(codec.decode(bytes))) === 0
      return isRight && isSame(codec.decode(plain), plain)
    },
  )
  t.notThrows(() => fc.assert(check, { numRuns: 500 }))
})

test('the comparison of cycles, and of references that make a huge tree, ends at once', t => {
  const cycle: unknown[] = []
  cycle.push(cycle, cycle)
  let huge: unknown[] = []
  for (let depth = 0; depth < 30; depth++) huge = [huge, huge, huge]
  for (const value of [cycle, huge]) t.false(isSameValue(value, value, 1_000))
})
