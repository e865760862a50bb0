import { Buffer } from 'node:buffer'
import { ByteWriter } from '../bytes.js'
import { DATE, defineClass, javaBytes, javaObject, NUMBER, WRITES } from './classes.js'
import { TIME_CLASSES } from './java-time.js'
import type { JavaObject, JavaPart } from './tree.js'

const INTEGER_FIELDS = {
  bitCount: 'I',
  bitLength: 'I',
  firstNonzeroByteNum: 'I',
  lowestSetBit: 'I',
  signum: 'I',
  magnitude: '[B',
}
const BIG_INTEGER = defineClass('java.math.BigInteger', '8cfc9f1fa93bfb1d', INTEGER_FIELDS, { ...NUMBER, ...WRITES })
const DECIMAL_FIELDS = { scale: 'I', intVal: 'Ljava/math/BigInteger;' }
const BIG_DECIMAL = defineClass('java.math.BigDecimal', '54c71557f981284f', DECIMAL_FIELDS, { ...NUMBER, ...WRITES })
const UUID = defineClass('java.util.UUID', 'bc9903f7986d852f', { leastSigBits: 'J', mostSigBits: 'J' })
const CHARACTER = defineClass('java.lang.Character', '348b47d96b1a2678', { value: 'C' })
const SQL_DATE = defineClass('java.sql.Date', '14fa46683f356697', {}, { parent: DATE })
const SQL_TIME = defineClass('java.sql.Time', '74894a0dd932c471', {}, { parent: DATE })
const TIMESTAMP = defineClass('java.sql.Timestamp', '2618d5c80153bf65', { nanos: 'I' }, { parent: DATE })
/** Larger numbers would take long to convert, here and in Java. */
const DECIMAL = /^([+-]?\d{1,1000})(?:\.(\d{1,1000}))?(?:e([+-]?\d{1,4}))?$/i

/** How a value of JavaScript becomes an object of one class. */
interface JdkValue {
  /** What it takes, for an error. */
  readonly expected: string
  /** Undefined if the value does not fit. */
  write(value: unknown): JavaObject | undefined
}

/** The classes of the JDK that hold one value, by name. Each takes what `unwrapJava` returns for it. */
export const JDK_VALUES: ReadonlyMap<string, JdkValue> = new Map(
  (
    [
      [BIG_DECIMAL.name, "a number, or a text such as '12.50'", decimal],
      [BIG_INTEGER.name, 'a whole number', integer],
      [UUID.name, 'the text of a UUID', uuid],
      [CHARACTER.name, 'one character', character],
      [SQL_DATE.name, 'a Date', ofDate(ms => javaObject(SQL_DATE, datePart(ms)))],
      [SQL_TIME.name, 'a Date', ofDate(ms => javaObject(SQL_TIME, datePart(ms)))],
      [TIMESTAMP.name, 'a Date', ofDate(timestamp)],
      ...TIME_CLASSES,
    ] as const
  ).map(([name, expected, write]) => [name, { expected, write }]),
)

function decimal(value: unknown): JavaObject | undefined {
  if (typeof value === 'object') return undefined
  const [, whole, fraction = '', exponent = 0] = DECIMAL.exec(String(value)) ?? []
  if (whole === undefined) return undefined
  const values = [fraction.length - Number(exponent), integer(BigInt(whole + fraction)) ?? null]
  return javaObject(BIG_DECIMAL, { values, written: [] })
}

function integer(given: unknown): JavaObject | undefined {
  if (typeof given !== 'bigint' && !Number.isSafeInteger(given)) return undefined
  const value = BigInt(given as bigint)
  const hex = value === 0n ? '' : (value < 0n ? -value : value).toString(16)
  const magnitude = javaBytes(Buffer.from(hex.padStart(hex.length + (hex.length % 2), '0'), 'hex'))
  // The first four fields are outdated. Java writes these numbers for them.
  return javaObject(BIG_INTEGER, { values: [-1, -1, -2, -2, Math.sign(Number(value)), magnitude], written: [] })
}

function uuid(value: unknown): JavaObject | undefined {
  if (typeof value !== 'string' || !/^[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}$/i.test(value)) return undefined
  const bytes = Buffer.from(value.replaceAll('-', ''), 'hex')
  return javaObject(UUID, { values: [bytes.readBigInt64BE(8), bytes.readBigInt64BE(0)] })
}

function character(value: unknown): JavaObject | undefined {
  return typeof value === 'string' && value.length === 1
    ? javaObject(CHARACTER, { values: [value.charCodeAt(0)] })
    : undefined
}

function ofDate(make: (ms: number) => JavaObject): JdkValue['write'] {
  return value => (value instanceof Date && !Number.isNaN(value.getTime()) ? make(value.getTime()) : undefined)
}

function datePart(ms: number): JavaPart {
  return { values: [], written: [new ByteWriter().long(ms).done()] }
}

/** Its Date has only whole seconds. */
function timestamp(ms: number): JavaObject {
  const wholeMs = Math.floor(ms / 1_000) * 1_000
  return javaObject(TIMESTAMP, datePart(wholeMs), { values: [(ms - wholeMs) * 1e6] })
}
