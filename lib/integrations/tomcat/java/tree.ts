import type { Buffer } from 'node:buffer'

/** The content of a stream of Java Object Serialization, as data that can be written again unchanged. Nothing in it is ever run. */
export type JavaNode = JavaString | JavaObject | JavaArray | JavaEnum | JavaClassObject | JavaClass | null

/** What a class writes itself: objects, and blocks of primitive values. */
export type JavaContent = JavaNode | Buffer

/** The value of a field. A `long` is a bigint, and a `boolean` or `char` is a number. */
export type JavaFieldValue = JavaNode | number | bigint

/** An object and not a JavaScript string, because a stream keeps the identity of strings. */
export interface JavaString {
  readonly kind: 'string'
  readonly text: string
}

/** An instance of a class. */
export interface JavaObject {
  readonly kind: 'object'
  readonly type: JavaClass
  /** One for each class of {@link lineageOf}. */
  parts: JavaPart[]
}

/** The data that one class adds to an object. */
export interface JavaPart {
  /** What `writeObject` writes before the fields. */
  readonly before?: readonly JavaContent[] | undefined
  /** In the order of the fields. There can be fewer if `writeObject` skips the fields. */
  readonly values: readonly JavaFieldValue[]
  readonly written?: readonly JavaContent[] | undefined
}

/** An array. Primitive elements stay bytes. */
export interface JavaArray {
  readonly kind: 'array'
  readonly type: JavaClass
  readonly items: JavaNode[] | Buffer
}

/** A constant of an enum. */
export interface JavaEnum {
  readonly kind: 'enum'
  readonly type: JavaClass
  name: JavaString | null
}

/** An instance of `java.lang.Class`. */
interface JavaClassObject {
  readonly kind: 'classObject'
  readonly type: JavaClass
}

/** The description of a class. */
export interface JavaClass {
  readonly kind: 'class'
  readonly name: string
  readonly uid: bigint
  readonly flags: number
  readonly fields: JavaField[]
  /** Only for a dynamic proxy. */
  readonly interfaces?: readonly string[] | undefined
  annotation: readonly JavaContent[]
  parent: JavaClass | null
}

/** A field. `code` is the first letter of its signature. Only fields that are not primitive have a `signature`. */
export interface JavaField {
  readonly code: string
  readonly name: string
  readonly signature: JavaString | undefined
}

/** The first byte of each element of a stream. */
export const TAG = {
  null: 0x70,
  reference: 0x71,
  class: 0x72,
  object: 0x73,
  string: 0x74,
  array: 0x75,
  classObject: 0x76,
  block: 0x77,
  end: 0x78,
  reset: 0x79,
  longBlock: 0x7a,
  aborted: 0x7b,
  longString: 0x7c,
  proxy: 0x7d,
  enum: 0x7e,
} as const

/** The flags of a class. */
export const FLAG = { writes: 1, serializable: 2, externalizable: 4, blocks: 8 } as const
/** The first four bytes of a stream. */
export const MAGIC: number = 0xaced0005 | 0
/** The number by which a stream refers to its first object. */
export const FIRST_HANDLE = 0x7e0000
/** The bytes of each primitive type. */
export const WIDTHS: Readonly<Record<string, number>> = { B: 1, Z: 1, C: 2, S: 2, I: 4, F: 4, J: 8, D: 8 }

/** The classes that write data for an object of this class, the topmost first. */
export function lineageOf(type: JavaClass): JavaClass[] {
  if ((type.flags & FLAG.externalizable) !== 0) return [type]
  const lineage: JavaClass[] = []
  const hasData = ({ fields, flags }: JavaClass): boolean => fields.length > 0 || (flags & FLAG.writes) !== 0
  for (let one: JavaClass | null = type; one !== null; one = one.parent) if (hasData(one)) lineage.push(one)
  return lineage.reverse()
}

/** The fields of an object with their values, those of subclasses last. */
export function fieldsOf({ type, parts }: JavaObject): [JavaField, JavaFieldValue][] {
  const all: [JavaField, JavaFieldValue][] = []
  lineageOf(type).forEach(({ fields }, level) => {
    parts[level]?.values.forEach((value, at) => void all.push([fields[at] as JavaField, value]))
  })
  return all
}

/** What the classes of an object write themselves. */
export function writtenBy({ parts }: JavaObject): JavaContent[] {
  return parts.flatMap(({ before = [], written = [] }) => [...before, ...written])
}

/** The values of an object by the names of its fields. */
export function valuesOf(object: JavaObject): Map<string, JavaFieldValue> {
  const values = new Map<string, JavaFieldValue>()
  for (const [{ name }, value] of fieldsOf(object)) values.set(name, value)
  return values
}

/** The value of a field that the object's own class declares. */
export function ownValue({ type, parts }: JavaObject, name: string): JavaFieldValue | undefined {
  return parts.at(-1)?.values[type.fields.findIndex(field => field.name === name)]
}

/** Whether something is an instance of exactly this class. */
export function isInstance(node: unknown, name: string): node is JavaObject {
  return (node as JavaNode)?.kind === 'object' && (node as JavaObject).type.name === name
}

/** The content of a Java string. Undefined for anything else. */
export function textOf(node: unknown): string | undefined {
  return (node as JavaNode)?.kind === 'string' ? (node as JavaString).text : undefined
}

/** The content of a `byte[]`. Undefined for anything else. */
export function bytesOf(node: unknown): Buffer | undefined {
  const array = node as JavaNode
  return array?.kind === 'array' && array.type.name === '[B' ? (array.items as Buffer) : undefined
}

/** Whether an object has only primitive fields, and its classes have no annotations. */
export function isFlat(node: JavaNode | undefined): boolean {
  if (node?.kind !== 'object') return false
  for (let type: JavaClass | null = node.type; type !== null; type = type.parent)
    if (type.annotation.length > 0) return false
  return node.parts.every(
    ({ values, written }) => written === undefined && values.every(value => typeof value !== 'object'),
  )
}
