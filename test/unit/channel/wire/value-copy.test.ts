import assert from 'node:assert/strict'
import { runInNewContext } from 'node:vm'
import test from 'ava'
import * as fc from 'fast-check'
import { Packr } from 'msgpackr'
import { decodeValue, encodeValue, objectsIn } from '../../../../lib/channel/wire/value-codec.js'
import { NESTING_MAX, type ValueLimits } from '../../../../lib/channel/wire/value-limits.js'
import { JSON_CODEC, OWN_CODEC } from '../../../../lib/sessions/session/session-codec.js'
import { anyText } from '../../../helpers/any-text.js'
import { equal } from '../../../helpers/equal.js'
import { EXCESSIVE, nested } from '../../../helpers/excessive-values.js'

type Encode = (value: unknown, limits: ValueLimits) => Uint8Array
/** A value, and what it must be read as. */
type Pair = readonly [given: unknown, expected: unknown]

const LIMITS = { bytesMax: 2 ** 20, subject: () => 'It' }
const ENCODERS: Record<string, Encode> = { 'a map': encodeValue, 'a session': OWN_CODEC.encode }
/** How earlier releases read a value. */
const earlier = new Packr({ structuredClone: true, moreTypes: true, mapsAsObjects: false })
const inMap = <T>(value: T): T => decodeValue(encodeValue(value, LIMITS)) as T
const inSession = <T>(value: T): T => decodeValue(OWN_CODEC.encode(value, LIMITS)) as T

const ARRAYS = [Int8Array, Uint8Array, Uint8ClampedArray, Int16Array, Uint32Array, Float32Array, BigInt64Array]
const NAMES = ['__proto__', 'constructor', 'toJSON', 'toString', 'hasOwnProperty', 'valueOf', 'a', '0', 'TypeError']
const subclassOf = <T extends object>(Base: T): T => class extends (Base as ObjectConstructor) {} as unknown as T

const pairs = fc.letrec<{ pair: Pair }>(tie => {
  const name = fc.oneof(fc.constantFrom(...NAMES), anyText())
  const [list, entries] = [
    fc.array(tie('pair'), { maxLength: 3 }),
    fc.array(fc.tuple(name, tie('pair')), { maxLength: 3 }),
  ]
  const bytes = fc.uint8Array({ minLength: 24, maxLength: 24 })
  const same = fc.oneof(anyText(), fc.integer(), fc.boolean(), fc.date({ noInvalidDate: true }), fc.bigInt())
  const side = (items: Pair[], at: 0 | 1): unknown[] => items.map(pair => pair[at])
  const named = (items: [string, Pair][], at: 0 | 1) => items.map(([key, pair]) => [key, pair[at]] as const)
  const both = (make: (at: 0 | 1, typeOf: <T extends object>(Base: T) => T) => unknown): Pair => [
    make(0, subclassOf),
    make(1, Base => Base),
  ]
  return {
    pair: fc.oneof(
      { maxDepth: 4 },
      same.map((value): Pair => [value, value]),
      fc.constantFrom<Pair>([null, null], [undefined, undefined], [new String('tea'), 'tea'], [/a/g, /a/g]),
      fc
        .tuple(fc.constantFrom(...ARRAYS, DataView), bytes)
        .map(([Type, { buffer }]) =>
          both((at, typeOf) => Reflect.construct(typeOf(Type), at ? [buffer.slice(8)] : [buffer, 8])),
        ),
      bytes.map(
        (all): Pair => [Object.setPrototypeOf(Buffer.from(all), Object.create(Buffer.prototype)), Buffer.from(all)],
      ),
      bytes.map(({ buffer }): Pair => [buffer, buffer]),
      list.map(items => both((at, typeOf) => typeOf(Array).from(side(items, at)))),
      list.map(items => both(at => [side(items, at)].flatMap(one => [one, one]))),
      tie('pair').map(pair => both((at, typeOf) => new (typeOf(Set))([pair[at]]))),
      tie('pair').map((pair): Pair => [Object.create({ constructor: Promise, toJSON: () => pair[0] }), pair[1]]),
      entries.map(items => both(at => Object.fromEntries(named(items, at)))),
      entries.map(items => both((at, typeOf) => new (typeOf(Map))(named(items, at)))),
      tie('pair').map(pair =>
        both((at, typeOf) => Object.assign(new (typeOf(Error))('no', { cause: 1 }), { detail: pair[at] })),
      ),
    ),
  }
}).pair

