import { Buffer } from 'node:buffer'
import { ByteWriter } from '../bytes.js'
import type { JavaArray, JavaClass, JavaNode, JavaObject, JavaPart, JavaString } from './tree.js'
import { FLAG } from './tree.js'

/** Describes a class. `fields`: their signatures by name, in the order of a stream. `uid`: the serialVersionUID in hex. */
export function defineClass(
  name: string,
  uid: string,
  fields: Readonly<Record<string, string>> = {},
  { flags = FLAG.serializable, parent = null }: { flags?: number; parent?: JavaClass | null } = {},
): JavaClass {
  const signatures = new Map(Object.values(fields).map(text => [text, text.length > 1 ? javaString(text) : undefined]))
  return {
    kind: 'class',
    name,
    uid: BigInt.asIntN(64, BigInt(`0x${uid}`)),
    flags,
    fields: Object.entries(fields).map(([name, text]) => ({
      name,
      code: text.charAt(0),
      signature: signatures.get(text),
    })),
    annotation: [],
    parent,
  }
}

/** The Java types of numbers. */
export type JavaNumberType = 'byte' | 'short' | 'int' | 'long' | 'float' | 'double'

/** For a subclass of `Number`. */
export const NUMBER: { readonly parent: JavaClass } = { parent: defineClass('java.lang.Number', '86ac951d0b94e08b') }
/** For a class that has `writeObject`. */
export const WRITES: { readonly flags: number } = { flags: FLAG.serializable | FLAG.writes }
const BOXES: Readonly<Record<JavaNumberType | 'boolean', JavaClass>> = {
  byte: defineClass('java.lang.Byte', '9c4e6084ee50f51c', { value: 'B' }, NUMBER),
  short: defineClass('java.lang.Short', '684d37133460da52', { value: 'S' }, NUMBER),
  int: defineClass('java.lang.Integer', '12e2a0a4f7818738', { value: 'I' }, NUMBER),
  long: defineClass('java.lang.Long', '3b8be490cc8f23df', { value: 'J' }, NUMBER),
  float: defineClass('java.lang.Float', 'daedc9a2db3cf0ec', { value: 'F' }, NUMBER),
  double: defineClass('java.lang.Double', '80b3c24a296bfb04', { value: 'D' }, NUMBER),
  boolean: defineClass('java.lang.Boolean', 'cd207280d59cfaee', { value: 'Z' }),
}
const BOX_TYPES = new Map(Object.entries(BOXES).map(([type, { name }]) => [name, type as keyof typeof BOXES]))
const BYTES = defineClass('[B', 'acf317f8060854e0')
const STRINGS = defineClass('[Ljava.lang.String;', 'add256e7e91d7b47')
/** `java.util.Date`. */
export const DATE: JavaClass = defineClass('java.util.Date', '686a81014b597419', {}, WRITES)
const LIST = defineClass('java.util.ArrayList', '7881d21d99c7619d', { size: 'I' }, WRITES)
const MAP = defineClass('java.util.HashMap', '0507dac1c31660d1', { loadFactor: 'F', threshold: 'I' }, WRITES)

/** Whether JavaScript has a type of its own for the class with this name. */
export function isPlainClass(name: string): boolean {
  return BOX_TYPES.has(name) || ['java.lang.String', BYTES.name, DATE.name, LIST.name, MAP.name].includes(name)
}

/** The type that the class with this name holds, if it is `Integer`, `Boolean` or the like. */
export function boxTypeOf(name: string): JavaNumberType | 'boolean' | undefined {
  return BOX_TYPES.get(name)
}

/** An instance of a class. */
export function javaObject(type: JavaClass, ...parts: JavaPart[]): JavaObject {
  return { kind: 'object', type, parts }
}

/** A `String`. */
export function javaString(text: string): JavaString {
  return { kind: 'string', text }
}

/** A `String[]`. */
export function javaStrings(texts: readonly string[]): JavaArray {
  return { kind: 'array', type: STRINGS, items: texts.map(javaString) }
}

/** A `byte[]`. */
export function javaBytes({ buffer, byteOffset, length }: Uint8Array): JavaArray {
  return { kind: 'array', type: BYTES, items: Buffer.from(buffer, byteOffset, length) }
}

/** An `Integer`, a `Boolean` or the like. */
export function box(type: JavaNumberType | 'boolean', value: number | bigint): JavaObject {
  return javaObject(BOXES[type], { values: [value] })
}

/** The reverse of {@link box}. Undefined for other objects. */
export function unbox(
  node: JavaNode | undefined,
): { type: JavaNumberType | 'boolean'; value: number | bigint } | undefined {
  if (node?.kind !== 'object') return undefined
  const type = BOX_TYPES.get(node.type.name)
  const value = node.parts[0]?.values[0]
  return type === undefined || value === undefined || typeof value === 'object' ? undefined : { type, value }
}

/** A `Date`. */
export function javaDate(date: Date): JavaObject {
  return javaObject(DATE, { values: [], written: [new ByteWriter().long(date.getTime()).done()] })
}

/** The reverse of {@link javaDate}. Undefined for other objects, and beyond the range of JavaScript. */
export function dateOf(node: JavaNode): Date | undefined {
  const block = node?.kind === 'object' && node.type.name === DATE.name && node.parts[0]?.written?.[0]
  const date = Buffer.isBuffer(block) && block.length === 8 ? new Date(Number(block.readBigInt64BE())) : undefined
  return Number.isNaN(date?.getTime()) ? undefined : date
}

/** An `ArrayList`. */
export function javaList(items: readonly JavaNode[]): JavaObject {
  return javaObject(LIST, { values: [items.length], written: [new ByteWriter().int(items.length).done(), ...items] })
}

/** The reverse of {@link javaList}. Undefined for other objects. */
export function itemsOf(node: JavaNode | undefined, name: string = LIST.name): JavaNode[] | undefined {
  if (node?.kind !== 'object' || node.type.name !== name) return undefined
  return node.parts[0]?.written?.filter((one): one is JavaNode => !Buffer.isBuffer(one))
}

/** The size of a hash table for so many keys. */
export function bucketsFor(keys: number): number {
  let buckets = 16
  while (keys > buckets * 0.75) buckets *= 2
  return buckets
}

/** A `HashMap`. */
export function javaMap(entries: readonly (readonly [JavaNode, JavaNode])[]): JavaObject {
  const buckets = bucketsFor(entries.length)
  const sizes = new ByteWriter().int(buckets).int(entries.length).done()
  return javaObject(MAP, { values: [0.75, buckets * 0.75], written: [sizes, ...entries.flat()] })
}

/** The reverse of {@link javaMap}. Undefined for other objects. */
export function entriesOf(node: JavaNode | undefined): [JavaNode, JavaNode][] | undefined {
  const items = itemsOf(node, MAP.name)
  return (
    items && Array.from({ length: items.length >> 1 }, (_, at) => [items[2 * at] ?? null, items[2 * at + 1] ?? null])
  )
}
