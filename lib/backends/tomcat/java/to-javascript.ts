import { Buffer } from 'node:buffer'
import { dateOf, entriesOf, itemsOf, unbox } from './classes.js'
import { readPrimitive } from './stream-reader.js'
import { bytesOf, fieldsOf, type JavaArray, type JavaContent, type JavaNode, WIDTHS } from './tree.js'

/** Shared objects are repeated in the result, so a small stream could give a huge value. */
const BYTES_MAX = 16 * 2 ** 20
const BYTES_PER_VALUE = 32
const DEPTH_MAX = 100

/** A Java object of a class that JavaScript does not have. Read-only: it goes back to Java as it came. */
export interface JavaValue {
  readonly javaClass: string
  /** The fields of the class and its superclasses. An enum has `name`. */
  readonly fields: Readonly<Record<string, unknown>>
  /** The elements of an array, or what the class writes itself: objects, and Buffers for primitive values. */
  readonly items: readonly unknown[]
}

type OnJavaValue = (value: JavaValue, node: JavaNode) => void

class TooLarge extends Error {}

/**
 * Converts an object. An object within itself, or one that is too large or too deep, becomes a JavaValue without content.
 * `onJavaValue` gets each JavaValue that is not part of another one.
 */
export function toJavaScript(node: JavaNode, onJavaValue?: OnJavaValue): unknown {
  try {
    return new Conversion().value(node, onJavaValue)
  } catch (error) {
    if (!(error instanceof TooLarge) || node === null) throw error
    return withoutContent(node)
  }
}

class Conversion {
  #bytesLeft = BYTES_MAX
  readonly #open = new Set<JavaNode>()

  value(node: JavaContent, emit?: OnJavaValue): unknown {
    this.#spend(BYTES_PER_VALUE)
    if (node === null) return null
    if (Buffer.isBuffer(node)) return Buffer.from(this.#counted(node))
    if (node.kind === 'string') return this.#counted(node.text)
    const boxed = unbox(node)
    if (boxed !== undefined) return primitive(boxed.type === 'boolean' ? 'Z' : '', boxed.value)
    const bytes = bytesOf(node)
    if (bytes !== undefined) return this.value(bytes)
    const emitted = (value: JavaValue): JavaValue => {
      this.#counted(value.javaClass)
      emit?.(value, node)
      return value
    }
    if (this.#open.has(node) || this.#open.size >= DEPTH_MAX) return emitted(withoutContent(node))
    this.#open.add(node)
    const value =
      dateOf(node) ??
      itemsOf(node)?.map(item => this.value(item, emit)) ??
      this.#map(node, emit) ??
      emitted(this.#other(node))
    this.#open.delete(node)
    return value
  }

  #map(node: JavaNode, emit: OnJavaValue | undefined): object | undefined {
    const entries = entriesOf(node)?.map(([key, value]) => [this.value(key, emit), this.value(value, emit)] as const)
    if (entries === undefined) return undefined
    if (entries.every(([key]) => typeof key === 'string' && key !== '__proto__')) return Object.fromEntries(entries)
    const map = new Map(entries)
    // The Integer 1 and the Long 1 are two keys in Java.
    return map.size === entries.length ? map : undefined
  }

  #other(node: NonNullable<JavaNode>): JavaValue {
    const empty = withoutContent(node)
    if (node.kind === 'enum') return { ...empty, fields: { name: this.value(node.name) } }
    if (node.kind === 'classObject') return { ...empty, fields: { name: this.#counted(node.type.name) } }
    if (node.kind === 'array') return { ...empty, items: this.#elements(node) }
    if (node.kind !== 'object') return empty
    const fields = fieldsOf(node).map(([{ name, code }, value]) => {
      this.#spend(name.length + BYTES_PER_VALUE)
      return [name, typeof value === 'object' ? this.value(value) : primitive(code, value)]
    })
    const items = node.parts.flatMap(({ written = [] }) => written.map(one => this.value(one)))
    return { ...empty, fields: Object.fromEntries(fields), items }
  }

  #elements({ type, items }: JavaArray): unknown[] {
    if (!Buffer.isBuffer(items)) return items.map(item => this.value(item))
    const code = type.name.charAt(1)
    const width = WIDTHS[code] as number
    this.#spend((items.length / width) * BYTES_PER_VALUE)
    return Array.from({ length: items.length / width }, (_, at) =>
      primitive(code, readPrimitive(code, items, at * width)),
    )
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

/** Says only of which class an object is. */
export function withoutContent(node: NonNullable<JavaNode>): JavaValue {
  const hasType = node.kind === 'object' || node.kind === 'array' || node.kind === 'enum'
  return { javaClass: hasType ? node.type.name : CLASS_OF_KIND[node.kind], fields: {}, items: [] }
}

function primitive(code: string, value: number | bigint): unknown {
  if (typeof value === 'bigint') return Number.isSafeInteger(Number(value)) ? Number(value) : value
  return code === 'Z' ? value !== 0 : code === 'C' ? String.fromCharCode(value) : value
}
