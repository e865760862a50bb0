import { Buffer } from 'node:buffer'
import { ByteReader, ByteWriter, UnreadableError } from '../bytes.js'
import { defineClass, javaObject } from './classes.js'
import { readUtf } from './stream-reader.js'
import { writeUtf } from './stream-writer.js'
import { FLAG, type JavaObject } from './tree.js'

/** Java writes it in place of each class of `java.time`. Its first byte says which. */
export const SER = 'java.time.Ser'
const TYPE = defineClass(SER, '955d84ba1b2248b2', {}, { flags: FLAG.externalizable | FLAG.blocks })
const REGION = 7
const OFFSET = 8
/** An offset that is a multiple of this takes one byte. */
const QUARTER_HOUR = 900
const IN_SECONDS = 127

/** A part of a text in ISO 8601, and its bytes. */
interface Part {
  readonly pattern: string
  read(input: ByteReader): string
  /** `groups`: those of `pattern`. Returns false if there is no such time. */
  write(output: ByteWriter, groups: readonly (string | undefined)[]): unknown
}

const two = (value: number): string => String(value).padStart(2, '0')
const signedByte = (input: ByteReader): number => (input.byte() << 24) >> 24
const nanosIn = (fraction = ''): number => Number(fraction.padEnd(9, '0'))
const literal = (text: string): Part => ({ pattern: text, read: () => text, write() {} })

function isDay(year: number, month: number, day: number): boolean {
  // The calendar repeats after 400 years.
  const date = new Date(Date.UTC(2_000 + (year % 400), month - 1, day))
  return date.getUTCMonth() === month - 1 && date.getUTCDate() === day
}

const YEAR: Part = {
  pattern: '([+-]?\\d{4,9})',
  read(input) {
    const year = input.int()
    return (year < 0 ? '-' : '') + String(Math.abs(year)).padStart(4, '0')
  },
  write: (output, [year]) => output.int(Number(year)),
}

const MONTH: Part = {
  pattern: '-(0[1-9]|1[0-2])',
  read: input => `-${two(input.byte())}`,
  write: (output, [month]) => output.byte(Number(month)),
}

/** With the day. `year`: undefined if the text has one. */
function date(year?: number): Part {
  return {
    pattern: `${year === undefined ? YEAR.pattern : '-()'}${MONTH.pattern}-(\\d\\d)`,
    read: input => `${year === undefined ? YEAR.read(input) : '-'}${MONTH.read(input)}-${two(input.byte())}`,
    write(output, [given, month, day]) {
      if (year === undefined) output.int(Number(given))
      return isDay(year ?? Number(given), Number(month), Number(day)) && output.byte(Number(month)).byte(Number(day))
    },
  }
}

/** The last number that is not followed by zeros alone has its bits inverted. */
const TIME: Part = {
  pattern: '([01]\\d|2[0-3]):([0-5]\\d)(?::([0-5]\\d)(?:\\.(\\d{1,9}))?)?',
  read(input) {
    const numbers: number[] = []
    while (numbers.length < 3 && !((numbers.at(-1) ?? 0) < 0)) numbers.push(signedByte(input))
    const nanos = (numbers.at(-1) as number) < 0 ? 0 : input.int()
    const [hour = 0, minute = 0, second = 0] = numbers.map(one => (one < 0 ? ~one : one))
    return `${two(hour)}:${two(minute)}${second + nanos > 0 ? `:${two(second)}` : ''}${fractionOf(nanos)}`
  },
  write(output, [hour, minute, second = '0', fraction]) {
    const numbers = [hour, minute, second].map(Number)
    const nanos = nanosIn(fraction)
    while (nanos === 0 && numbers.length > 1 && numbers.at(-1) === 0) numbers.pop()
    for (const [at, one] of numbers.entries()) output.byte(nanos === 0 && at === numbers.length - 1 ? ~one & 0xff : one)
    if (nanos > 0) output.int(nanos)
  },
}

