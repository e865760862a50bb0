import test from 'ava'
import * as fc from 'fast-check'
import {
  box,
  defineClass,
  itemsOf,
  type JavaNumberType,
  javaList,
  javaMap,
  javaObject,
  javaString,
  unbox,
} from '../../../../lib/integrations/tomcat/java/classes.js'
import { restore, store } from '../../../../lib/integrations/tomcat/java/stored-value.js'
import { JavaReader } from '../../../../lib/integrations/tomcat/java/stream-reader.js'
import { JavaWriter } from '../../../../lib/integrations/tomcat/java/stream-writer.js'
import { toJava } from '../../../../lib/integrations/tomcat/java/to-java.js'
import { toJavaScript } from '../../../../lib/integrations/tomcat/java/to-javascript.js'
import type { JavaNode } from '../../../../lib/integrations/tomcat/java/tree.js'
import { unwrapJava } from '../../../../lib/integrations/tomcat/java/unwrap-java.js'
import { dataIn, vector, vectorNames } from './vectors.js'

const read = (bytes: Buffer): JavaNode => new JavaReader(bytes).object() ?? null
const written = (node: JavaNode): Buffer => new JavaWriter().write(node).done()
const java = (value: unknown, old: JavaNode = null, types: Record<string, JavaNumberType> = {}): JavaNode =>
  toJava(value, { name: 'a', old, types: new Map(Object.entries(types)) })
const ITEM = defineClass('shop.Item', '1', { n: 'I', next: 'Lshop/Item;' })

test('every stream of Java is written again byte for byte', t => {
  const streams = [
    ...vectorNames(/^ser_(?!blockdata)/).map(vector),
    ...vectorNames(/^(session|backup|lazymap|replmap|rpc|static_service)_/).map(name => dataIn(name).message),
  ]
  t.true(streams.length > 90)
  for (const stream of streams) t.true(written(read(stream)).equals(stream))
})

test('values become what Java itself writes', t => {
  for (const name of vectorNames(
    /^ser_(string_(ascii|empty|unicode)|bool|byte|date|double|float|int|long|short|null|arraylist$)/,
  )) {
    const node = read(vector(name))
    t.deepEqual(written(java(toJavaScript(node), node)), vector(name), name)
  }
  // Its bytes differ, because Java has the same object twice in it.
  const map = read(vector('ser_hashmap'))
  t.deepEqual(restore(store(java(toJavaScript(map)))), map)
  t.is(toJavaScript(read(vector('ser_string_unicode'))), 'héllo € 😀 \0 end')
})

test('a value of JavaScript comes back from Java', async t => {
  const { value } = fc.letrec(tie => ({
    value: fc.oneof(
      { maxDepth: 3 },
      fc.string({ unit: fc.nat(0xffff).map(unit => String.fromCharCode(unit)) }),
      fc.constantFrom<unknown>(null, true, false, 2n ** 60n, 'ä'.repeat(40_000)),
      fc.maxSafeInteger(),
      fc.double().filter(number => number !== 0),
      fc.date({ noInvalidDate: true }),
      fc.uint8Array().map(bytes => Buffer.from(bytes)),
      fc.array(tie('value')),
      fc.dictionary(fc.stringMatching(/^[a-d]{0,3}$/), tie('value'), { noNullPrototype: true }),
      tie('value').map(one => new Map([[1, one]])),
    ),
  }))
  await fc.assert(fc.property(value, one => void t.deepEqual(toJavaScript(restore(store(java(one)))), one)))
})

