import test from 'ava'
import * as fc from 'fast-check'
import sinon from 'sinon'
import {
  box,
  defineClass,
  javaList,
  javaMap,
  javaObject,
  javaString,
  WRITES,
} from '../../../../lib/integrations/tomcat/java/classes.js'
import { collectionOf, emptySet } from '../../../../lib/integrations/tomcat/java/jdk-collections.js'
import { JDK_VALUES } from '../../../../lib/integrations/tomcat/java/jdk-values.js'
import { restore, type StoredValue, store } from '../../../../lib/integrations/tomcat/java/stored-value.js'
import type { JavaNode, JavaObject } from '../../../../lib/integrations/tomcat/java/tree.js'
import { unwrapJava } from '../../../../lib/integrations/tomcat/java/unwrap-java.js'
import { actionOf } from '../../../../lib/integrations/tomcat/sessions/delta.js'
import { JAVA_CODEC } from '../../../../lib/integrations/tomcat/sessions/java-codec.js'
import { JavaSession } from '../../../../lib/integrations/tomcat/sessions/java-session.js'
import { JavaValues } from '../../../../lib/integrations/tomcat/sessions/java-values.js'
import { BrokenStateError, decodeState, encodeState } from '../../../../lib/integrations/tomcat/sessions/state.js'
import { JSON_CODEC } from '../../../../lib/sessions/session/session-codec.js'

// biome-ignore lint/suspicious/noExplicitAny: the values have generated types.
type Value = any

const ENTITY = defineClass('shop.Entity', '1', { n: 'I', left: 'Ljava/lang/Object;', right: 'Ljava/lang/Object;' })
const BAG = defineClass('shop.Bag', '1', {}, WRITES)
const values = new JavaValues(JAVA_CODEC, new Map())
const read = (stored: StoredValue): Value => JAVA_CODEC.decode(values.encoded('a', stored))
const write = (value: unknown, old: StoredValue): StoredValue | undefined =>
  values.stored('a', JAVA_CODEC.encode(value), old, [old])

const KINDS = ['entity', 'list', 'object', 'Map', 'bag'] as const
const plans = fc.array(fc.tuple(fc.constantFrom(...KINDS), fc.nat(), fc.nat()), { minLength: 1, maxLength: 40 })

/** Entities refer to anything, and the containers to entities. The first entity is the root, and has the number `n`. */
function graphOf(plan: readonly (readonly [(typeof KINDS)[number], number, number])[], n: number): JavaNode {
  const nodes = plan.map(() => ({}) as JavaObject)
  const kindAt = (at: number) => (at === 0 ? 'entity' : plan[at]?.[0])
  const entities = nodes.filter((_, at) => kindAt(at) === 'entity')
  for (const [at, [, left, right]] of plan.entries()) {
    const targets = kindAt(at) === 'entity' ? nodes : entities
    const [a, b] = [left, right].map(one => targets[one % targets.length]) as [JavaObject, JavaObject]
    const node = {
      entity: () => javaObject(ENTITY, { values: [at === 0 ? n : at, a, b] }),
      list: () => javaList([a, box('short', at), b]),
      object: () =>
        javaMap([
          [javaString('a'), a],
          [javaString('b'), b],
        ]),
      Map: () =>
        javaMap([
          [a, box('long', 1n)],
          [box('long', 2n), b],
        ]),
      bag: () => javaObject(BAG, { values: [], written: [Buffer.of(at), a, b] }),
    }[kindAt(at) ?? 'entity']()
    Object.assign(nodes[at] as JavaObject, node)
  }
  return nodes[0] as JavaObject
}

test('a change in a graph leaves its other objects and all references as they are', async t => {
  await fc.assert(
    fc.property(plans, plan => {
      const old = store(graphOf(plan, 0))
      const root = read(old)
      root.fields.n = -1
      t.is(write(root, old), store(restore(store(graphOf(plan, -1)))))
    }),
    { numRuns: Number(process.env['FUZZ_RUNS'] ?? 150) },
  )
})

function chainOf(length: number): JavaNode {
  let last: JavaNode = null
  for (let n = 0; n < length; n++) last = javaObject(ENTITY, { values: [n, last, null] })
  return last
}

test('a chain of any length is kept. JavaScript sees its first 500 objects, and can change it if these are all', t => {
  const long = store(chainOf(50_000))
  t.is(store(restore(long)), long)
  let depth = 0
  for (let one = read(long); one.fields.n !== undefined; one = one.fields.left) depth++
  t.is(depth, 500)
  t.throws(() => write(read(long).fields.left, long), { message: /too large or too deep/ })
  const short = store(chainOf(500))
  t.is(write(read(short), short), short)
})

