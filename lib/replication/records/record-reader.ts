import { type Hash64, ZERO_HASH } from '../../base/collections/hash64.js'
import { ProtocolError } from '../../base/errors.js'
import type { MemberId } from '../../channel/membership/member.js'
import { FieldReader } from '../../channel/wire/protobuf-reader.js'
import { copyOf } from '../../channel/wire/value-memory.js'
import type { AttributeState, Context, RecordSnapshot } from '../model/delta.js'
import type { HybridTime } from '../model/hybrid-clock.js'
import { keyText, type RecordKey } from '../model/record-key.js'
import { NEVER, type Stamp } from '../model/stamp.js'
import { AttributeReader, ENTRIES_MAX, NO_VALUE, nonZero, originAt } from './attribute-reader.js'
import { ACCESS_BYTES_MAX, readAccess, readDot, readKey } from './field-codec.js'
import { CONTEXT_MAX } from './record.js'
import { attributeMix, keyMix, presenceMix } from './record-hash.js'

// Records stay packed in memory, and are read in place. That is 1.2 times as fast as protobufjs (`npm run bench -- codec`).

/** What is known of a packed record without unpacking it. `wallMs` and `counter` are those of its latest stamp. */
export interface RecordSummary extends HybridTime {
  readonly key: RecordKey
  /** The dot of the delta that created it. */
  readonly origin: MemberId
  readonly seq: number
  readonly hash: Hash64
  readonly context: Context
  /** Names of the attributes that have a value. */
  readonly names: readonly string[]
  /** Names of all attributes. `places` has two numbers for each: where its value begins (-1: no value) and ends. */
  readonly all: readonly string[]
  readonly places: readonly number[]
  /** The length of the last field if that is the last access. Otherwise 0. */
  readonly accessLength: number
}

/** Reads the fields of a record up to `end`. */
export function readRecord(reader: FieldReader, end: number = reader.nested()): RecordSnapshot {
  let key = ''
  let access = NEVER
  let ageMs = 0
  let limit = NEVER
  const origins: MemberId[] = []
  const attribute = new AttributeReader(reader, origins)
  const attributes: [string, AttributeState][] = []
  const context: [MemberId, number][] = []
  for (let field = reader.next(end); field !== 0; field = reader.next(end)) {
    if (field === 1) key = readKey(reader)
    else if (field === 2) readOrigin(reader, origins)
    else if (field === 3) {
      const { name, stamp, valueAt, valueEnd } = attribute.read()
      attributes.push([name, valueAt === NO_VALUE ? { stamp } : { stamp, value: reader.copyOf(valueAt, valueEnd) }])
    } else if (field === 4) context.push(readApplied(reader, origins, context.length))
    else if (field === 5) access = readAccess(reader)
    else if (field === 6) ageMs = reader.uint53()
    else if (field === 7) limit = readAccess(reader)
    else reader.skip()
  }
  if (key === '') throw new ProtocolError('A record without a key')
  return { key, attributes, context, access, ageMs, limit }
}

/** The attribute names of the last record. Sessions of one application usually have the same, so the list is shared. */
let usual: readonly string[] = []

/**
 * Reads a record without its values. Returns undefined if it has expired or is written in an unusual way: use
 * `readRecord` then. `known` is the record's hash if the sender included it, because to make it is most of the work.
 */