function fractionOf(nanos: number): string {
  return nanos === 0
    ? ''
    : `.${String(nanos)
        .padStart(9, '0')
        .replace(/(000)+$/, '')}`
}

const ZONE_OFFSET: Part = {
  pattern: '(?:Z|([+-])(\\d\\d):([0-5]\\d)(?::([0-5]\\d))?)',
  read(input) {
    const first = signedByte(input)
    const total = first === IN_SECONDS ? input.int() : first * QUARTER_HOUR
    const size = Math.abs(total)
    const rest = `${two(Math.floor(size / 3_600))}:${two(Math.floor(size / 60) % 60)}${size % 60 > 0 ? `:${two(size % 60)}` : ''}`
    return total === 0 ? 'Z' : (total < 0 ? '-' : '+') + rest
  },
  write(output, [sign, hours = '0', minutes = '0', seconds = '0']) {
    const total = (sign === '-' ? -1 : 1) * (Number(hours) * 3_600 + Number(minutes) * 60 + Number(seconds))
    if (Math.abs(total) > 18 * 3_600) return false
    return total % QUARTER_HOUR === 0 ? output.byte((total / QUARTER_HOUR) & 0xff) : output.byte(IN_SECONDS).int(total)
  },
}

const ZONE_REGION: Part = {
  pattern: '([A-Za-z][\\w~/.+-]{1,100})',
  read: readUtf,
  write: (output, [name = '']) => isZone(name) && writeUtf(output, name),
}

function isZone(timeZone: string): boolean {
  try {
    return new Intl.DateTimeFormat('en', { timeZone }).resolvedOptions().timeZone !== undefined
  } catch {
    return false
  }
}

/** The offset, and then the zone, which can be the offset again. */
const ZONED: Part = {
  pattern: `${ZONE_OFFSET.pattern}(?:\\[${ZONE_REGION.pattern}\\])?`,
  read(input) {
    const offset = ZONE_OFFSET.read(input)
    return input.byte() === REGION ? `${offset}[${ZONE_REGION.read(input)}]` : ZONE_OFFSET.read(input)
  },
  write(output, groups) {
    if (ZONE_OFFSET.write(output, groups) === false) return false
    if (groups[4] === undefined) return ZONE_OFFSET.write(output.byte(OFFSET), groups)
    return ZONE_REGION.write(output.byte(REGION), groups.slice(4))
  },
}

const DURATION: Part = {
  pattern: 'PT(?=.)(?:(-?\\d{1,12})H)?(?:(-?\\d{1,14})M)?(?:(-?)(\\d{1,16})(?:\\.(\\d{1,9}))?S)?',
  read(input) {
    const total = input.long() * 10n ** 9n + BigInt(input.int())
    const [size, sign] = total < 0n ? [-total, '-'] : [total, '']
    const seconds = size / 10n ** 9n
    const fraction = fractionOf(Number(size % 10n ** 9n)).replace(/0+$/, '')
    const parts = [`${seconds / 3_600n}H`, `${(seconds / 60n) % 60n}M`, `${seconds % 60n}${fraction}S`]
    return `PT${parts.map(part => (/^0\D$/.test(part) ? '' : sign + part)).join('') || '0S'}`
  },
  write(output, [hours = '0', minutes = '0', sign, seconds = '0', fraction]) {
    const rest = (BigInt(seconds) * 10n ** 9n + BigInt(nanosIn(fraction))) * (sign === '-' ? -1n : 1n)
    const total = (BigInt(hours) * 3_600n + BigInt(minutes) * 60n) * 10n ** 9n + rest
    const nanos = ((total % 10n ** 9n) + 10n ** 9n) % 10n ** 9n
    output.long((total - nanos) / 10n ** 9n).int(Number(nanos))
  },
}

