import { Buffer } from 'node:buffer'
import { warn } from '../../../base/warnings.js'
import { ByteWriter, printable } from '../bytes.js'
import type { JavaNumberType } from './classes.js'
import {
  box,
  entriesOf,
  isPlainClass,
  itemsOf,
  javaBytes,
  javaDate,
  javaList,
  javaMap,
  javaObject,
  javaString,
  unbox,
} from './classes.js'
import { classIn, isAssignable, usualFor } from './declared-types.js'
import { collectionOf, wrappedBy } from './jdk-collections.js'
import { JDK_VALUES } from './jdk-values.js'
import { asDecoded, hasParts, KnownObjects, Shapes, visibleClassOf } from './known-objects.js'
import { boxed, chosenTypeOf, primitiveName, primitiveOf, typeFor } from './numbers.js'
import { writePrimitive } from './stream-writer.js'
import { classNameOf, DEPTH_MAX, isJavaValue, type JavaValue, pathBelow, plainOf } from './to-javascript.js'
import type { JavaArray, JavaContent, JavaEnum, JavaField, JavaFieldValue, JavaNode, JavaObject } from './tree.js'
import { FLAG, fieldsOf, lineageOf, textOf, WIDTHS } from './tree.js'

/** For lists and maps within each other. Strangers can choose them, and Java reads them by recursion. */
const PLAIN_DEPTH_MAX = 100
const VALUES_MAX = 250_000
/** The fields of these classes follow rules that Java does not check when it reads them. */
const JDK = /^(javax?|jakarta|jdk|sun|com\.sun)\./

/** What a value is converted for. */
export interface ToJavaTerms {
  readonly name: string
  /** The value that is replaced. */
  readonly old: JavaNode
  /** The other values of the same visitor, from which a JavaValue may be copied. */
  others?(): readonly JavaNode[]
  /** By path: the name of the attribute and the keys below it, joined by dots. */
  readonly types: ReadonlyMap<string, JavaNumberType>
  /** Finds the object for a JavaValue that is unchanged, if the codec has changed its form. */
  original?(value: JavaValue): JavaNode | undefined
  /** Called for a change that only Java can check: the name of a constant, or fields that a class may refuse. */
  unchecked?(): void
}

/** Where a value goes. */
interface Place {
  readonly path: string
  /** The object whose class the value should get. */
  readonly model: JavaNode | undefined
  /** The class that it should get if there is no model. */
  readonly declared?: string
  /** If the model is only a neighbour in its list or map, the value need not fit. */
  readonly isReplaced: boolean
  /** An object whose class Java probably expects, if that is not certain. Default: the model, if it is replaced. */
  readonly expected?: JavaNode | undefined
  /** Whether it is within a Java object. */
  readonly isInObject?: boolean | undefined
  readonly depth: number
  /** The lists and maps around it, up to the next JavaValue. */
  readonly within: readonly unknown[]
}

type Entry = readonly [key: unknown, value: unknown]

/**
 * Converts a value, and keeps the Java classes of the one that it replaces. Throws a TypeError if Java cannot take it.
 * A value never chooses a class: a JavaValue must be of a class in `old`, or be an unchanged part of `others`.
 */
export function toJava(root: unknown, terms: ToJavaTerms): JavaNode {
  return new Conversion(terms).whole(root)
}

class Conversion {
  readonly #terms: ToJavaTerms
  readonly #made = new Map<unknown, JavaNode>()
  readonly #shapes = new Shapes()
  /** They wait for the end, because an object within itself is not finished before. */
  readonly #checks: (() => void)[] = []
  #own: KnownObjects | undefined
  #others: KnownObjects | undefined
  #valuesLeft = VALUES_MAX
  /** Describes the first value that has got another class. */
  #changed: string | undefined

  constructor(terms: ToJavaTerms) {
    this.#terms = terms
  }

