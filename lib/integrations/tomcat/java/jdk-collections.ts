import { Buffer } from 'node:buffer'
import { ByteWriter } from '../bytes.js'
import { bucketsFor, defineClass, javaList, javaMap, javaObject, javaString, WRITES } from './classes.js'
import { classNameOf, plainOf } from './to-javascript.js'
import {
  type JavaArray,
  type JavaContent,
  type JavaNode,
  type JavaObject,
  type JavaPart,
  ownValue,
  valuesOf,
  writtenBy,
} from './tree.js'

const HASH_SET = defineClass('java.util.HashSet', 'ba44859596b8b734', {}, WRITES)
/** The field `tag` of a `java.util.CollSer`, which stands for `List.of`, `Set.of` and `Map.of`. */
export const IMMUTABLE: Readonly<Record<number, CollectionKind>> = { 1: 'list', 2: 'set', 3: 'map', 4: 'list' }
/** A wrapper has its collection in one of these fields. */
const WRAPPER = /^java\.util\.(Collections\$(Unmodifiable|Synchronized)\w+|Arrays\$ArrayList)$/

type CollectionKind = 'list' | 'set' | 'map'

/** A collection of the JDK. Its content are its elements. For a map, keys and values take turns. */
interface JdkCollection {
  readonly kind: CollectionKind
  readonly content: readonly JavaNode[]
  /** The class of its elements or keys, if it is a collection for one enum. */
  readonly keySample?: JavaNode | undefined
  /** An object like it with other content. Returns a sentence if the class cannot hold that. */
  with(content: readonly JavaNode[]): JavaObject | string
}

type Maker = (model: JavaObject, content: readonly JavaNode[]) => JavaObject | string

const ints = (...values: number[]): Buffer => values.reduce((output, one) => output.int(one), new ByteWriter()).done()
const pairsIn = (content: readonly JavaNode[]): [JavaNode, JavaNode][] =>
  Array.from({ length: content.length >> 1 }, (_, at) => [content[2 * at] ?? null, content[2 * at + 1] ?? null])

/** The model with another first part. Its fields stay, unless they are given. */
function like(
  { type, parts: [first, ...rest] }: JavaObject,
  written: JavaContent[],
  values = first?.values ?? [],
): JavaObject {
  return javaObject(type, { values, written }, ...rest)
}

const sized: Maker = (model, content) => like(model, [ints(content.length), ...content])

const hashSet: Maker = (model, content) => {
  const loadFactor = 0x3f400000
  return like(model, [ints(bucketsFor(content.length), loadFactor, content.length), ...content])
}

const hashMap: Maker = (model, content) => {
  const { values, written = [] } = javaMap(pairsIn(content)).parts[0] as JavaPart
  return like(model, [...written], values)
}

const withoutNull =
  (make: Maker): Maker =>
  (model, content) =>
    content.includes(null) ? 'cannot hold null' : make(model, content)

/** Java does not sort when it reads. Only the natural order of strings and numbers is known here. */
function sorted(comparator: unknown, groups: readonly (readonly JavaNode[])[]): JavaNode[] | string {
  const keys = groups.map(([key = null]) => key)
  const isKnown = keys.every(
    key => key !== null && typeof plainOf(key) !== 'object' && classNameOf(key) === classNameOf(keys[0] ?? key),
  )
  if (comparator !== null || !isKnown) return 'has an order that only Java knows'
  const keyOf = ([key]: readonly JavaNode[]): string => plainOf(key) as string
  return groups.toSorted((a, b) => Number(keyOf(a) > keyOf(b)) - Number(keyOf(a) < keyOf(b))).flat()
}

const treeSet: Maker = (model, content) => {
  const all = sorted(
    writtenBy(model)[0],
    content.map(one => [one]),
  )
  return typeof all === 'string' ? all : like(model, [null, ints(all.length), ...all])
}

const treeMap: Maker = (model, content) => {
  const all = sorted(ownValue(model, 'comparator'), pairsIn(content))
  return typeof all === 'string' ? all : like(model, [ints(all.length / 2), ...all])
}

/** The model with an array of the same class in one field. */
function inArray(model: JavaObject, name: string, content: readonly JavaNode[], count?: string): JavaObject {
  const values = valuesOf(model)
  values.set(name, { ...(values.get(name) as JavaArray), items: [...content] })
  if (count !== undefined) values.set(count, content.length)
  const [first, ...rest] = model.parts
  return javaObject(model.type, { ...first, values: [...values.values()] }, ...rest)
}

