import { Buffer } from 'node:buffer'
import { SmallMap } from '../../base/collections/small-map.js'
import type { MemberId } from '../../channel/membership/member.js'
import {
  ID_FIELD_BYTES,
  nest,
  nestedBytes,
  textBytes,
  uintBytes,
  writeBytes,
  writeId,
  writeText,
  writeUint,
} from '../../channel/wire/protobuf-writer.js'
import { varintBytes, writeVarint } from '../../channel/wire/varint.js'
import { CONTEXT_MAX, type Context, type DeltaWrites, type RecordSnapshot } from '../model/delta.js'
import { type RecordKey, seqOf } from '../model/record-key.js'
import { type AccessStamp, compareStamps, NEVER, type Stamp } from '../model/stamp.js'
import { type AttributeCursor, LARGE_FIELD, nameBit } from './attribute-cursor.js'
import { writeAccess } from './field-codec.js'
import { bytesOfLarge, isLarge, type LargeList, NO_LARGE } from './large-values.js'
import { RecordHash } from './record-hash.js'

/** The longest field of an attribute without its name and value, and the longest field of the context. Each with a new origin. */
const ENTRY_BYTES_MAX = 64
/** Usual records are put together here. */
const SCRATCH = Buffer.alloc(2 ** 20)
/** Up to so many written names are compared with the bytes of a stored one. */
const COMPARED_MAX = 16
const NO_NAMES: string[] = []

/** What a delta or a snapshot brings to a record. */
export interface RecordEdit {
  readonly key: RecordKey
  readonly writes: DeltaWrites
  stampAt(place: number): Stamp
  /** The whole context of the result. */
  readonly context: Context
  /** The last access that an expiry has judged as too old. */
  readonly limit: AccessStamp
  /** See `Delta.isLent`. */
  readonly isLent: boolean
}

/** See `RecordBlock`. */
interface OldRecord {
  readonly length: number
  readonly large: LargeList
  cursor(): AttributeCursor
}

/** The edit that merges a whole record. `context`: that of the result. */
export function editOf(
  { key, attributes, limit }: Pick<RecordSnapshot, 'key' | 'attributes' | 'limit'>,
  context: Context,
): RecordEdit {
  const writes = new SmallMap<Uint8Array | undefined>()
  const stamps: Stamp[] = []
  for (const [name, { stamp, value }] of attributes) {
    const place = writes.placeOf(name)
    if (place !== -1 && compareStamps(stamp, stamps[place]!) <= 0) continue
    stamps[place === -1 ? writes.size : place] = stamp
    writes.set(name, value)
  }
  return { key, writes, stampAt: place => stamps[place]!, context, limit, isLent: false }
}

/**
 * Writes a `Record` of `replication.proto` up to its context: an old record, with those attributes of an edit that have a later stamp.
 * The other attributes are copied as bytes. Edits can be merged in any order and more than once, with the same result.
 */
export class RecordMerge {
  /** The result is from 0 to `length`, followed by room for the remaining fields. It is valid only until the next merge. */
  readonly bytes: Buffer
  length = 0
  /** The names of the attributes that have changed. */
  names: string[] = NO_NAMES
  /** By how much the hash of the record has changed. */
  readonly hash: RecordHash
  large: LargeList
  readonly #edit: RecordEdit
  readonly #oldLarge: LargeList
  /** About how large the result is, to decide which values are large. */
  readonly #recordBytes: number
  #origins: readonly MemberId[] = NO_NAMES
  /** For each origin, its place in the list. Only if the list may get long. */
  readonly #places: Map<MemberId, number> | undefined
  /** The places of origins that nothing refers to any more. */
  #unused: number[] | undefined