  whole(root: unknown): JavaNode {
    const { name, old } = this.#terms
    const node = this.#value(root, { path: name, model: old, isReplaced: true, depth: 0, within: [] })
    for (const check of this.#checks) check()
    if (this.#changed !== undefined)
      warn(
        'TRIBELINE_TOMCAT_CLASS_CHANGED',
        `In the session attribute "${printable(name)}", ${this.#changed}. If Java casts it, assign a value of the same kind`,
      )
    return node
  }

  get #known(): KnownObjects {
    return (this.#own ??= new KnownObjects([this.#terms.old], this.#shapes))
  }

  get #copyable(): KnownObjects {
    return (this.#others ??= new KnownObjects(this.#terms.others?.() ?? [], this.#shapes))
  }

  #value(value: unknown, place: Place): JavaNode {
    const { depth, within } = place
    if (depth > DEPTH_MAX || within.length > PLAIN_DEPTH_MAX || within.includes(value) || --this.#valuesLeft < 0)
      refuse(this.#terms.name, 'is too large, is too deep, or contains itself')
    if (value === null || value === undefined) return null
    if (typeof value !== 'object' || value instanceof Date) return this.#build(value, place)
    const known = this.#made.get(value)
    if (known !== undefined) return known
    // It is known before it is filled, because its parts may refer to it.
    const node = {} as JavaObject
    this.#made.set(value, node)
    const inner = { ...place, depth: depth + 1, within: isJavaValue(value) ? [] : [...within, value] }
    return Object.assign(node, isJavaValue(value) ? this.#javaValue(value, inner) : this.#build(value, inner, node))
  }

  /** `self` will be the result. */
  #build(value: unknown, place: Place, self?: JavaNode): JavaNode {
    const { model, declared, isReplaced, path } = place
    const className = model ? visibleClassOf(model) : declared
    if (className === undefined || isPlainClass(className)) return this.#compared(this.#plain(value, place), place)
    const result = this.#inClass(value, className, place, self)
    if (typeof result !== 'string') return result
    if (isReplaced && (model || JDK_VALUES.has(className)))
      refuse(path, `has the Java class ${printable(className)}, which ${result}`)
    return this.#compared(this.#plain(value, place), place)
  }

  /** Another class is not refused, because the attribute may be one that only Node uses. */
  #compared(node: JavaNode, { model, isReplaced, expected = isReplaced ? model : undefined }: Place): JavaNode {
    if (expected && node && classNameOf(node) !== classNameOf(expected))
      this.#changed ??= `a ${classNameOf(node)} is where Java may expect a ${printable(classNameOf(expected))}`
    return node
  }

  #plain(value: unknown, place: Place): JavaNode {
    const { path, model, isReplaced } = place
    if (model && isUnchanged(value, plainOf(model))) return model
    const chosen = isReplaced ? chosenTypeOf(model) : undefined
    if (chosen !== undefined && typeof value !== 'number' && typeof value !== 'bigint')
      refuse(path, `has the Java type ${chosen}, which takes a number`)
    if (typeof value === 'string') return javaString(value)
    if (typeof value === 'boolean') return box('boolean', Number(value))
    if (typeof value === 'number' || typeof value === 'bigint') {
      const type = typeFor(value, this.#terms.types.get(path), model, isReplaced)
      return (
        boxed(value, type) ??
        refuse(path, `does not fit the Java type ${type}. The option types of tomcatHome can name another`)
      )
    }
    if (value instanceof Uint8Array) return javaBytes(value)
    if (value instanceof Date && !Number.isNaN(value.getTime())) return javaDate(value)
    if (Array.isArray(value)) return javaList(this.#elements(value, itemsOf(model) ?? [], place))
    if (tagOf(value) === 'Object' && 'javaClass' in (value as object) && 'fields' in (value as object))
      refuse(path, 'is a Java object without items. Copy the whole object')
    if (place.isInObject && place.declared === undefined && tagOf(value) === 'Object' && !entriesOf(model))
      refuse(path, 'would get a HashMap. Add a Java object, or a Map if Java expects one')
    const entries = entriesIn(value) ?? refuse(path, `is a ${tagOf(value)}, which has no form in Java`)
    return javaMap(this.#entries(entries, entriesOf(model) ?? [], place))
  }

  /** Returns the end of a sentence if the class cannot take the value. */
  #inClass(value: unknown, className: string, place: Place, self: JavaNode | undefined): JavaNode | string {
    const { model } = place
    const single = JDK_VALUES.get(className)
    if (single !== undefined) return single.write(value) ?? `takes ${single.expected}`
    if (model?.kind === 'enum') this.#terms.unchecked?.()
    if (model?.kind === 'enum') return constantOf(model, value) ?? 'takes the name of a constant'
    if (model?.kind === 'array') return Array.isArray(value) ? this.#array(value, model, place) : 'takes an array'
    const result =
      model?.kind === 'object'
        ? (this.#wrapper(value, model, place, self) ?? this.#collection(value, model, place))
        : undefined
    return (
      result ??
      'cannot be made from such a value. Change its fields, or remove the attribute and save before you set it'
    )
  }

  #wrapper(value: unknown, model: JavaObject, place: Place, self: JavaNode | undefined): JavaNode | string | undefined {
    const old = wrappedBy(model)
    if (!old || place.depth > DEPTH_MAX) return undefined
    const inner = this.#build(value, { ...place, model: old, depth: place.depth + 1 })
    if (inner === null || visibleClassOf(inner) !== visibleClassOf(old))
      return `takes what a ${printable(visibleClassOf(old))} takes`
    // A synchronized collection refers to itself.
    const renewed = (one: JavaFieldValue): JavaFieldValue =>
      one === old ? inner : one === model ? (self ?? null) : one
    return javaObject(model.type, ...model.parts.map(part => ({ ...part, values: part.values.map(renewed) })))
  }

  #collection(value: unknown, model: JavaObject, place: Place): JavaNode | string | undefined {
    const collection = collectionOf(model)
    if (collection === undefined) return undefined
    const { kind, content, keySample } = collection
    let keys: JavaNode[]
    let all: JavaNode[]
    if (kind === 'map') {
      const entries = entriesIn(value)
      if (entries === undefined) return 'takes a Map or an object'
      const olds = Array.from({ length: content.length >> 1 }, (_, at) => content.slice(2 * at, 2 * at + 2))
      const pairs = this.#entries(entries, olds.length === 0 && keySample ? [[keySample]] : olds, place)
      keys = pairs.map(([key]) => key)
      all = pairs.flat()
    } else {
      if (!Array.isArray(value) && !(value instanceof Set)) return 'takes an array or a Set'
      const items = kind === 'set' ? [...new Set(value)] : [...value]
      all = this.#elements(items, keySample ? [keySample] : content, place)
      // A Set of JavaScript can hold a constant both as an object and by its name.
      if (kind === 'set') all = [...new Map(all.map(one => [one?.kind === 'enum' ? keyOf(one) : {}, one])).values()]
      keys = all
    }
    if (keySample && keys.some(key => !key || classNameOf(key) !== classNameOf(keySample)))
      return 'takes only constants of its enum'
    if (kind !== 'list' && new Set(keys.map(keyOf)).size < keys.length) return 'cannot hold one key twice'
    return collection.with(all)
  }

  #array(items: readonly unknown[], { type, items: olds }: JavaArray, place: Place): JavaArray {
    const code = type.name.charAt(1)
    if (code in WIDTHS) {
      const output = new ByteWriter()
      for (const item of items) writePrimitive(output, code, primitive(item, code, place.path))
      return { kind: 'array', type, items: output.done() }
    }
    const declared = classIn(type.name.slice(1))
    const nodes = this.#elements(items, olds as JavaNode[], place, declared)
    const seen = new Set((olds as JavaNode[]).map(one => one && visibleClassOf(one)))
    for (const node of nodes) this.#mustFit(node, declared, place.path, one => seen.has(visibleClassOf(one)))
    return { kind: 'array', type, items: nodes }
  }

  #elements(items: readonly unknown[], olds: readonly JavaNode[], place: Place, declared?: string): JavaNode[] {
    // An item can move, and keeps its type then.
    const byValue = new Map(olds.map(one => [plainOf(one), one]))
    const isUniform = areUniform(olds)
    // Java probably casts each element of a field. Other lists may be mixed by intent.
    const hasOneClass = place.isInObject === true && isUniform
    const isReplaced = place.isReplaced && (items.length === olds.length || hasOneClass)
    const last = olds.findLast(one => one !== null)
    const origins = this.#originsOf(items, olds)
    const moved = new Set(origins)
    const nodes: JavaNode[] = []
    for (const [at, item] of items.entries()) {
      const same = origins[at] ?? (plainOf(olds[at]) === item ? olds[at] : byValue.get(item))
      const near = olds[at] ?? last
      // An object that has moved says nothing about the item at its old place.
      const isGuess = same === undefined && moved.has(near)
      const isModel = isUniform || (!isGuess && (isReplaced || typeof item === 'object' || unbox(near) !== undefined))
      const model =
        same ?? (isModel ? near : undefined) ?? (declared === undefined ? undefined : this.#sampleOf(declared))
      const expected = same ?? (isUniform ? near : undefined)
      nodes.push(this.#value(item, { ...inside(place), model, isReplaced, expected, ...(declared && { declared }) }))
    }
    if (hasOneClass && last && isPlainClass(classNameOf(last)))
      this.#checks.push(() => {
        if (!areUniform([last, ...nodes])) refuse(place.path, `has elements of the Java class ${classNameOf(last)}`)
      })
    return nodes
  }