test('with JSON, shared objects are repeated, and unchanged ones go back as they came', t => {
  const json = new JavaValues(JSON_CODEC, new Map())
  const bag = javaObject(BAG, { values: [], written: [Buffer.of(1), graphOf([['entity', 0, 0]], 1)] })
  const old = store(javaList([bag, bag]))
  const [first, second] = JSON_CODEC.decode(json.encoded('a', old)) as Value
  t.deepEqual(first, second)
  t.deepEqual(first.items[1].fields.left, { javaClass: 'shop.Entity', fields: {}, items: [] })
  t.is(json.stored('a', JSON_CODEC.encode([second]), old, []), store(javaList([bag])))
})

function stateOf(...attributes: readonly JavaNode[]): Buffer {
  return encodeState(
    attributes.map((node, at) => {
      const session = new JavaSession(`${String(at).repeat(32)}.java1`, 1, 60)
      session.apply(actionOf('attribute', store(node), 'a'))
      return [session, 1]
    }),
  )
}

test('the sessions behind one that cannot be read are known by their ids', t => {
  const state = stateOf(javaString('a'), javaString('broken'), javaString('c'))
  state[state.indexOf('broken') - 3] = 0
  const sessions = decodeState(state)
  t.is(sessions.next().value?.[0].fullId.at(0), '0')
  const { ids } = t.throws(() => sessions.next(), { instanceOf: BrokenStateError })
  t.deepEqual(ids, [`${'1'.repeat(32)}.java1`, `${'2'.repeat(32)}.java1`])
})

test('classes that write their fields late are read in any order', async t => {
  const late = (name: string, count: number, first: number): JavaNode =>
    javaObject(defineClass(name, '1', { a: 'I', b: 'J' }, WRITES), {
      before: Array.from({ length: count }, (_, at) => javaString(`${name}${at}`)),
      values: [first, 2n],
      written: [],
    })
  // The first field of E could also be a `null`.
  const nodes = [late('A', 5, 1), late('E', 3, 0x70000000), late('B', 1, 7), javaString('plain')]
  for (const order of await fc.sample(fc.array(fc.constantFrom(...nodes), { maxLength: 9 }), { numRuns: 60 })) {
    const sessions = [...decodeState(stateOf(...order))].flatMap(one => one?.[0].attributes.get('a') ?? [])
    t.deepEqual(sessions, order.map(store))
  }
})

const constant: JavaNode = { kind: 'enum', type: defineClass('shop.State', '0'), name: javaString('NEW') }
const row = (...nodes: JavaNode[]): JavaNode => javaMap(nodes.map((node, at) => [javaString(`key${at}`), node]))

test('a new name in a map does not get the class of another name', t => {
  const old = store(row(constant))
  t.is(write({ ...read(old), key1: 'hello' }, old), store(row(constant, javaString('hello'))))
})

test('maps that move in a list keep the classes of their values', t => {
  const rows = [row(constant), row(javaString('hi')), row(box('long', 5n)), row(box('double', 2))]
  const old = store(javaList(rows))
  t.is(write(read(old).reverse(), old), store(javaList(rows.toReversed())))
  t.is(write(read(old).slice(1), old), store(javaList(rows.slice(1))))
  const named = (name: string, node: JavaNode): JavaNode => row(javaString(name), node)
  const two = store(javaList([named('a', constant), named('b', javaString('007'))]))
  t.is(write([{ ...read(two)[1], key0: 'c' }], two), store(javaList([named('c', javaString('007'))])))
})

test('a write beside the fields of a Java object is refused', t => {
  const old = store(chainOf(1))
  const { items, ...withoutItems } = read(old)
  t.throws(() => write({ ...read(old), n: 1 }, old), { message: /set fields.n in place of n/ })
  t.throws(() => write([withoutItems], store(javaList([]))), { message: /without items/ })
})

const long = (value: number): JavaNode => box('long', BigInt(value))

test('a string in place of a Long is refused', t => {
  t.throws(() => write('6', store(long(5))), { message: /a has the Java type long, which takes a number/ })
})

