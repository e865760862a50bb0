import test from 'ava'
import * as fc from 'fast-check'
import { contentOf, hasContent } from '../../../../lib/sessions/session/plain-values.js'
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

test('a plain value has the content of its copy, and never that of a value with other bytes', t => {
  const key = fc.constantFrom('a', 'b', '0', '__proto__', 'constructor')
  const anything = fc.anything({ key, withDate: true, withMap: true, withSet: true, maxKeys: 2 })
  const codecs = fc.constantFrom(OWN_CODEC, JSON_CODEC)
  const check = fc.property(anything, anything, fc.jsonValue(), codecs, (a, b, json, codec) => {
    const isSame = (value: unknown, bytes: Uint8Array): boolean => {
      const content = contentOf(codec.decode(bytes), 4 * bytes.length)
      return content !== undefined && hasContent(value, content)
    }
    const [bytes, plain] = [codec.encode([a]), codec.encode([json])]
    const isRight = !isSame([b], bytes) || Buffer.compare(codec.encode([b]), codec.encode(codec.decode(bytes))) === 0
    return isRight && isSame(codec.decode(plain), plain)
  })
  t.notThrows(() => fc.assert(check, { numRuns: 500 }))
})

test('cycles, and references that make a huge tree, have no content', t => {
  const cycle: unknown[] = []
  cycle.push(cycle, cycle)
  let huge: unknown[] = []
  for (let depth = 0; depth < 30; depth++) huge = [huge, huge, huge]
  for (const value of [cycle, huge]) t.is(contentOf(value, 1_000), undefined)
})
