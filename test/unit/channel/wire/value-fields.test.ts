import test from 'ava'
import { Packr } from 'msgpackr'
import { ProtocolError } from '../../../../lib/base/errors.js'
import { decodeValue, encodeValue } from '../../../../lib/channel/wire/value-codec.js'
import { equal } from '../../../helpers/equal.js'
import { twoManagers } from '../../../helpers/session-managers.js'

/** The codec of release 0.2. */
const earlier = new Packr({ structuredClone: true, moreTypes: true, mapsAsObjects: false })
const copy = <T>(value: T): T => decodeValue(new Uint8Array(encodeValue(value))) as T

class FormError extends Error {
  override name = 'FormError'
  status = 422
  details = [{ field: 'email' }]
}

const KINDS: Record<string, () => object> = {
  Error: () => new Error('no'),
  'a subclass of Error': () => new FormError('no'),
  Map: () => new Map([['tea', 2]]),
  'a subclass of Map': () => new (class extends Map {})(),
  Set: () => new Set(['tea']),
  'a subclass of Set': () => new (class extends Set<string> {})(['tea']),
  RegExp: () => /tea/gi,
  'a subclass of RegExp': () => new (class extends RegExp {})('tea'),
}

for (const [kind, make] of Object.entries(KINDS)) {
  test(`encodeValue keeps the fields of ${kind}`, t => {
    const value = Object.assign(make(), { entries: 1, at: new Date(5), bytes: Buffer.of(1) })
    Object.defineProperty(value, '__proto__', { value: JSON.parse('{"isAdmin":true,"__proto__":1}'), enumerable: true })
    equal(t, Object.entries(copy(value)), Object.entries(value))
    t.false('isAdmin' in copy(value))
  })

  test(`encodeValue keeps cycles through the fields of ${kind}, and release 0.2 shares its format`, t => {
    const root = { shared: { n: 1 }, owner: make() as Record<string, unknown> }
    Object.assign(root.owner, { root, self: root.owner, shared: root.shared })
    const read = copy(root)
    t.is(read.owner.root, read)
    t.is(read.owner.self, read.owner)
    t.is(read.owner.shared, read.shared)
    const withoutFields = earlier.unpack(earlier.pack(root))
    // Release 0.2 wrote a subclass of Map as an object.
    equal(
      t,
      earlier.unpack(encodeValue(root)),
      kind === 'a subclass of Map' ? { ...root, owner: new Map() } : withoutFields,
    )
    equal(t, decodeValue(earlier.pack(root)), withoutFields)
  })
}

test('encodeValue finds fields at any depth', t => {
  const error = new FormError('no')
  class Form {
    toJSON = () => ({ error })
  }
  const found = [
    copy({ list: [error] }).list[0],
    ...copy(new Set([error])),
    ...copy(new Map([[error, 1]])).keys(),
    ...copy(new Map([[1, error]])).values(),
    copy(new Error('outer', { cause: error })).cause,
    copy(Object.assign(/x/, { error })).error,
    Reflect.get(copy(new Form()), 'error'),
  ]
  for (const one of found) t.deepEqual([one instanceof Error, one.message, { ...one }], [true, 'no', { ...error }])
})

test('encodeValue stores no field that toJSON hides, and adds nothing to values without fields', t => {
  class Discreet extends FormError {
    toJSON = () => 'no'
  }
  const value = [new Discreet(), new Map([[1, /x/]]), new Set([1]), Object.assign(new Error('no'), { name: 'Named' })]
  t.deepEqual(encodeValue(value), earlier.pack(value))
})

test('encodeValue leaves out only the fields that it cannot encode', t => {
  const error = Object.assign(new Error('no'), { status: 400, rule: { kind: Symbol() }, toString: () => '' })
  Object.defineProperty(error, 'body', { enumerable: true, get: () => JSON.parse('') })
  t.deepEqual(Object.entries(copy(error)), [['status', 400]])
})

test('decodeValue reads the stored form of fields, and refuses every part of it', t => {
  const bytes = Buffer.from('c90000000f69' + '9193d67000000001a16e01' + '00000000' + 'd6690000000180', 'hex')
  const value = Object.assign(new Map(), { n: 1 })
  t.deepEqual(encodeValue(value), bytes)
  equal(t, decodeValue(bytes), value)
  for (const end of bytes.keys()) t.throws(() => decodeValue(bytes.subarray(0, end)), { instanceOf: ProtocolError })
})

test('commit writes an Error when a field has changed, and not when it was only read', async t => {
  const [one, two] = twoManagers()
  const { id } = one.sessions.create({ attributes: [['error', new FormError('no')]] })
  const session = two.sessions.find(id)!
  const { details } = session.get<FormError>('error')!
  t.is(two.sessions.commit(session), undefined)
  details.push({ field: 'name' })
  await two.sessions.commit(session)
  t.deepEqual(one.sessions.find(id)?.get<FormError>('error')?.details, [{ field: 'email' }, { field: 'name' }])
})