  /** `isWhole`: all values stay in the record. */
  constructor(edit: RecordEdit, isWhole: boolean, old?: OldRecord) {
    const { key, writes, context } = edit
    const count = writes.size
    this.large = this.#oldLarge = old?.large ?? NO_LARGE
    let most = (old?.length ?? 0) + ENTRY_BYTES_MAX * (count + context.length + 2)
    for (let place = 0; place < count; place++)
      most += 3 * writes.nameAt(place).length + (writes.valueAt(place)?.length ?? 0)
    this.#recordBytes = isWhole ? 0 : most + bytesOfLarge(this.large)
    for (let place = 0; place < count && most > SCRATCH.length; place++) {
      const length = writes.valueAt(place)?.length ?? 0
      if (isLarge(length, this.#recordBytes)) most -= length
    }
    const bytes = (this.bytes = most <= SCRATCH.length ? SCRATCH : Buffer.allocUnsafeSlow(most))
    const cursor = old?.cursor()
    this.#edit = edit
    this.hash = new RecordHash(key)
    if (cursor === undefined) {
      const seq = seqOf(key)
      this.length = writeUint(bytes, writeId(bytes, nest(bytes, 0, 1, ID_FIELD_BYTES + uintBytes(seq)), 1, key), 2, seq)
    } else {
      this.#origins = cursor.origins
      this.#copy(cursor, cursor.recordAt, cursor.end)
    }
    if (count > CONTEXT_MAX) this.#places = new Map(this.#origins.map((origin, place) => [origin, place]))
    for (let place = 0; place < count; place++) this.#list(edit.stampAt(place).origin, cursor)
    for (const dot of context) this.#list(dot[0], cursor)
    const isMet = new Array<boolean | undefined>(count)
    if (cursor !== undefined) this.#replaceAttributes(cursor, isMet)
    for (let place = 0; place < count; place++) if (isMet[place] !== true) this.#writeAttribute(place, false)
    for (const dot of context) {
      const place = this.#placeOf(dot[0])
      const at = nest(bytes, this.length, 4, uintBytes(place) + uintBytes(dot[1]))
      this.length = writeUint(bytes, writeUint(bytes, at, 1, place), 2, dot[1])
    }
  }

  #placeOf(origin: MemberId): number {
    return this.#places === undefined ? this.#origins.indexOf(origin) : (this.#places.get(origin) ?? -1)
  }

  /** Adds an origin if it is new. The old ones keep their places, because the attributes that are copied refer to them. */
  #list(origin: MemberId, old: AttributeCursor | undefined): void {
    if (this.#placeOf(origin) !== -1) return
    if (this.#origins === (old?.origins ?? NO_NAMES)) {
      this.#origins = [...this.#origins]
      // Only an origin that a full context has forgotten can be unused.
      if (this.#origins.length >= CONTEXT_MAX) this.#unused = this.#unusedOrigins(old!)
    }
    const origins = this.#origins as MemberId[]
    const place = this.#unused?.pop() ?? origins.length
    const end = writeId(this.bytes, this.length - (origins.length - place) * ID_FIELD_BYTES, 2, origin)
    this.length = Math.max(this.length, end)
    origins[place] = origin
    this.#places?.set(origin, place)
  }

  #copy({ bytes }: AttributeCursor, start: number, end: number): void {
    if (end > start) this.length += (bytes as Buffer).copy(this.bytes, this.length, start, end)
  }

  #unusedOrigins(old: AttributeCursor): number[] {
    const { writes, context, stampAt } = this.#edit
    const used = new Set<MemberId>(context.map(([origin]) => origin))
    for (let place = 0; place < writes.size; place++) used.add(stampAt(place).origin)
    while (old.next()) used.add(old.stamp.origin)
    return old.rewind().origins.flatMap((origin, place) => (used.has(origin) ? [] : [place]))
  }

