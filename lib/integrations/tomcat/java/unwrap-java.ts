import { Buffer } from 'node:buffer'
import { readTime } from './java-time.js'
import { IMMUTABLE } from './jdk-collections.js'
import { isJavaValue, type JavaValue } from './to-javascript.js'

/** A larger scale is written as an exponent. */
const SCALE_MAX = 100

/** By the name of the class. Each returns undefined if it does not know the content. */
const READERS: readonly (readonly [RegExp, (value: JavaValue) => unknown])[] = [
  [/^\[/, ({ items }) => [...items]],
  [/^java\.util\.(LinkedList|ArrayDeque|concurrent\.CopyOnWriteArrayList)$/, elements],
  [
    /^java\.util\.(Vector|Stack)$/,
    ({ fields: { elementData, elementCount } }) => itemsIn(elementData)?.slice(0, Number(elementCount)),
  ],
  [/^java\.util\.(Linked)?HashSet$/, value => new Set(elements(value))],
  // Its comparator comes first.
  [/^java\.util\.TreeSet$/, ({ items }) => new Set(items.slice(2))],
  [/^java\.util\.EnumSet\$SerializationProxy$/, ({ fields }) => new Set(itemsIn(fields['elements']))],
  [/^java\.util\.(LinkedHashMap|TreeMap|EnumMap|Hashtable|Properties)$/, value => mapOf(elements(value))],
  // It has no size, and ends with two nulls.
  [/^java\.util\.concurrent\.ConcurrentHashMap$/, ({ items }) => mapOf(items.slice(0, -2))],
  [/^java\.util\.CollSer$/, value => asKind(IMMUTABLE[Number(value.fields['tag'])], elements(value))],
  [/^java\.util\.Collections\$(Empty|Singleton)(List|Set|Map)$/, fixed],
  [/^java\.util\.Arrays\$ArrayList$/, ({ fields: { a } }) => unwrapJava(a)],
  [/^java\.util\.Collections\$(Unmodifiable|Synchronized)/, wrapped],
  [
    /^java\.(lang\.Character|util\.concurrent\.atomic\.Atomic(Integer|Long|Reference))$/,
    ({ fields: { value } }) => value,
  ],
  [/^java\.util\.concurrent\.atomic\.AtomicBoolean$/, ({ fields: { value } }) => value !== 0],
  [/^java\.lang\.StringBu(ilder|ffer)$/, builder],
  [/^java\.util\.UUID$/, uuid],
  [
    /^java\.util\.Locale$/,
    ({ fields: { language, script, country, variant } }) =>
      [language, script, country, variant].filter(Boolean).join('-'),
  ],
  [/^java\.util\.Currency$/, ({ fields: { currencyCode } }) => currencyCode],
  [/^java\.net\.URI$/, ({ fields: { string } }) => string],
  [/^java\.math\.BigInteger$/, integer],
  [/^java\.math\.BigDecimal$/, decimal],
  [/^java\.time\.Ser$/, ({ items: [block] }) => readTime(block)],
  [/^java\.sql\.(Date|Time|Timestamp)$/, sqlDate],
  [/^java\.util\.GregorianCalendar$/, ({ fields: { time } }) => new Date(Number(time))],
]

/** Reads a JavaValue of a common class of the JDK, such as a HashSet or BigDecimal. Its elements, and any other value, stay as they are. */
export function unwrapJava(value: unknown): unknown {
  if (!isJavaValue(value)) return value
  return READERS.find(([name]) => name.test(value.javaClass))?.[1](value) ?? value
}

/** A collection writes its size first. */
function elements({ items }: JavaValue): unknown[] {
  return items.slice(1)
}

function itemsIn(array: unknown): readonly unknown[] | undefined {
  return isJavaValue(array) ? array.items : undefined
}

function mapOf(items: readonly unknown[]): Map<unknown, unknown> {
  return new Map(Array.from({ length: items.length >> 1 }, (_, at) => [items[2 * at], items[2 * at + 1]]))
}

function asKind(kind: string | undefined, items: unknown[]): unknown {
  return kind === 'map' ? mapOf(items) : kind === 'set' ? new Set(items) : items
}

function fixed({ javaClass, fields }: JavaValue): unknown {
  return asKind(/(Set|Map)$/.exec(javaClass)?.[0].toLowerCase(), Object.values(fields))
}

/** A stream can have a wrapper that contains itself. */
function wrapped(wrapper: JavaValue): unknown {
  const seen = new Set<unknown>()
  let inner: unknown = wrapper
  while (isJavaValue(inner) && /\$(Unmodifiable|Synchronized)/.test(inner.javaClass)) {
    if (seen.size === seen.add(inner).size) return undefined
    inner = inner.fields['c'] ?? inner.fields['m']
  }
  return unwrapJava(inner)
}

function builder({ fields: { value, count }, items: [block, characters] }: JavaValue): string | undefined {
  const length = block instanceof Uint8Array && block.length === 4 ? Buffer.from(block).readInt32BE() : count
  return itemsIn(value ?? characters)
    ?.slice(0, Number(length))
    .join('')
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
  const unscaled = isJavaValue(intVal) ? integer(intVal) : undefined
  if (unscaled === undefined || typeof scale !== 'number') return undefined
  if (scale === 0) return String(unscaled)
  if (scale < 0 || scale > SCALE_MAX) return `${unscaled}e${-scale}`
  const digits = String(unscaled < 0n ? -unscaled : unscaled).padStart(scale + 1, '0')
  return `${unscaled < 0n ? '-' : ''}${digits.slice(0, -scale)}.${digits.slice(-scale)}`
}

function sqlDate({ fields: { nanos = 0 }, items: [block] }: JavaValue): Date | undefined {
  if (!(block instanceof Uint8Array) || block.length !== 8) return undefined
  return new Date(Number(Buffer.from(block).readBigInt64BE()) + Math.floor(Number(nanos) / 1e6))
}