export function summarize(
  source: Uint8Array,
  start: number,
  end: number,
  known: Hash64 | undefined,
): RecordSummary | undefined {
  const reader = new FieldReader(source, start)
  if (reader.next(end) !== 1) return undefined
  const { origin, seq } = readDot(reader)
  if (origin === '' || seq === 0) return undefined
  const key = keyText(origin, seq)
  const ofKey = known === undefined ? keyMix(key) : ZERO_HASH
  let { high, low } = known ?? presenceMix(key)
  const origins: MemberId[] = []
  const attribute = new AttributeReader(reader, origins)
  const names: string[] = []
  const places: number[] = []
  const context: [MemberId, number][] = []
  let latest: HybridTime = NEVER
  let accessLength = 0
  for (let at = reader.at, field = reader.next(end); field !== 0; at = reader.at, field = reader.next(end)) {
    if (field === 2) readOrigin(reader, origins)
    else if (field === 3) {
      const { name, stamp, valueAt, valueEnd } = attribute.read()
      names.push(name)
      places.push(valueAt, valueEnd)
      latest = later(latest, stamp)
      if (known !== undefined) continue
      const mix = attributeMix(ofKey, name, stamp)
      high ^= mix.high
      low ^= mix.low
    } else if (field === 4) context.push(readApplied(reader, origins, context.length))
    else if (field === 5) {
      latest = later(latest, readAccess(reader))
      if (reader.at === end && end - at <= ACCESS_BYTES_MAX) accessLength = end - at
    } else return undefined
  }
  const isUsual = names.length === usual.length && names.every((name, place) => name === usual[place])
  if (!isUsual) {
    if (new Set(names).size < names.length) return undefined
    usual = names
  }
  const all = usual
  return {
    key,
    origin,
    seq,
    hash: known ?? { high: high >>> 0, low: low >>> 0 },
    wallMs: latest.wallMs,
    counter: latest.counter,
    context,
    names: places.includes(NO_VALUE) ? all.filter((_, place) => places[2 * place] !== NO_VALUE) : all,
    all,
    places,
    accessLength,
  }
}

/** A copy of one attribute's value in the packed record between `start` and `end`. */
export function packedValue(bytes: Uint8Array, start: number, end: number, wanted: string): Uint8Array | undefined {
  const reader = new FieldReader(bytes, start)
  const found = findAttribute(reader, end, ({ name }) => name === wanted)
  return found === undefined || found.valueAt === NO_VALUE ? undefined : reader.copyOf(found.valueAt, found.valueEnd)
}

/** As {@link packedValue}, for the stamp of the attribute. */
export function packedStamp(bytes: Uint8Array, start: number, end: number, wanted: string): Stamp | undefined {
  return findAttribute(new FieldReader(bytes, start), end, ({ name }) => name === wanted)?.stamp
}

/** The attributes of a packed record that have a value. They share one copy of the record. */
export function packedAttributes(record: Uint8Array): ReadonlyMap<string, Uint8Array> {
  const copy = copyOf(record)
  const { buffer, byteOffset } = copy
  const attributes = new Map<string, Uint8Array>()
  findAttribute(new FieldReader(copy), copy.length, ({ name, valueAt, valueEnd }) => {
    if (valueAt !== NO_VALUE) attributes.set(name, new Uint8Array(buffer, byteOffset + valueAt, valueEnd - valueAt))
    return false
  })
  return attributes
}

/** The context of the packed record between `start` and `end`. */
export function packedContext(bytes: Uint8Array, start: number, end: number): Context {
  const reader = new FieldReader(bytes, start)
  const origins: MemberId[] = []
  const context: [MemberId, number][] = []
  for (let field = reader.next(end); field !== 0; field = reader.next(end)) {
    if (field === 2) readOrigin(reader, origins)
    else if (field === 4) context.push(readApplied(reader, origins, context.length))
    else reader.skip()
  }
  return context
}

function findAttribute(
  reader: FieldReader,
  end: number,
  isWanted: (attribute: AttributeReader) => boolean,
): AttributeReader | undefined {
  const origins: MemberId[] = []
  const attribute = new AttributeReader(reader, origins)
  for (let field = reader.next(end); field !== 0; field = reader.next(end)) {
    if (field === 2) readOrigin(reader, origins)
    else if (field === 3) {
      if (isWanted(attribute.read())) return attribute
    } else reader.skip()
  }
  return undefined
}

/** Reads the last delta of one origin that the record contains. */
function readApplied(reader: FieldReader, origins: readonly MemberId[], before: number): [MemberId, number] {
  if (before === CONTEXT_MAX) throw new ProtocolError('Too long a context')
  const end = reader.nested()
  let index = 0
  let seq = 0
  for (let field = reader.next(end); field !== 0; field = reader.next(end)) {
    if (field === 1) index = reader.uint32()
    else if (field === 2) seq = reader.uint53()
    else reader.skip()
  }
  return [originAt(origins, index), nonZero(seq)]
}

function readOrigin(reader: FieldReader, origins: MemberId[]): void {
  if (origins.length === ENTRIES_MAX) throw new ProtocolError('Too many members in a record')
  origins.push(reader.id())
}

function later(a: HybridTime, b: HybridTime): HybridTime {
  return a.wallMs > b.wallMs || (a.wallMs === b.wallMs && a.counter >= b.counter) ? a : b
}
