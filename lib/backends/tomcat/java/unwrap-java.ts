import { Buffer } from 'node:buffer'
import type { JavaValue } from './to-javascript.js'

/** A larger scale is written as an exponent. */
const SCALE_MAX = 100
/** The first byte of a `java.time.Ser`. */
const TIME = { instant: 2, localDate: 3 }
/** The field `tag` of a `java.util.CollSer`, which stands for `List.of`, `Set.of` and `Map.of`. */
const IMMUTABLE = { set: 2, map: 3 }

/** By the name of the class. Each returns undefined if it does not know the content. */
const READERS: readonly (readonly [RegExp, (value: JavaValue) => unknown])[] = [
  [/^\[/, ({ items }) => [...items]],
  [/^java\.util\.(LinkedList|ArrayDeque|concurrent\.CopyOnWriteArrayList)$/, elements],
  [/^java\.util\.(Linked)?HashSet$/, value => new Set(elements(value))],
  // Its comparator comes first.
  [/^java\.util\.TreeSet$/, ({ items }) => new Set(items.slice(2))],
  [/^java\.util\.(LinkedHashMap|TreeMap|Hashtable)$/, value => mapOf(elements(value))],
  // It has no size, and ends with two nulls.
  [/^java\.util\.concurrent\.ConcurrentHashMap$/, ({ items }) => mapOf(items.slice(0, -2))],
  [/^java\.util\.CollSer$/, immutable],
  [/^java\.util\.Arrays\$ArrayList$/, ({ fields: { a } }) => unwrapJava(a)],
  [/^java\.util\.Collections\$(Unmodifiable|Synchronized)/, ({ fields: { c, m } }) => unwrapJava(c ?? m)],
  [/^java\.util\.UUID$/, uuid],
  [/^java\.math\.BigInteger$/, integer],
  [/^java\.math\.BigDecimal$/, decimal],
  [/^java\.time\.Ser$/, time],
]

/** Reads a JavaValue of a common class of the JDK, such as a HashSet or BigDecimal. Its elements, and any other value, stay as they are. */
export function unwrapJava(value: unknown): unknown {
  if (!isJavaValue(value)) return value
  return READERS.find(([name]) => name.test(value.javaClass))?.[1](value) ?? value
}

function isJavaValue(value: unknown): value is JavaValue {
  const { javaClass, fields, items } = (value ?? {}) as Partial<JavaValue>
  return typeof javaClass === 'string' && typeof fields === 'object' && fields !== null && Array.isArray(items)
}

/** A collection writes its size first. */
function elements({ items }: JavaValue): unknown[] {
  return items.slice(1)
}

function mapOf(items: readonly unknown[]): Map<unknown, unknown> {
  return new Map(Array.from({ length: items.length >> 1 }, (_, at) => [items[2 * at], items[2 * at + 1]]))
}

function immutable(value: JavaValue): unknown {
  const { tag } = value.fields
  const items = elements(value)
  return tag === IMMUTABLE.map ? mapOf(items) : tag === IMMUTABLE.set ? new Set(items) : items
}

function uuid({ fields: { mostSigBits, leastSigBits } }: JavaValue): string | undefined {
  const halves = [mostSigBits, leastSigBits]
  if (!halves.every(half => typeof half === 'bigint' || Number.isInteger(half))) return undefined
  const hex = (half: unknown): string => BigInt.asUintN(64, BigInt(half as bigint)).toString(16)
  const digits = halves.map(half => hex(half).padStart(16, '0')).join('')
  return digits.replace(/^(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-')
}

function integer({ fields: { signum, magnitude } }: JavaValue): bigint | undefined {
  if (!(magnitude instanceof Uint8Array)) return undefined
  return BigInt(`0x0${Buffer.from(magnitude).toString('hex')}`) * (signum === -1 ? -1n : 1n)
}

function decimal({ fields: { intVal, scale } }: JavaValue): string | undefined {
  const unscaled = unwrapJava(intVal)
  if (typeof unscaled !== 'bigint' || typeof scale !== 'number') return undefined
  if (scale === 0) return String(unscaled)
  if (scale < 0 || scale > SCALE_MAX) return `${unscaled}e${-scale}`
  const digits = String(unscaled < 0n ? -unscaled : unscaled).padStart(scale + 1, '0')
  return `${unscaled < 0n ? '-' : ''}${digits.slice(0, -scale)}.${digits.slice(-scale)}`
}

function time({ items: [block] }: JavaValue): Date | string | undefined {
  if (!(block instanceof Uint8Array)) return undefined
  const bytes = Buffer.from(block)
  if (bytes[0] === TIME.instant && bytes.length === 13)
    return new Date(Number(bytes.readBigInt64BE(1)) * 1_000 + Math.floor(bytes.readInt32BE(9) / 1e6))
  if (bytes[0] !== TIME.localDate || bytes.length !== 7) return undefined
  const year = bytes.readInt32BE(1)
  const parts = [Math.abs(year), bytes[5], bytes[6]].map((part, at) => String(part).padStart(at === 0 ? 4 : 2, '0'))
  return (year < 0 ? '-' : '') + parts.join('-')
}