  /** Notes in `isMet` which attributes of the edit the old record has. */
  #replaceAttributes(old: AttributeCursor, isMet: (boolean | undefined)[]): void {
    const { writes, stampAt } = this.#edit
    let from = old.end
    let bits = 0
    for (let place = writes.size - 1; place >= 0; place--) bits |= nameBit(writes.nameAt(place))
    while (old.next(bits)) {
      const place = placeIn(writes, old)
      const stamp = place === -1 ? undefined : old.stamp
      if (place !== -1) isMet[place] = true
      if (stamp === undefined || compareStamps(stampAt(place), stamp) <= 0) continue
      this.#copy(old, from, old.start)
      from = old.end
      this.hash.attribute(writes.nameAt(place), stamp)
      const hadValue = old.findValue()
      if (old.large !== -1) this.#ownLarge()[old.large] = undefined
      this.#writeAttribute(place, hadValue)
    }
    this.#copy(old, from, old.end)
  }

  /** The list for the result. Views may still have the old one. */
  #ownLarge(): (Uint8Array | undefined)[] {
    if (this.large === this.#oldLarge) this.large = [...this.large]
    return this.large as (Uint8Array | undefined)[]
  }

  /** Returns the place of the value. It is copied if it is lent, or would keep much other memory alive. */
  #addLarge(value: Uint8Array): number {
    const list = this.#ownLarge()
    const place = list.includes(undefined) ? list.indexOf(undefined) : list.length
    list[place] = this.#edit.isLent || 8 * value.length < 7 * value.buffer.byteLength ? new Uint8Array(value) : value
    return place
  }

  #writeAttribute(place: number, hadValue: boolean): void {
    const { bytes } = this
    const { writes, stampAt } = this.#edit
    const name = writes.nameAt(place)
    const value = writes.valueAt(place)
    const stamp = stampAt(place)
    const { wallMs, counter, seq } = stamp
    const origin = this.#placeOf(stamp.origin)
    const large = value !== undefined && isLarge(value.length, this.#recordBytes) ? this.#addLarge(value) : undefined
    const valueBytes =
      value === undefined ? 0 : large === undefined ? nestedBytes(value.length) : 1 + varintBytes(large)
    const stampBytes = uintBytes(origin) + uintBytes(wallMs) + uintBytes(counter) + uintBytes(seq)
    let at = nest(bytes, this.length, 3, nestedBytes(textBytes(name)) + stampBytes + valueBytes)
    bytes[at++] = (1 << 3) | 2
    at = writeUint(bytes, writeText(bytes, at, name), 2, origin)
    at = writeUint(bytes, writeUint(bytes, writeUint(bytes, at, 3, wallMs), 4, counter), 5, seq)
    if (large !== undefined) {
      bytes[at] = LARGE_FIELD << 3
      at = writeVarint(bytes, at + 1, large)
    } else if (value !== undefined) at = writeBytes(bytes, nest(bytes, at, 6, value.length), value)
    this.length = at
    this.hash.attribute(name, stamp)
    if (!hadValue && value === undefined) return
    // An array that grows by `push` reserves 17 places, and most deltas change one attribute.
    if (this.names === NO_NAMES) this.names = [name]
    else this.names.push(name)
  }
}

/** The place of a cursor's attribute among some writes, or -1. To decode each name of a record would take long. */
function placeIn(writes: DeltaWrites, cursor: AttributeCursor): number {
  if (writes.size > COMPARED_MAX) return writes.placeOf(cursor.name)
  for (let place = writes.size - 1; place >= 0; place--) if (cursor.hasName(writes.nameAt(place))) return place
  return -1
}

/** Packs a snapshot of a record with its age. */
export function packSnapshot(snapshot: RecordSnapshot): Buffer {
  const { access, ageMs, limit } = snapshot
  const { bytes, length } = new RecordMerge(editOf(snapshot, snapshot.context), true)
  const at = writeUint(bytes, writeAccess(bytes, length, 5, access), 6, ageMs)
  const record = bytes.subarray(0, limit === NEVER ? at : writeAccess(bytes, at, 7, limit))
  return bytes === SCRATCH ? Buffer.from(record) : record
}
