import { Buffer } from 'node:buffer'
import { dateOf, entriesOf, itemsOf, unbox } from './classes.js'
import { readPrimitive } from './stream-reader.js'
import {
  bytesOf,
  fieldsOf,
  type JavaArray,
  type JavaContent,
  type JavaNode,
  textOf,
  WIDTHS,
  writtenBy,
} from './tree.js'

const BYTES_MAX = 16 * 2 ** 20
const BYTES_PER_VALUE = 32
/** How deep objects may be nested in JavaScript. Codecs work by recursion. */
export const DEPTH_MAX = 500

/** A Java object of a class that JavaScript does not have. It goes back to Java with its class. */
export interface JavaValue {
  readonly javaClass: string
  /** The fields of the class and its superclasses. An enum has `name`. */
  readonly fields: Readonly<Record<string, unknown>>
  /** The elements of an array, or what the class writes itself: objects, and Buffers for primitive values. */
  readonly items: readonly unknown[]
}

/** How to convert. */
export interface ToJavaScriptTerms {
  /** For a codec that keeps no references: shared objects are repeated, and an object within itself has no content. */
  readonly isTree?: boolean
  /** The path of the object, as in the option `types`. */
  readonly path?: string
  /** The paths of maps whose keys are numbers. */
  readonly types?: ReadonlyMap<string, unknown>
  /** Gets each JavaValue, which may not be filled yet. `isCut`: it will have no content. */
  made?(value: JavaValue, node: Instance, isCut: boolean): void
  /** Gets each list and map, which may not be filled yet. */
  madeContainer?(value: object, node: Instance): void
}

type Instance = NonNullable<JavaNode>

class TooLarge extends Error {}

/** Converts each object once. One that is too deep becomes a JavaValue without content, and so does a whole that is too large. */
export function toJavaScript(node: JavaNode, terms: ToJavaScriptTerms = {}): unknown {
  try {
    return new Conversion(terms).value(node, terms.path ?? '')
  } catch (error) {
    if (!(error instanceof TooLarge) || node === null) throw error
    const value = withoutContent(node)
    terms.made?.(value, node, true)
    return value
  }
}

/** Whether something has the form of a JavaValue. */
export function isJavaValue(value: unknown): value is JavaValue {
  const { javaClass, fields, items } = (value ?? {}) as Partial<JavaValue>
  return typeof javaClass === 'string' && typeof fields === 'object' && fields !== null && Array.isArray(items)
}

/** The path of a value in a map or an object. */
export function pathBelow(path: string, key: unknown): string {
  return `${path}.${typeof key === 'string' ? key : '*'}`
}

class Conversion {
  #bytesLeft = BYTES_MAX
  #depth = 0
  readonly #terms: ToJavaScriptTerms
  readonly #known = new Map<JavaContent, object>()

  constructor(terms: ToJavaScriptTerms) {
    this.#terms = terms
  }

  value(node: JavaContent, path: string): unknown {
    this.#spend(BYTES_PER_VALUE)
    if (node === null) return null
    if (Buffer.isBuffer(node)) return Buffer.from(this.#counted(node))
    if (node.kind === 'string') return this.#counted(node.text)
    const boxed = unbox(node)
    if (boxed !== undefined) return primitive(boxed.type === 'boolean' ? 'Z' : '', boxed.value)
    const { isTree = false } = this.#terms
    const known = this.#known.get(node)
    if (known !== undefined && !isTree) return known
    if (known !== undefined || this.#depth >= DEPTH_MAX) return this.#javaValue(node, true)
    this.#depth++
    const value = this.#whole(node, path)
    this.#depth--
    if (isTree) this.#known.delete(node)
    return value
  }

  /** A value is known before it is filled, because its parts may refer to it. */
  #whole(node: Instance, path: string): unknown {
    const known = <T extends object>(value: T): T => {
      this.#known.set(node, value)
      if (!isJavaValue(value)) this.#terms.madeContainer?.(value, node)
      return value
    }
    const bytes = bytesOf(node)
    if (bytes !== undefined) return this.value(bytes, path)
    const items = itemsOf(node)
    if (items !== undefined) return this.#fill(known([]), items, path)
    const entries = entriesOf(node)
    const kind = entries && this.#kindOfMap(entries, path)
    if (entries === undefined || kind === undefined)
      return dateOf(node) ?? this.#other(known(this.#javaValue(node)), node, path)
    const map = known<Map<unknown, unknown> | Record<string, unknown>>(kind === 'Map' ? new Map() : {})
    for (const [keyNode, valueNode] of entries) {
      const key = this.value(keyNode, path)
      const value = this.value(valueNode, pathBelow(path, key))
      if (map instanceof Map) map.set(key, value)
      else map[key as string] = value
    }
    return map
  }

  /** Undefined if JavaScript cannot tell the keys apart. The Integer 1 and the Long 1 are two keys in Java. */
  #kindOfMap(entries: readonly (readonly JavaNode[])[], path: string): 'Map' | 'object' | undefined {
    if (entries.length === 0) return this.#terms.types?.has(path) === true ? 'Map' : 'object'
    if (entries.every(([key]) => (textOf(key) ?? '__proto__') !== '__proto__')) return 'object'
    return new Set(entries.map(([key]) => plainOf(key))).size === entries.length ? 'Map' : undefined
  }