test('a number keeps its type, or is refused', t => {
  const typesOf = (node: JavaNode): string => String((itemsOf(node) ?? [node]).map(one => unbox(one)?.type))
  const mixed = javaList([box('short', 1), box('double', 2.5), box('long', 3n)])
  t.is(typesOf(java([1, 2 ** 31, 0.5, 1n, 2 ** 53])), 'int,long,double,long,double')
  t.is(typesOf(java([4, 5, 6], mixed)), 'short,double,long')
  t.is(typesOf(java([2.5, 3], mixed)), 'double,long')
  t.is(typesOf(java([1, 2.5, 3, 4, 0.5], mixed)), 'short,double,long,long,double')
  t.is(typesOf(java(0.5, box('int', 1), { a: 'double' })), 'double')
  t.deepEqual(java([{ id: 1 }], null, { 'a.id': 'long' }), javaList([javaMap([[javaString('id'), box('long', 1n)]])]))
  for (const [value, type] of [
    [0.5, 'int'],
    [2 ** 31, 'int'],
    [128, 'byte'],
    [2n ** 63n, 'long'],
    [1e39, 'float'],
  ] as const) {
    t.throws(() => java(value, box(type, 0)), { message: new RegExp(`^a does not fit the Java type ${type}`) })
  }
})

test('a value never chooses its class', t => {
  const old = javaList([1, 2].map(n => javaObject(ITEM, { values: [n, null] })))
  const [, second] = toJavaScript(old) as object[]
  t.deepEqual(second, { javaClass: 'shop.Item', fields: { n: 2, next: null }, items: [] })
  t.deepEqual(store(java([second], old)), store(javaList([itemsOf(old)?.[1] ?? null])))
  t.throws(() => java([{ ...second, javaClass: 'shop.Other' }], old), { message: /changed or made in JavaScript/ })
  const copy = (value: unknown): JavaNode =>
    toJava(value, { name: 'b', old: null, others: () => [old], types: new Map() })
  t.deepEqual(toJavaScript(copy(second)), second)
  t.throws(() => copy({ ...second, fields: { n: 3, next: null } }), { message: /changed or made in JavaScript/ })
  const cycle: unknown[] = []
  cycle.push(cycle)
  for (const value of [second, new Set(), /x/, new Date(Number.NaN), cycle])
    t.throws(() => java(value), { name: 'TypeError' })
})

test('cycles, depth and repeated objects have limits', t => {
  const item = javaObject(ITEM)
  item.parts.push({ values: [1, item] })
  t.like(toJavaScript(restore(store(item))), { fields: { next: { fields: { next: { fields: { n: 1 } } } } } })
  let doubled: JavaNode = javaString('x'.repeat(1_000))
  for (let n = 0; n < 60; n++) doubled = javaList([doubled, doubled])
  const [left, right] = toJavaScript(restore(store(doubled))) as unknown[]
  t.true(Array.isArray(left) && left === right)
  t.deepEqual(toJavaScript(doubled, { isTree: true }), { javaClass: 'java.util.ArrayList', fields: {}, items: [] })
  t.throws(() => read(Buffer.from(`aced0005${'73'.repeat(100_000)}`, 'hex')), { message: /nested deeper than 200/ })
  t.throws(() => new JavaReader(written(doubled), 100).object(), { message: /too many values/ })
  const ownParent = defineClass('A', '1')
  ownParent.parent = ownParent
  t.throws(() => read(written(ownParent)), { message: /no class where one belongs/ })
})

test('a value that Java gave up is skipped, and the stream goes on', t => {
  const body = (node: JavaNode): Buffer => written(node).subarray(4)
  const shared = javaString('next')
  const unfinished = written(javaObject(ITEM, { values: [1] }))
  const reader = new JavaReader(
    Buffer.concat([unfinished, Buffer.of(0x7b), body(javaString('why')), body(javaList([shared, shared]))]),
  )
  t.is(reader.object(), undefined)
  t.deepEqual(toJavaScript(reader.object()!), ['next', 'next'])
})

test('unwrapJava reads common classes of the JDK', t => {
  const groups = toJavaScript(read(vector('ser_jdk_classes'))) as Record<string, unknown[]>
  const expected = {
    lists: Array(7).fill(['x']),
    sets: Array(5).fill(new Set(['x'])),
    maps: Array(6).fill(new Map([['a', 1]])),
    others: ['12.50', '-0.05', '0', '1e3', 10n, '00000000-0000-0001-ffff-fffffffffffe', '2020-01-02', new Date(-1_500)],
    unknown: ['PT0S', null, 1],
  }
  for (const [name, values] of Object.entries(expected)) t.deepEqual(groups[name]?.map(unwrapJava), values, name)
})