  /** For each JavaValue, list and map among `items`, the old object from which it probably comes. */
  #originsOf(items: readonly unknown[], olds: readonly JavaNode[]): (JavaNode | undefined)[] {
    return olds.length > 0 && items.some(hasParts) ? this.#known.originsOf(items, olds) : []
  }

  #entries(entries: readonly Entry[], olds: readonly (readonly JavaNode[])[], place: Place): [JavaNode, JavaNode][] {
    const byKey = new Map(olds.map(entry => [keyOf(entry[0]), entry]))
    const origins = this.#originsOf(
      entries.map(([key]) => key),
      olds.map(([key = null]) => key),
    )
    const hasOneKind = areUniform(olds.map(([key]) => key))
    const neighbour = [
      olds[0]?.[0],
      areUniform(olds.map(([, value]) => value)) ? olds.find(([, value]) => value)?.[1] : undefined,
    ]
    const hasKeyType = place.isReplaced && place.isInObject === true && hasOneKind && textOf(neighbour[0]) === undefined
    const hasValueType = hasKeyType && neighbour[1] !== undefined
    const hasNumbers = hasOneKind && ['number', 'bigint'].includes(typeof plainOf(neighbour[0]))
    const pairs: [JavaNode, JavaNode][] = []
    for (const [at, [given, value]] of entries.entries()) {
      // The keys of an object are strings, also if they were numbers.
      const key = hasNumbers && typeof given === 'string' && String(Number(given)) === given ? Number(given) : given
      const old = byKey.get(origins[at] ? keyOf(origins[at]) : key)
      const [oldKey, near] = old ?? neighbour
      // Outside of Java objects, names are like fields: one has nothing to do with the class of another.
      const isName = old === undefined && textOf(oldKey) !== undefined && place.isInObject !== true
      const isPlain = !near || isPlainClass(classNameOf(near))
      const model = isName && !isPlain ? undefined : near
      const isReplaced = place.isReplaced && old !== undefined
      const keyModel = old !== undefined || hasOneKind || typeof key !== 'string' ? oldKey : undefined
      pairs.push([
        this.#value(key, { ...inside(place), model: keyModel, isReplaced: isReplaced || hasKeyType }),
        this.#value(value, {
          ...inside(place),
          model,
          isReplaced: isReplaced || hasValueType,
          expected: isName && isPlain ? undefined : near,
          path: pathBelow(place.path, key),
        }),
      ])
    }
    return pairs
  }

  #javaValue(value: JavaValue, place: Place): JavaNode {
    const { path, model } = place
    const { javaClass } = value
    const stray = Object.keys(value).find(name => !['javaClass', 'fields', 'items'].includes(name))
    if (stray !== undefined)
      refuse(path, `is a Java object, so set fields.${printable(stray)} in place of ${printable(stray)}`)
    const original = this.#terms.original?.(value)
    if (original !== undefined) return original
    const known = this.#known
    if (known.isCut(value))
      refuse(this.#terms.name, 'cannot be changed, because a part of it is too large or too deep for JavaScript')
    const equal = known.equalTo(value, model)
    const sample = equal ?? (model && classNameOf(model) === javaClass ? model : known.sampleOf(javaClass))
    const isCopy = equal === undefined && !isChangeable(sample)
    const source = isCopy ? this.#copyable.equalTo(value, undefined) : sample
    if (!source && !sample)
      refuse(path, 'is a Java object that was changed or made in JavaScript, or is from another session')
    if (!source)
      refuse(path, `has the Java class ${printable(javaClass)}, whose content cannot be changed. Assign a plain value`)
    if (equal === undefined && !isCopy) this.#terms.unchecked?.()
    if (source.kind === 'enum')
      return constantOf(source, value.fields['name']) ?? refuse(path, 'needs the name of a constant')
    if (source.kind === 'array') return this.#array(value.items, source, place)
    return source.kind === 'object' ? this.#object(value, source, place, isCopy || equal !== undefined) : source
  }

  /** `isEqual`: the value has the content of `source`, apart from further Java objects in it. */
  #object({ fields, items }: JavaValue, source: JavaObject, place: Place, isEqual: boolean): JavaObject {
    const visible = new Map(fieldsOf(source).map(([field]) => [field.name, field]))
    const unknown = Object.keys(fields).find(name => !visible.has(name))
    const extra = unknown === undefined ? 'items' : `field ${printable(unknown)}`
    if (!isEqual && (unknown !== undefined || items.length > 0))
      refuse(place.path, `has the Java class ${printable(source.type.name)}, which has no ${extra}`)
    const isKept = (old: JavaContent | JavaFieldValue): boolean =>
      isEqual && (typeof old !== 'object' || Buffer.isBuffer(old) || old === null || plainOf(old) !== old)
    let next = 0
    const contents = (olds: readonly JavaContent[]): JavaContent[] => {
      const nodes: JavaContent[] = []
      for (const old of olds) {
        const item = items[next++]
        nodes.push(
          isKept(old) ? old : this.#value(item, { ...inside(place), model: old as JavaNode, isReplaced: true }),
        )
      }
      return nodes
    }
    const result = javaObject(source.type)
    const lineage = lineageOf(source.type)
    for (const [level, { before, values: olds, written }] of source.parts.entries()) {
      const values: JavaFieldValue[] = []
      for (const [at, old] of olds.entries()) {
        const field = lineage[level]?.fields[at] as JavaField
        const isHidden = visible.get(field.name) !== field
        values.push(isHidden || isKept(old) ? old : this.#field(fields[field.name], field, old, place))
      }
      result.parts.push({ ...(before && { before: contents(before) }), values, written: written && contents(written) })
    }
    return result
  }

  #field(value: unknown, { name, code, signature }: JavaField, old: JavaFieldValue, outer: Place): JavaFieldValue {
    const path = pathBelow(outer.path, name)
    if (signature === undefined) return primitive(value, code, path)
    const declared = classIn(signature.text)
    const model = (old as JavaNode) ?? this.#sampleOf(declared)
    const node = this.#value(value, { ...inside(outer), path, model, declared, isReplaced: true, isInObject: true })
    this.#mustFit(
      node,
      declared,
      path,
      one => this.#known.fits(signature.text, one) || this.#copyable.fits(signature.text, one),
    )
    return node
  }

  #sampleOf(className: string): JavaNode | undefined {
    return usualFor(className) ?? this.#known.sampleOf(className)
  }

  #mustFit(node: JavaNode, declared: string, path: string, isSeen: (node: NonNullable<JavaNode>) => boolean): void {
    if (node === null) return
    this.#checks.push(() => {
      if (!isAssignable(node, declared) && !isSeen(node))
        refuse(
          path,
          `has the Java type ${printable(declared)}, but the value would be a ${printable(visibleClassOf(node))}. ` +
            'Node does not know that this class has that type',
        )
    })
  }
}

