import { printable } from '../bytes.js'
import type { JavaNumberType } from './classes.js'
import { box, entriesOf, itemsOf, javaBytes, javaDate, javaList, javaMap, javaString, unbox } from './classes.js'
import { toJavaScript } from './to-javascript.js'
import { type JavaNode, textOf } from './tree.js'

const DEPTH_MAX = 100
const VALUES_MAX = 250_000
const BITS = { byte: 8, short: 16, int: 32, long: 64 }

interface ToJavaTerms {
  readonly name: string
  /** The value that is replaced. */
  readonly old: JavaNode
  /** The other values of the same visitor, from which a JavaValue may be copied. */
  others?(): readonly JavaNode[]
  /** By path: the name of the attribute and the keys below it, joined by dots. */
  readonly types: ReadonlyMap<string, JavaNumberType>
  /** The same string for equal values. */
  fingerprint(value: unknown): string
}

/** Where a number gets its type from. If the model is only a neighbour in its list or map, a number need not fit. */
interface Model {
  readonly node: JavaNode | undefined
  readonly isReplaced: boolean
}

/** Throws a TypeError if Java cannot take the value. A value never chooses a class: a JavaValue must be part of `old` or `others`. */
export function toJava(root: unknown, { name, old, others, types, fingerprint }: ToJavaTerms): JavaNode {
  let valuesLeft = VALUES_MAX
  let originals: Map<string, JavaNode[]> | undefined
  let copied: typeof originals

  function byFingerprint(nodes: readonly JavaNode[]): Map<string, JavaNode[]> {
    const found = new Map<string, JavaNode[]>()
    for (const outer of nodes) {
      toJavaScript(outer, (one, node) => {
        const key = fingerprint(one)
        found.get(key)?.push(node) ?? found.set(key, [node])
      })
    }
    return found
  }

  function original(value: object, path: string): JavaNode {
    const key = fingerprint(value)
    const equal =
      (originals ??= byFingerprint([old])).get(key) ??
      (copied ??= byFingerprint(others?.() ?? [])).get(key) ??
      refuse(path, 'is a Java object that was changed or made in JavaScript, or is from another session')
    // Equal objects stay distinct objects.
    return (equal.length > 1 ? equal.shift() : equal[0]) as JavaNode
  }

  function list(items: readonly unknown[], { node, isReplaced }: Model, path: string, depth: number): JavaNode {
    const olds = itemsOf(node) ?? []
    // An item can move, and keeps its type then.
    const byValue = new Map(olds.map(one => [keyOf(one), one]))
    return javaList(
      Array.from(items, (item, at) => {
        const same = keyOf(olds[at]) === item ? olds[at] : byValue.get(item)
        const model = { node: same ?? olds[at] ?? olds.at(-1), isReplaced: isReplaced && items.length === olds.length }
        return convert(item, model, path, depth)
      }),
    )
  }

  function map(entries: readonly (readonly [unknown, unknown])[], model: Model, path: string, depth: number): JavaNode {
    const olds = entriesOf(model.node) ?? []
    const byKey = new Map(olds.map(entry => [keyOf(entry[0]), entry]))
    const isUniform =
      new Set(olds.map(([, value]) => (value?.kind === 'object' ? value.type.name : value?.kind))).size === 1
    const neighbour = [olds[0]?.[0], isUniform ? olds[0]?.[1] : undefined]
    return javaMap(
      entries.map(([key, value]) => {
        const [oldKey, node] = byKey.get(key) ?? neighbour
        const isReplaced = model.isReplaced && byKey.has(key)
        return [
          convert(key, { node: oldKey, isReplaced }, path, depth),
          convert(value, { node, isReplaced }, `${path}.${typeof key === 'string' ? key : '*'}`, depth),
        ]
      }),
    )
  }

  function convert(value: unknown, model: Model, path: string, outer: number): JavaNode {
    if (outer > DEPTH_MAX || --valuesLeft < 0) refuse(name, 'is too large, is too deep, or contains itself')
    if (value === null || value === undefined) return null
    if (typeof value === 'string') return javaString(value)
    if (typeof value === 'boolean') return box('boolean', Number(value))
    if (typeof value === 'number' || typeof value === 'bigint') return number(value, types.get(path), model, path)
    if (value instanceof Uint8Array) return javaBytes(value)
    if (value instanceof Date && !Number.isNaN(value.getTime())) return javaDate(value)
    if (Array.isArray(value)) return list(value, model, path, outer + 1)
    if (value instanceof Map) return map([...value], model, path, outer + 1)
    const kind = Object.prototype.toString.call(value).slice(8, -1)
    if (typeof value !== 'object' || kind !== 'Object') refuse(path, `is a ${kind}, which has no form in Java`)
    if ('javaClass' in value && 'fields' in value) return original(value, path)
    return map(
      Object.entries(value).filter(([, one]) => one !== undefined),
      model,
      path,
      outer + 1,
    )
  }

  return convert(root, { node: old, isReplaced: true }, name, 0)
}

function number(value: number | bigint, wanted: JavaNumberType | undefined, model: Model, path: string): JavaNode {
  const old = unbox(model.node)?.type
  const kept = old !== undefined && old !== 'boolean' && (model.isReplaced || fits(value, old)) ? old : undefined
  const usual =
    typeof value === 'bigint' ? 'long' : fits(value, 'int') ? 'int' : fits(value, 'long') ? 'long' : 'double'
  const type = wanted ?? kept ?? usual
  if (!fits(value, type))
    refuse(path, `does not fit the Java type ${type}. The option types of tomcatHome can name another`)
  return box(type, type === 'long' ? BigInt(value) : Number(value))
}

function fits(value: number | bigint, type: JavaNumberType): boolean {
  if (type === 'double') return typeof value === 'number'
  if (type === 'float')
    return typeof value === 'number' && Number.isFinite(Math.fround(value)) === Number.isFinite(value)
  if (typeof value === 'number' && !Number.isSafeInteger(value)) return false
  return BigInt.asIntN(BITS[type], BigInt(value)) === BigInt(value)
}

/** A string or number as JavaScript has it. Other objects equal nothing. */
function keyOf(node: JavaNode | undefined): unknown {
  return textOf(node) ?? (node !== undefined && unbox(node) !== undefined ? toJavaScript(node) : node)
}

function refuse(path: string, why: string): never {
  throw new TypeError(`${printable(path)} ${why}`)
}