  #javaValue(node: Instance, isCut = false): JavaValue {
    const value = withoutContent(node)
    this.#counted(value.javaClass)
    this.#terms.made?.(value, node, isCut)
    return value
  }

  #other(value: JavaValue, node: Instance, path: string): JavaValue {
    const items = value.items as unknown[]
    if (node.kind === 'enum') Object.assign(value.fields, { name: this.value(node.name, path) })
    else if (node.kind === 'classObject') Object.assign(value.fields, { name: this.#counted(node.type.name) })
    else if (node.kind === 'array') this.#elements(items, node, path)
    if (node.kind !== 'object') return value
    // A field of a subclass hides one with its name.
    const fields = [...new Map(fieldsOf(node).map(field => [field[0].name, field])).values()]
    const entries: [string, unknown][] = []
    for (const [{ name, code }, one] of fields) {
      this.#spend(name.length + BYTES_PER_VALUE)
      entries.push([name, typeof one === 'object' ? this.value(one, pathBelow(path, name)) : primitive(code, one)])
    }
    this.#fill(items, writtenBy(node), path)
    return Object.assign(value, { fields: Object.fromEntries(entries) })
  }

  #elements(target: unknown[], { type, items }: JavaArray, path: string): void {
    if (!Buffer.isBuffer(items)) return void this.#fill(target, items, path)
    const code = type.name.charAt(1)
    const width = WIDTHS[code] as number
    this.#spend((items.length / width) * BYTES_PER_VALUE)
    for (let at = 0; at < items.length; at += width) target.push(primitive(code, readPrimitive(code, items, at)))
  }

  #fill(target: unknown[], contents: readonly JavaContent[], path: string): unknown[] {
    for (const content of contents) target.push(this.value(content, path))
    return target
  }

  #counted<T extends string | Buffer>(value: T): T {
    this.#spend(value.length)
    return value
  }

  #spend(bytes: number): void {
    this.#bytesLeft -= bytes
    if (this.#bytesLeft < 0) throw new TooLarge()
  }
}

const CLASS_OF_KIND = { string: 'java.lang.String', class: 'java.io.ObjectStreamClass', classObject: 'java.lang.Class' }

/** The name of an object's class. */
export function classNameOf(node: Instance): string {
  return node.kind === 'object' || node.kind === 'array' || node.kind === 'enum'
    ? node.type.name
    : CLASS_OF_KIND[node.kind]
}

/** Says only of which class an object is. */
export function withoutContent(node: Instance): JavaValue {
  return { javaClass: classNameOf(node), fields: {}, items: [] }
}

/** A string, number or boolean as JavaScript has it. Other objects are returned as they are. */
export function plainOf(node: JavaNode | undefined): unknown {
  const boxed = unbox(node)
  return boxed === undefined ? (textOf(node) ?? node) : primitive(boxed.type === 'boolean' ? 'Z' : '', boxed.value)
}

function primitive(code: string, value: number | bigint): unknown {
  if (typeof value === 'bigint') return Number.isSafeInteger(Number(value)) ? Number(value) : value
  return code === 'Z' ? value !== 0 : code === 'C' ? String.fromCharCode(value) : value
}