/** A place within this one, without its declared class. */
function inside({ path, depth, within, isInObject }: Place): Omit<Place, 'model' | 'isReplaced'> {
  return { path, depth, within, isInObject }
}

/** Whether JavaScript may give other content to an object like this one. */
function isChangeable(node: JavaNode | undefined): boolean {
  if (node?.kind !== 'object') return node?.kind === 'enum' || node?.kind === 'array'
  const writesItself = lineageOf(node.type).some(({ flags }) => (flags & (FLAG.writes | FLAG.externalizable)) !== 0)
  return !writesItself && !JDK.test(node.type.name)
}

/** Only Java knows which constants there are. */
function constantOf({ type }: JavaEnum, name: unknown): JavaEnum | undefined {
  const isName = typeof name === 'string' && /^[\p{L}_$][\p{L}\p{N}_$]*$/u.test(name)
  return isName ? { kind: 'enum', type, name: javaString(name) } : undefined
}

/** Whether only the codec has changed a value. It replaces -0 and half of a surrogate pair. */
function isUnchanged(value: unknown, old: unknown): boolean {
  if (typeof old !== 'string' || typeof value !== 'string') return Object.is(old, -0) && value === 0
  return /\p{Surrogate}/u.test(old) && asDecoded(old) === asDecoded(value)
}

/** JavaScript can name a constant of an enum by a string. */
function keyOf(node: JavaNode | undefined): unknown {
  return plainOf(node?.kind === 'enum' ? node.name : node)
}

function primitive(value: unknown, code: string, path: string): number | bigint {
  return primitiveOf(value, code) ?? refuse(path, `does not fit the Java type ${primitiveName(code)}`)
}

/** Whether all are of one class. `null` does not count. */
function areUniform(nodes: readonly (JavaNode | undefined)[]): boolean {
  return new Set(nodes.flatMap(node => (node ? visibleClassOf(node) : []))).size === 1
}

function entriesIn(value: unknown): Entry[] | undefined {
  if (value instanceof Map) return [...value]
  return tagOf(value) === 'Object' ? Object.entries(value as object).filter(([, one]) => one !== undefined) : undefined
}

function tagOf(value: unknown): string {
  return Object.prototype.toString.call(value).slice(8, -1)
}

function refuse(path: string, why: string): never {
  throw new TypeError(`${printable(path)} ${why}`)
}