for (const [what, node, change, message] of [
  ['a list of Longs', javaList([long(1)]), old => [...old, '2'], /takes a number/],
  ['a list of Longs, also a fraction', javaList([long(1)]), old => [...old, 0.5], /does not fit/],
  ['the keys of a map', javaMap([[long(1), box('int', 1)]]), old => old.set('b', 1), /takes a number/],
  ['the values of a map', javaMap([[long(1), chainOf(1)]]), old => old.set(2, { n: 1 }), /shop.Entity/],
  ['a list of objects', javaList([chainOf(1)]), old => [...old, 'tea'], /shop.Entity/],
] satisfies [string, JavaNode, (old: Value) => unknown, RegExp][])
  test(`${what}: another kind is refused in a field, and allowed outside`, t => {
    const old = store(javaObject(ENTITY, { values: [0, node, null] }))
    const entity = read(old)
    entity.fields.left = change(entity.fields.left)
    t.throws(() => write(entity, old), { message })
    t.deepEqual(read(write(change(read(store(node))), store(node)) as StoredValue), change(read(store(node))))
  })

const PRICE = JDK_VALUES.get('java.math.BigDecimal')?.write('1.50') as JavaNode
const named = (value: JavaNode): JavaNode => javaMap([[javaString('a'), value]])
const line = (id: number): JavaNode =>
  javaMap([
    [javaString('id'), long(id)],
    [javaString('name'), javaString(`n${id}`)],
  ])

for (const [what, old, value, classes] of [
  ['the same class', box('int', 5), 6, undefined],
  ['a further name', named(box('int', 5)), { a: 5, b: 'six' }, undefined],
  ['a further element of a mixed list', javaList([box('int', 5), javaString('a')]), [5, 'a', {}], undefined],
  ['a replaced value', box('int', 5), '6', /String is .* java.lang.Integer/],
  ['a further element', javaList([long(5)]), [5, 'six'], /String is .* java.lang.Long/],
  ['an element that has moved', javaList([line(1), line(2)]), [{ id: '5', name: 'n2' }], /String is .* java.lang.Long/],
  ['a further price', named(PRICE), { a: '1.50', b: '2' }, /String is .* java.math.BigDecimal/],
] satisfies [string, JavaNode, unknown, RegExp | undefined][])
  test.serial(`${what} gives ${classes ? 'one' : 'no'} warning of another class`, t => {
    const warn = sinon.stub(process, 'emitWarning')
    t.teardown(() => warn.restore())
    for (const _ of [1, 2]) values.stored(what, JAVA_CODEC.encode(value), store(old), [])
    t.is(warn.callCount, classes ? 1 : 0)
    if (classes) t.regex(String(warn.firstCall.args[0]), classes)
  })

test('in a field, the value of a new string key gets the class of the others', t => {
  const old = store(javaObject(ENTITY, { values: [0, named(PRICE), null] }))
  const entity = read(old)
  entity.fields.left.b = '1.50'
  t.deepEqual(read(write(entity, old) as StoredValue).fields.left.b, entity.fields.left.a)
})

test('a set holds a constant once, although it is added again by its name', t => {
  const constant: JavaNode = {
    kind: 'enum',
    type: defineClass('shop.Size', '0', {}),
    name: javaString('SMALL'),
  }
  const old = store(collectionOf(emptySet())?.with([constant]) as JavaNode)
  const sizes = (unwrapJava(read(old)) as Set<unknown>).add('SMALL').add('LARGE')
  const written = unwrapJava(read(write(sizes, old) as StoredValue)) as Set<Value>
  t.deepEqual(
    [...written].map(one => one.fields.name),
    ['SMALL', 'LARGE'],
  )
})

const isNumeric = (value: unknown): boolean => typeof value === 'number' || typeof value === 'bigint'

test('what Node has written itself can get any other kind', t => {
  const kinds = ['a', true, 1, 2 ** 40, 2n ** 60n, [1, 2], [1, 2, 'a'], [0.5, 2], [0.5, 2, {}], { a: 1 }, new Date(1)]
  for (const first of kinds)
    for (const second of kinds.filter(one => ![one, first].every(isNumeric))) {
      const old = values.stored('a', JAVA_CODEC.encode(first), undefined, []) as StoredValue
      if (Array.isArray(first) && Array.isArray(second) && first.length === second.length) continue
      t.deepEqual(read(write(second, old) as StoredValue), second)
    }
})

test('-0 and half of a surrogate pair stay beside a changed value', t => {
  const odd = [box('double', -0), javaString('cut\ud83d')]
  const old = store(row(box('int', 1), ...odd))
  t.deepEqual(restore(write({ ...read(old), key0: 2 }, old)), restore(store(row(box('int', 2), ...odd))))
})
