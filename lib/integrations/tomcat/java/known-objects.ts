import { Buffer } from 'node:buffer'
import { SER, timeClassOf } from './java-time.js'
import { IMMUTABLE } from './jdk-collections.js'
import { classNameOf, DEPTH_MAX, isJavaValue, type JavaValue, toJavaScript } from './to-javascript.js'
import { fieldsOf, type JavaNode, ownValue, writtenBy } from './tree.js'

/** After so many pairs of a changed item and an old one, the others are matched by their order. */
const PAIRS_MAX = 400
const COMPARED_MAX = 30

/** The class as Java code knows it. Some classes write another one in their place. */
export function visibleClassOf(node: NonNullable<JavaNode>): string {
  const name = classNameOf(node)
  if (node.kind !== 'object') return name
  if (name === 'java.util.CollSer') return `immutable ${IMMUTABLE[Number(ownValue(node, 'tag'))]}`
  return name === SER ? (timeClassOf(writtenBy(node)[0]) ?? name) : name
}

/** A codec replaces half of a surrogate pair by one or three U+FFFD. This gives the same text before and after that. */
export function asDecoded(text: string): string {
  return text.replace(/[\p{Surrogate}\uFFFD]+/gu, '\uFFFD')
}

/** Whether a value is a JavaValue, a list or a map. */
export function hasParts(value: unknown): value is object {
  return Array.isArray(value) || value instanceof Map || Object.prototype.toString.call(value) === '[object Object]'
}

/** The Java objects in some values of a session. A JavaValue has passed through the codec, so only its content says which one it was. */
export class KnownObjects {
  readonly #shapes: Shapes
  readonly #byShape = new Map<number, JavaNode>()
  readonly #shapeOf = new Map<JavaNode | undefined, number>()
  readonly #valueOf = new Map<JavaNode | undefined, object>()
  readonly #byClass = new Map<string, NonNullable<JavaNode>>()
  /** Those that JavaScript got without content. */
  readonly #cut = new Set<string>()
  /** The declared type of a field, and the class of a value that Java has put there. */
  readonly #contents = new Set<string>()

  constructor(roots: readonly JavaNode[], shapes: Shapes) {
    this.#shapes = shapes
    const all: [JavaValue, NonNullable<JavaNode>][] = []
    const containers: [object, JavaNode][] = []
    for (const root of roots) {
      toJavaScript(root, {
        madeContainer: (value, node) => containers.push([value, node]),
        made: (value, node, isCut) => (isCut ? this.#cut.add(value.javaClass) : all.push([value, node])),
      })
    }
    for (const [value, node] of [...containers, ...all]) this.#valueOf.set(node, value)
    for (const [value, node] of containers) this.#shapeOf.set(node, shapes.of(value))
    for (const [value, node] of all) {
      const shape = shapes.of(value)
      this.#shapeOf.set(node, shape)
      this.#byShape.set(shape, node)
      this.#byClass.set(value.javaClass, node)
      for (const [{ signature }, one] of node.kind === 'object' ? fieldsOf(node) : [])
        if (typeof one === 'object' && one !== null) this.#contents.add(`${signature?.text} ${visibleClassOf(one)}`)
    }
  }

  /** An object that equals this value, apart from the content of further Java objects in it. It is `likely` if that one does. */
  equalTo(value: JavaValue, likely: JavaNode | undefined): JavaNode | undefined {
    const shape = this.#shapes.of(value)
    return this.#shapeOf.get(likely) === shape ? likely : this.#byShape.get(shape)
  }

  /**
   * For each JavaValue, list and map among `items`, the one of `olds` that it was. A changed one gets the most similar, or else the
   * next that is left.
   */
  originsOf(items: readonly unknown[], olds: readonly JavaNode[]): (JavaNode | undefined)[] {
    const left = new Map<number | undefined, JavaNode[]>()
    for (const old of olds.toReversed()) {
      const shape = this.#shapeOf.get(old)
      left.get(shape)?.push(old) ?? left.set(shape, [old])
    }
    const equal = items.map(item => (hasParts(item) ? left.get(this.#shapes.of(item))?.pop() : undefined))
    const taken = new Set(equal)
    const candidates = olds.filter(old => this.#shapeOf.has(old))
    const rest = new Set(candidates.filter(old => !taken.has(old)))
    let pairsLeft = PAIRS_MAX
    return items.map((item, at) => {
      if (equal[at] !== undefined || !hasParts(item)) return equal[at]
      let [best] = rest
      let most = 0
      pairsLeft -= candidates.length
      for (const old of pairsLeft < 0 ? [] : [...rest, ...candidates]) {
        const common = this.#shapes.common(item, this.#valueOf.get(old) as object)
        if (common > most) [best, most] = [old, common]
      }
      rest.delete(best as JavaNode)
      return best
    })
  }

  /** Some object of this class. */
  sampleOf(className: string): NonNullable<JavaNode> | undefined {
    return this.#byClass.get(className)
  }

  /** Whether this value stands for an object whose content JavaScript did not get. */
  isCut({ javaClass, fields, items }: JavaValue): boolean {
    return this.#cut.has(javaClass) && items.length + Object.keys(fields).length === 0
  }

  /** Whether Java has put an object of this class into a field of this type. The stream does not say which interfaces a class has. */
  fits(signature: string, node: NonNullable<JavaNode>): boolean {
    return this.#contents.has(`${signature} ${visibleClassOf(node)}`)
  }
}

/** Gives equal numbers to values with equal content. Of the JavaValues within them, only the class counts. */
export class Shapes {
  readonly #numbers = new Map<string, number>()
  /** Lists and maps can be shared by many objects. */
  readonly #containers = new Map<object, number>()

  of(value: object): number {
    if (!isJavaValue(value)) return this.#part(value, 0) as number
    return this.#number([value.javaClass, this.#part(value.fields, 0), this.#part(value.items, 0)])
  }

  /** How many fields, entries or elements are equal. */
  common(a: object, b: object): number {
    const [first, second] = [a, b].map(value => {
      const entries = value instanceof Map ? [...value] : Object.entries(isJavaValue(value) ? value.fields : value)
      return entries.slice(0, COMPARED_MAX).map(entry => entry.map(one => this.#part(one, 0)).join())
    }) as [string[], string[]]
    return first.filter(entry => second.includes(entry)).length
  }

  #part(value: unknown, depth: number): unknown {
    if (typeof value === 'string') return `"${asDecoded(value)}`
    if (typeof value !== 'object' || value === null) return String(value ?? null)
    if (value instanceof Uint8Array) return `bytes ${Buffer.from(value).toString('base64')}`
    if (value instanceof Date) return `date ${value.getTime()}`
    if (isJavaValue(value)) return `object ${value.javaClass}`
    const known = this.#containers.get(value)
    if (known !== undefined || depth > DEPTH_MAX) return known
    this.#containers.set(value, -1)
    const content = Array.isArray(value) ? value : (value instanceof Map ? [...value] : Object.entries(value)).flat()
    const number = this.#number([Array.isArray(value), ...content.map(one => this.#part(one, depth + 1))])
    this.#containers.set(value, number)
    return number
  }

  #number(parts: readonly unknown[]): number {
    const text = JSON.stringify(parts)
    return this.#numbers.get(text) ?? this.#numbers.set(text, this.#numbers.size).size - 1
  }
}