const WRAPPERS: Record<string, (inner: unknown) => object> = {
  arrays: inner => [inner],
  objects: inner => ({ inner }),
  Maps: inner => new Map([[inner, 1]]),
  Sets: inner => new Set([inner]),
  causes: cause => Object.assign(new Error('no', { cause }), { status: 400 }),
  fields: inner => Object.assign(/a/, { inner }),
}

const CONTAINERS: Record<string, () => object> = {
  array: () => [],
  object: () => ({}),
  Map: () => new Map(),
  Set: () => new Set(),
  Error: () => new Error('no'),
  RegExp: () => /a/,
}

function link(owner: object, place: number, part: object): void {
  if (owner instanceof Map) owner.set(part, place)
  else if (owner instanceof Set) owner.add(part)
  else Reflect.set(owner, place, part)
}

/** The type of each object, and the numbers of its parts. */
function outlineOf(root: unknown): string {
  const all = [...objectsIn(root)]
  const partsOf = (one: object) => (one instanceof Map || one instanceof Set ? [...one.keys()] : Object.values(one))
  return all.map(one => `${one.constructor.name} ${partsOf(one).map(part => all.indexOf(part))}`).join('; ')
}

for (const [place, encode] of Object.entries(ENCODERS)) {
  test(`in ${place}, each accepted value can be read, and a limit refuses only what exceeds it`, async t => {
    const property = fc.property(pairs, ([given, expected]) => {
      const bytes = encode(given, LIMITS)
      assert.deepEqual(decodeValue(new Uint8Array(bytes)), expected)
      earlier.unpack(Buffer.from(bytes))
      assert.deepEqual(encode(given, { bytesMax: bytes.length }), bytes)
      assert.throws(() => encodeValue(given, { bytesMax: encodeValue(given).length - 1 }), {
        code: 'MESSAGE_TOO_LARGE',
      })
    })
    await t.notThrowsAsync(fc.assert(property, { numRuns: 1_000 }))
  })

  test(`in ${place}, each graph with a cycle can be read, and keeps all its objects`, async t => {
    const node = fc.tuple(fc.constantFrom(...Object.keys(CONTAINERS)), fc.array(fc.nat(), { maxLength: 3 }))
    const property = fc.property(fc.array(node, { minLength: 1, maxLength: 12 }), plan => {
      const nodes = plan.map(([kind]) => CONTAINERS[kind]!())
      for (const [at, [, targets]] of plan.entries())
        for (const [place, target] of targets.entries()) link(nodes[at]!, place, nodes[target % nodes.length]!)
      nodes.push(nodes)
      assert.equal(outlineOf(decodeValue(encode(nodes, LIMITS))), outlineOf(nodes))
    })
    await t.notThrowsAsync(fc.assert(property, { numRuns: 500 }))
  })

  test(`in ${place}, an error that is within its own cause stays an error`, t => {
    const cause: { error?: Error } = {}
    cause.error = new AggregateError([cause], 'no', { cause })
    const error = decodeValue(encode(cause.error, LIMITS)) as AggregateError
    t.deepEqual([error instanceof AggregateError, error.message, error.errors[0] === error.cause], [true, 'no', true])
    t.is((error.cause as typeof cause).error, error)
  })

  test(`in ${place}, an error keeps any name, and what could not be read is refused`, t => {
    for (const name of NAMES) {
      const error = decodeValue(encode(Object.assign(new Error('no'), { name }), LIMITS)) as Error
      t.deepEqual([error instanceof Error, error.name, error.message], [true, name, 'no'])
    }
    const Float16 = Reflect.get(globalThis, 'Float16Array')
    const refused = [
      new RegExp(`[${String.fromCharCode(0xd800)}-\ue000]`),
      Symbol(),
      ...(Float16 ? [new Float16(1)] : []),
    ]
    for (const value of refused) t.throws(() => encode([value], LIMITS))
  })

  test(`in ${place}, the objects of another realm keep their types`, t => {
    const source =
      '({ list: [new Date(5), /a/g, new Set([1]), Float64Array.of(1.5)], map: new Map([[1, new ArrayBuffer(2)]]) })'
    const list = [new Date(5), /a/g, new Set([1]), Float64Array.of(1.5)]
    equal(t, decodeValue(encode(runInNewContext(source), LIMITS)), { list, map: new Map([[1, new ArrayBuffer(2)]]) })
  })

  test(`in ${place}, a value can be nested up to the limit`, t => {
    for (const [kind, wrap] of Object.entries(WRAPPERS)) {
      t.is(objectsIn(decodeValue(encode(nested(NESTING_MAX, wrap), LIMITS))).size, NESTING_MAX, kind)
      const message = 'It exceeds the limit of 256 levels of nesting'
      t.throws(() => encode(nested(NESTING_MAX + 1, wrap), LIMITS), { code: 'MESSAGE_TOO_LARGE', message }, kind)
    }
  })

  test(`in ${place}, long names and numbers count toward the limit`, t => {
    const name = 'x'.repeat(100_000)
    const shapes = Array.from({ length: 5_000 }, (_, at) => ({ [name]: 1, [`n${at % 100}`]: 1 }))
    for (const value of [{ [name.repeat(11)]: 1 }, shapes, 1n << 100_000_000n])
      t.throws(() => encode(value, LIMITS), { code: 'MESSAGE_TOO_LARGE' })
    // The names of similar objects are stored once.
    t.notThrows(() =>
      encode(
        Array.from({ length: 100_000 }, () => ({ isSubscribedToTheWeeklyNewsletter: true })),
        LIMITS,
      ),
    )
  })
}

