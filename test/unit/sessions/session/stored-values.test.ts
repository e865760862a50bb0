import test from 'ava'
import { encodeValue } from '../../../../lib/channel/wire/value-codec.js'
import { LocalRule } from '../../../../lib/sessions/session/local-rule.js'
import { OWN_CODEC } from '../../../../lib/sessions/session/session-codec.js'
import { SessionDelta } from '../../../../lib/sessions/session/session-delta.js'
import { nested, sparse } from '../../../helpers/excessive-values.js'

type Bag = Record<string, unknown>

const address = { street: 'Old Street' }
/** Earlier releases wrote these, and this one would not. The Map keeps them out of the cache of plain values. */
const EARLIER = {
  references: { billing: address, shipping: address },
  'deep nesting': { tags: new Map(), deep: nested(600) },
  'both of them': { billing: address, shipping: address, deep: nested(600) },
}

for (const [kind, value] of Object.entries(EARLIER)) {
  const before = encodeValue(value, { bytesMax: Infinity, nestingMax: Infinity })
  const open = (): SessionDelta => new SessionDelta(OWN_CODEC, [['order', before]])

  test(`a stored value with ${kind} can be read, and that is no change`, t => {
    const [read, taken] = [open(), open()]
    t.is(JSON.stringify(read.get('order')), JSON.stringify(value))
    const data: Bag = {}
    taken.takeAll((name, one) => (data[name] = one))
    taken.putAll(data, 'cookie')
    for (const delta of [read, taken]) {
      t.is(delta.writes('modified').size, 0)
      t.false(delta.differs('order', before))
      t.is(delta.writes('get').get('order'), before)
    }
  })

  test(`a change of a stored value with ${kind} is a new write`, t => {
    const delta = open()
    const order = Object.assign(delta.get('order') as Bag, { isPaid: true })
    if ('deep' in order) t.throws(() => delta.writes('modified'), { code: 'MESSAGE_TOO_LARGE', message: /"order"/ })
    delete order.deep
    t.like(OWN_CODEC.decode(delta.writes('modified').get('order') as Uint8Array), { isPaid: true })
  })
}

test('maxAttributeBytes keeps a value of any size local, but none that is large only when copied', t => {
  const delta = new SessionDelta(OWN_CODEC, [], { rule: LocalRule.of([], 1_000) })
  delta.set('huge', sparse(400_000_000))
  delta.set('repeated', Array(20).fill({ text: 'x'.repeat(100) }))
  t.deepEqual([[...delta.writes('modified').keys()], [...(delta.kept?.keys() ?? [])]], [['repeated'], ['huge']])
  delta.set('deep', nested(300))
  t.throws(() => delta.writes('modified'), { code: 'MESSAGE_TOO_LARGE', message: /"deep" .* nesting$/ })
})

test('values keep their references if the session has no room for the copies', t => {
  const delta = new SessionDelta(OWN_CODEC)
  const page = Array(100).fill({ text: 'x'.repeat(9_000) })
  for (const name of 'abcdef') delta.set(name, page)
  const isCopied = [...delta.writes('modified')].map(([, bytes]) => Number(bytes?.length) > 900_000)
  t.deepEqual(isCopied, [true, true, true, true, false, false])
})

test('toJSON gets the name or index of its object, as from JSON.stringify', t => {
  const named = { toJSON: (key: string) => `in ${typeof key} ${key}` }
  const value = { first: named, list: [named] }
  t.deepEqual(OWN_CODEC.decode(OWN_CODEC.encode(value)), JSON.parse(JSON.stringify(value)))
})
