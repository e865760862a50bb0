import type { Hash64 } from '../../base/collections/hash64.js'
import { ProtocolError } from '../../base/errors.js'
import type { MemberId } from '../../channel/membership/member.js'
import { FieldReader } from '../../channel/wire/protobuf-reader.js'
import { ID_FIELD_BYTES } from '../../channel/wire/protobuf-writer.js'
import type { AttributeState, Context, RecordSnapshot } from '../model/delta.js'
import type { HybridTime } from '../model/hybrid-clock.js'
import { keyText, type RecordKey } from '../model/record-key.js'
import { type AccessStamp, NEVER } from '../model/stamp.js'
import { AttributeReader, ENTRIES_MAX, NO_VALUE, readApplied } from './attribute-reader.js'
import { readAccess, readDot, readKey } from './field-codec.js'
import { isLarge } from './large-values.js'
import { RecordHash } from './record-hash.js'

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
  readonly access: AccessStamp
  /** Where the field of the access begins. It is the last one. */
  readonly accessAt: number
  /** Whether a value is too large for the block of the record. */
  readonly hasLarge: boolean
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
 * Reads a record without its values. Returns undefined if it has expired or if an `AttributeCursor` could not read it: use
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
  if (origin === '' || seq === 0 || reader.at !== start + 2 + source[start + 1]!) return undefined
  const key = keyText(origin, seq)
  const parts = known === undefined ? new RecordHash(key) : undefined
  const origins: MemberId[] = []
  const attribute = new AttributeReader(reader, origins)
  const names: string[] = []
  const removed: string[] = []
  const context: [MemberId, number][] = []
  let latest: HybridTime = NEVER
  let hasLarge = false
  let at = reader.at
  let field = reader.next(end)
  for (; field === 2; at = reader.at, field = reader.next(end)) {
    readOrigin(reader, origins)
    if (reader.at !== at + ID_FIELD_BYTES) return undefined
  }
  for (; field === 3; at = reader.at, field = reader.next(end)) {
    const { name, stamp, valueAt, valueEnd, isUsual } = attribute.read()
    if (!isUsual) return undefined
    names.push(name)
    if (valueAt === NO_VALUE) removed.push(name)
    else hasLarge ||= isLarge(valueEnd - valueAt, end - start)
    latest = later(latest, stamp)
    parts?.attribute(name, stamp)
  }
  for (; field === 4; at = reader.at, field = reader.next(end))
    context.push(readApplied(reader, origins, context.length))
  if (field !== 5) return undefined
  const access = readAccess(reader)
  if (reader.next(end) !== 0 || reader.hasLongTag) return undefined
  latest = later(latest, access)
  const isUsual = names.length === usual.length && names.every((name, place) => name === usual[place])
  if (!isUsual) {
    if (new Set(names).size < names.length) return undefined
    usual = names
  }
  return {
    key,
    origin,
    seq,
    hash: known ?? parts!.total(),
    wallMs: latest.wallMs,
    counter: latest.counter,
    context,
    names: removed.length === 0 ? usual : [...new Set(names).difference(new Set(removed))],
    access,
    accessAt: at,
    hasLarge,
  }
}

function readOrigin(reader: FieldReader, origins: MemberId[]): void {
  if (origins.length === ENTRIES_MAX) throw new ProtocolError('Too many members in a record')
  origins.push(reader.id())
}

function later(a: HybridTime, b: HybridTime): HybridTime {
  return a.wallMs > b.wallMs || (a.wallMs === b.wallMs && a.counter >= b.counter) ? a : b
}