function arrayIn(model: JavaObject, name: string): JavaNode[] {
  const array = valuesOf(model).get(name)
  return typeof array === 'object' && array?.kind === 'array' && Array.isArray(array.items) ? array.items : []
}

const objectsIn = (model: JavaObject): JavaNode[] =>
  writtenBy(model).filter((one): one is JavaNode => !Buffer.isBuffer(one))
const fieldValues = (model: JavaObject): JavaNode[] => [...valuesOf(model).values()] as JavaNode[]

/** By the name of the class after `java.util.`: its kind, how it is made, and where its content is. */
const COLLECTIONS: readonly (readonly [RegExp, CollectionKind, Maker, ((model: JavaObject) => JavaNode[])?])[] = [
  [/^(LinkedList|concurrent\.CopyOnWriteArrayList)$/, 'list', sized],
  [/^ArrayDeque$/, 'list', withoutNull(sized)],
  [
    /^(Vector|Stack)$/,
    'list',
    (model, content) => inArray(model, 'elementData', content, 'elementCount'),
    model => arrayIn(model, 'elementData').slice(0, Number(valuesOf(model).get('elementCount'))),
  ],
  [/^(Linked)?HashSet$/, 'set', hashSet],
  [/^TreeSet$/, 'set', treeSet, model => objectsIn(model).slice(1)],
  [
    /^EnumSet\$SerializationProxy$/,
    'set',
    withoutNull((model, content) => inArray(model, 'elements', content)),
    model => arrayIn(model, 'elements'),
  ],
  [/^LinkedHashMap$/, 'map', hashMap],
  [/^TreeMap$/, 'map', treeMap],
  [/^EnumMap$/, 'map', (model, content) => like(model, [ints(content.length / 2), ...content])],
  [
    /^Hashtable$/,
    'map',
    withoutNull((model, content) => like(model, [ints(bucketsFor(content.length), content.length / 2), ...content])),
  ],
  [
    /^concurrent\.ConcurrentHashMap$/,
    'map',
    withoutNull((model, content) => like(model, [...content, null, null])),
    model => objectsIn(model).slice(0, -2),
  ],
  // These classes hold a fixed number of elements. They are private, so Java code knows them only as List, Set or Map.
  [/^Collections\$(Empty|Singleton)List$/, 'list', (_, content) => javaList(content), fieldValues],
  [/^Collections\$(Empty|Singleton)Set$/, 'set', (_, content) => hashSet(emptySet(), content), fieldValues],
  [/^Collections\$(Empty|Singleton)Map$/, 'map', (_, content) => javaMap(pairsIn(content)), fieldValues],
]

/** An empty `HashSet`. */
export function emptySet(): JavaObject {
  return hashSet(javaObject(HASH_SET), []) as JavaObject
}

/** Undefined if the object is no collection that can be written. ArrayList and HashMap are left to `classes.ts`. */
export function collectionOf(model: JavaObject): JdkCollection | undefined {
  const [, name] = /^java\.util\.(.*)/.exec(model.type.name) ?? []
  const immutable = name === 'CollSer' ? IMMUTABLE[Number(ownValue(model, 'tag'))] : undefined
  const [, kind = immutable, make = withoutNull(sized), contentOf = objectsIn] =
    COLLECTIONS.find(([pattern]) => pattern.test(name ?? '')) ?? []
  if (kind === undefined) return undefined
  const type = ownValue(model, 'elementType') ?? ownValue(model, 'keyType')
  const keySample: JavaNode | undefined =
    typeof type === 'object' && type?.kind === 'classObject'
      ? { kind: 'enum', type: type.type, name: javaString('') }
      : undefined
  return { kind, content: contentOf(model), keySample, with: content => make(model, content) }
}

/** The collection in a wrapper such as that of `Collections.unmodifiableList`. Undefined for other objects. */
export function wrappedBy(model: JavaObject): JavaNode | undefined {
  if (!WRAPPER.test(model.type.name)) return undefined
  const values = valuesOf(model)
  const inner = values.get('c') ?? values.get('m') ?? values.get('a')
  return typeof inner === 'object' ? inner : undefined
}