for (const [place, encode] of Object.entries({ ...ENCODERS, JSON: JSON_CODEC.encode })) {
  test(`in ${place}, a value beyond a limit is refused before it is encoded`, t => {
    for (const [kind, [unit, make]] of Object.entries(EXCESSIVE)) {
      // JSON calls `toJSON` only once for each place.
      if (place === 'JSON' && kind === 'a toJSON without end') continue
      t.throws(
        () => encode(make(), LIMITS),
        { code: 'MESSAGE_TOO_LARGE', message: new RegExp(`^It .* ${unit}$`) },
        kind,
      )
    }
    let calls = 0
    const get = (): string => 'x'.repeat(100_000 + ++calls)
    const lazy = Array.from({ length: 1_000 }, () => Object.defineProperty({}, 'text', { get, enumerable: true }))
    t.throws(() => encode(lazy, LIMITS), { code: 'MESSAGE_TOO_LARGE' })
    t.true(calls <= 22, `${calls} calls of the getter`)
  })
}

test('only a session calls the toJSON of plain objects and arrays, with the result of JSON', t => {
  const hide = function (this: Record<string, unknown>): object {
    const { hash, ...rest } = this
    return rest
  }
  const user = { name: 'ann', hash: 'secret', toJSON: hide }
  const inherited = Object.assign(Object.create({ toJSON: hide }), { hash: 'secret' })
  const hidden = Object.defineProperty({ hash: 'secret' }, 'toJSON', { value: hide })
  const list = Object.assign(['secret'], { toJSON: () => 'none' })
  const cyclic: Record<string, unknown> = { toJSON: hide }
  cyclic.hash = ['secret', cyclic]
  for (const value of [user, inherited, hidden, list, cyclic, { users: [user, user] }]) {
    t.is(JSON.stringify(inSession(value)), JSON.stringify(value))
    t.true(Buffer.from(encodeValue(value)).includes('secret'))
  }
  const loop: unknown[] = [new Map([[1, user]]), Object.assign(new Error(), { user })]
  loop.push(loop)
  t.false(Buffer.from(OWN_CODEC.encode(loop)).includes('secret'))
})

test('a session copies an object that appears twice, and a map does not', t => {
  const shared = [{ street: 'Old Street' }, [1], new Date(5), new Map([[1, 2]]), Buffer.of(1), new Error('no')]
  for (const part of shared) {
    for (const value of [
      [part, part],
      [part, part, Object.assign(new Error(), { status: 400 })],
    ]) {
      const [session, map] = [inSession(value), inMap(value)]
      t.deepEqual([session[0] === session[1], map[0] === map[1]], [false, true])
      equal(t, session, map)
    }
  }
})

test('a session keeps the references of a value that has a cycle, or whose copy would exceed a limit', t => {
  const part = {}
  const loop: unknown[] = []
  loop.push(loop)
  class Own {
    toJSON = () => ({ self: this })
  }
  const deep = nested(200)
  const reasons = {
    cycle: loop,
    'cycle through toJSON': new Own(),
    size: nested(40, inner => [inner, inner]),
    'size of the encoding': Array(1_000).fill(Array(200).fill(0.5)),
    nesting: [deep, nested(100, inner => [inner === 1 ? deep : inner])],
  }
  for (const [kind, reason] of Object.entries(reasons)) {
    const [first, second] = inSession([part, part, reason])
    t.is(first, second, kind)
  }
})

test('an object that cannot be encoded is refused, even if a field of an error had it first', t => {
  const rule = { kind: Symbol() }
  for (const encode of Object.values(ENCODERS))
    t.throws(() => encode([Object.assign(new Error(), { rule }), rule], LIMITS), { message: /symbol/ })
})