const PERIOD: Part = {
  pattern: 'P(?=.)(?:(-?\\d{1,9})Y)?(?:(-?\\d{1,9})M)?(?:(-?\\d{1,9})D)?',
  read: input => `P${[...'YMD'].map(unit => `${input.int()}${unit}`.replace(/^0\D$/, '')).join('') || '0D'}`,
  write(output, groups) {
    for (const one of groups) output.int(Number(one ?? 0))
  },
}

const DATE_TIME = [date(), literal('T'), TIME]

/** By the first byte: the name of the class, an example, and the parts. An Instant is a Date. */
const KINDS: Readonly<Record<number, readonly [name: string, example: string, ...Part[]]>> = {
  1: ['Duration', 'PT1H30M', DURATION],
  2: ['Instant', ''],
  3: ['LocalDate', '2020-01-02', date()],
  4: ['LocalTime', '10:15:30', TIME],
  5: ['LocalDateTime', '2020-01-02T10:15:30', ...DATE_TIME],
  6: ['ZonedDateTime', '2020-01-02T10:15+01:00[Europe/Paris]', ...DATE_TIME, ZONED],
  [REGION]: ['ZoneId', 'Europe/Paris', ZONE_REGION],
  [OFFSET]: ['ZoneOffset', '+01:00', ZONE_OFFSET],
  9: ['OffsetTime', '10:15+01:00', TIME, ZONE_OFFSET],
  10: ['OffsetDateTime', '2020-01-02T10:15+01:00', ...DATE_TIME, ZONE_OFFSET],
  11: ['Year', '2020', YEAR],
  12: ['YearMonth', '2020-01', YEAR, MONTH],
  13: ['MonthDay', '--01-02', date(2_000)],
  14: ['Period', 'P1Y2M3D', PERIOD],
}
const INSTANT = 2

/** The classes of `java.time`: the name, what JavaScript must give, and how that is written. */
export const TIME_CLASSES: readonly (readonly [string, string, (value: unknown) => JavaObject | undefined])[] =
  Object.entries(KINDS).map(([tag, [name, example]]) => [
    `java.time.${name}`,
    example === '' ? 'a Date' : `a text such as '${example}'`,
    value => writeTime(Number(tag), value),
  ])

/** The class for which these bytes of a `Ser` stand. */
export function timeClassOf(block: unknown): string | undefined {
  const name = block instanceof Uint8Array ? KINDS[block[0] ?? 0]?.[0] : undefined
  return name && `java.time.${name}`
}

/** The text that Java's `toString` gives, or a Date for an Instant. Undefined if the bytes of the `Ser` are unknown. */
export function readTime(block: unknown): Date | string | undefined {
  if (!(block instanceof Uint8Array) || timeClassOf(block) === undefined) return undefined
  const input = new ByteReader(Buffer.from(block))
  const tag = input.byte()
  try {
    if (tag === INSTANT) return new Date(Number(input.long()) * 1_000 + Math.floor(input.int() / 1e6))
    return partsOf(tag)
      .map(part => part.read(input))
      .join('')
  } catch (error) {
    if (error instanceof UnreadableError) return undefined
    throw error
  }
}

function partsOf(tag: number): Part[] {
  return KINDS[tag]?.slice(2) as Part[]
}

function writeTime(tag: number, value: unknown): JavaObject | undefined {
  const output = new ByteWriter().byte(tag)
  if (tag === INSTANT) {
    if (!(value instanceof Date) || Number.isNaN(value.getTime())) return undefined
    const seconds = Math.floor(value.getTime() / 1_000)
    output.long(seconds).int((value.getTime() - seconds * 1_000) * 1e6)
  } else {
    if (typeof value !== 'string') return undefined
    let rest = value
    for (const part of partsOf(tag)) {
      const [text, ...groups] = new RegExp(`^${part.pattern}`).exec(rest) ?? []
      if (text === undefined || part.write(output, groups) === false) return undefined
      rest = rest.slice(text.length)
    }
    if (rest !== '') return undefined
  }
  return javaObject(TYPE, { values: [], written: [output.done()] })
}
