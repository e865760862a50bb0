import { type Hash64, ZERO_HASH } from '../../base/collections/hash64.js'
import { ProtocolError } from '../../base/errors.js'
import type { MemberId } from '../../channel/membership/member.js'
import { FieldReader } from '../../channel/wire/protobuf-reader.js'
import type { AttributeState, Context, RecordSnapshot } from '../model/delta.js'
import type { HybridTime } from '../model/hybrid-clock.js'
import { keyText, type RecordKey } from '../model/record-key.js'
import { isTime, NEVER, type Stamp } from '../model/stamp.js'
import { readAccess, readDot, readKey } from './field-codec.js'
import { NAME_BYTES_MAX, VALUE_BYTES_MAX } from './limits.js'
import { CONTEXT_MAX } from './record.js'
import { attributeMix, keyMix, presenceMix } from './record-hash.js'

// Records stay packed in memory, and are read in place. That is 1.2 times as fast as protobufjs (`npm run bench -- codec`).

/** Largest number of attributes, or of origins, in a received record, to which several members may have written. */
const ENTRIES_MAX = 65_536
/** Stands for the beginning of a missing value. */
const NO_VALUE = -1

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
}

/** Reads the fields of a record up to `end`. */
export function readRecord(reader: FieldReader, end: number = reader.nested()): RecordSnapshot {
  let key = ''
  let access = NEVER
  let ageMs = 0
  let limit = NEVER
  const origins: MemberId[] = []
  const attributes: [string, AttributeState][] = []
  const context: [MemberId, number][] = []
  for (let field = reader.next(end); field !== 0; field = reader.next(end)) {
    if (field === 1) key = readKey(reader)
    else if (field === 2) readOrigin(reader, origins)
    else if (field === 3) {
      const { name, stamp, valueAt, valueEnd } = readAttribute(reader, origins, attributes.length)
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
  const names: string[] = []
  const places: number[] = []
  const context: [MemberId, number][] = []
  let latest: HybridTime = NEVER
  for (let field = reader.next(end); field !== 0; field = reader.next(end)) {
    if (field === 2) readOrigin(reader, origins)
    else if (field === 3) {
      const { name, stamp, valueAt, valueEnd } = readAttribute(reader, origins, names.length)
      names.push(name)
      places.push(valueAt, valueEnd)
      latest = later(latest, stamp)
      if (known !== undefined) continue
      const mix = attributeMix(ofKey, name, stamp)
      high ^= mix.high
      low ^= mix.low
    } else if (field === 4) context.push(readApplied(reader, origins, context.length))
    else if (field === 5) latest = later(latest, readAccess(reader))
    else return undefined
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
  }
}

/** A copy of one attribute's value in the packed record between `start` and `end`. */
export function packedValue(bytes: Uint8Array, start: number, end: number, wanted: string): Uint8Array | undefined {
  const reader = new FieldReader(bytes, start)
  const origins: MemberId[] = []
  for (let field = reader.next(end); field !== 0; field = reader.next(end)) {
    if (field === 2) readOrigin(reader, origins)
    else if (field === 3) {
      const { name, valueAt, valueEnd } = readAttribute(reader, origins, 0)
      if (name === wanted) return valueAt === NO_VALUE ? undefined : reader.copyOf(valueAt, valueEnd)
    } else reader.skip()
  }
  return undefined
}

/** An attribute without its value, of which it says the place. */
interface LocatedAttribute {
  readonly name: string
  readonly stamp: Stamp
  readonly valueAt: number
  readonly valueEnd: number
}

function readAttribute(reader: FieldReader, origins: readonly MemberId[], before: number): LocatedAttribute {
  if (before === ENTRIES_MAX) throw new ProtocolError('Too many attributes')
  const end = reader.nested()
  let name = ''
  let index = 0
  let wallMs = 0
  let counter = 0
  let seq = 0
  let valueAt = NO_VALUE
  let valueEnd = 0
  for (let field = reader.next(end); field !== 0; field = reader.next(end)) {
    if (field === 1) name = reader.text(NAME_BYTES_MAX)
    else if (field === 2) index = reader.uint32()
    else if (field === 3) wallMs = reader.uint53()
    else if (field === 4) counter = reader.uint32()
    else if (field === 5) seq = reader.uint53()
    else if (field === 6) {
      valueAt = reader.pass(VALUE_BYTES_MAX)
      valueEnd = reader.at
    } else reader.skip()
  }
  if (!isTime(wallMs, counter)) throw new ProtocolError('A stamp is out of range')
  const stamp = { wallMs, counter, origin: originAt(origins, index), seq: nonZero(seq) }
  return { name, stamp, valueAt, valueEnd }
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

function originAt(origins: readonly MemberId[], index: number): MemberId {
  const id = origins[index]
  if (id === undefined || id === '') throw new ProtocolError('A member is referred to that is not listed')
  return id
}

function nonZero(seq: number): number {
  if (seq === 0) throw new ProtocolError('Numbers start at 1')
  return seq
}

function later(a: HybridTime, b: HybridTime): HybridTime {
  return a.wallMs > b.wallMs || (a.wallMs === b.wallMs && a.counter >= b.counter) ? a : b
}
