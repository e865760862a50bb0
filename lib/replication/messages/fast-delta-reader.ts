import { SmallMap } from '../../base/collections/small-map.js'
import type { MemberId } from '../../channel/membership/member.js'
import { ID_BYTES } from '../../channel/wire/id-table.js'
import { IDS, NAMES } from '../../channel/wire/protobuf-reader.js'
import { lengthAt, lengthBytes, VARINT_END } from '../../channel/wire/varint.js'
import { memoryOf, offsetOf } from '../../channel/wire/view.js'
import { type Context, type Delta, NO_CONTEXT } from '../model/delta.js'
import { isTime } from '../model/stamp.js'
import { checkedKey } from '../records/field-codec.js'
import { NAME_BYTES_MAX, VALUE_BYTES_MAX } from '../records/limits.js'
import { KINDS } from './delta-codec.js'

/** The fields of a delta in the order in which members write them. See `replication.proto`. */
const DELTA = (2 << 3) | 2
const KIND = 1 << 3
const ORIGIN = (2 << 3) | 2
const SEQ = 3 << 3
const WALL_MS = 4 << 3
const COUNTER = 5 << 3
const KEY_ORIGIN = (6 << 3) | 2
const KEY_SEQ = 7 << 3
const DEP = (8 << 3) | 2
const WRITE = (9 << 3) | 2
/** The fields of an entry in `deps`, and of a written attribute. */
const FIRST = (1 << 3) | 2
const DEP_SEQ = 2 << 3
const VALUE = (2 << 3) | 2

const KIND_WRITE = KINDS.indexOf('write')
/** Deltas with more attributes are left to the general reader. */
const WRITES_MAX = 64
/** Longest number that is read here, in bytes. Such a number is below 2^49. */
const WHOLE_BYTES_MAX = 7
/** How many of these bytes belong to the lower half. */
const LOW_BYTES = 4

/** Where the last number ended. */
let next = 0

/**
 * Reads a delta message that is written exactly as this version writes a `write`, with at most one entry in `deps`.
 * Returns undefined for any other bytes, valid or not: `readDeltaMessage` reads them. The values are views of `bytes`.
 *
 * This takes half the time of reading field by field, which saves about 4 % of the CPU for small deltas in `npm run bench -- peers`.
 */
export function readPlainDelta(bytes: Uint8Array): Delta | undefined {
  const end = bytes.length
  let at = 3 + lengthBytes(bytes, 3)
  if (bytes[2] !== DELTA || at === 3 || at + lengthAt(bytes, 3) !== end) return undefined
  if (bytes[at] !== KIND || bytes[at + 1] !== KIND_WRITE || !isId(bytes, at + 2, ORIGIN, end)) return undefined
  const origin = IDS.at(bytes, at + 4)
  at += 4 + ID_BYTES
  const seq = bytes[at] === SEQ ? wholeAt(bytes, at + 1) : 0
  at = next
  const wallMs = seq > 0 && bytes[at] === WALL_MS ? wholeAt(bytes, at + 1) : 0
  at = next
  let counter = 0
  if (bytes[at] === COUNTER) {
    counter = wholeAt(bytes, at + 1)
    at = next
  }
  if (wallMs <= 0 || counter < 0 || !isTime(wallMs, counter)) return undefined
  let creator = origin
  if (isId(bytes, at, KEY_ORIGIN, end)) {
    creator = IDS.at(bytes, at + 2)
    at += 2 + ID_BYTES
  }
  const createdAs = bytes[at] === KEY_SEQ ? wholeAt(bytes, at + 1) : 0
  at = next
  // A write cannot create the record it belongs to.
  if (createdAs <= 0 || (createdAs === seq && creator === origin)) return undefined
  let deps: Context = NO_CONTEXT
  if (bytes[at] === DEP) {
    const depEnd = at + 2 + (bytes[at + 1] as number)
    if (!isId(bytes, at + 2, FIRST, end) || bytes[at + 4 + ID_BYTES] !== DEP_SEQ) return undefined
    const member: MemberId = IDS.at(bytes, at + 4)
    const last = wholeAt(bytes, at + 5 + ID_BYTES)
    if (last <= 0 || next !== depEnd) return undefined
    deps = [[member, last]]
    at = depEnd
  }
  const writes = readWrites(bytes, at)
  if (writes === undefined) return undefined
  const stamp = { wallMs, counter, origin, seq }
  return { kind: 'write', key: checkedKey(creator, createdAs), stamp, deps, writes, isLent: true }
}

/** Reads the written attributes, which are the rest of the message. */
function readWrites(bytes: Uint8Array, start: number): SmallMap<Uint8Array | undefined> | undefined {
  const end = bytes.length
  const writes = new SmallMap<Uint8Array | undefined>()
  for (let at = start; at < end; ) {
    const inner = at + 1 + lengthBytes(bytes, at + 1)
    const innerEnd = inner + lengthAt(bytes, at + 1)
    if (bytes[at] !== WRITE || inner === at + 1 || innerEnd > end || writes.size === WRITES_MAX) return undefined
    const nameAt = inner + 2
    const nameEnd = nameAt + (bytes[inner + 1] ?? 128)
    // A longer name has a length of two bytes.
    if (bytes[inner] !== FIRST || nameEnd - nameAt > Math.min(127, NAME_BYTES_MAX) || nameEnd > innerEnd)
      return undefined
    const name = NAMES.utf8(bytes, nameAt, nameEnd)
    let value: Uint8Array | undefined
    if (nameEnd < innerEnd) {
      const valueAt = nameEnd + 1 + lengthBytes(bytes, nameEnd + 1)
      const length = lengthAt(bytes, nameEnd + 1)
      if (bytes[nameEnd] !== VALUE || valueAt === nameEnd + 1 || length > VALUE_BYTES_MAX) return undefined
      if (valueAt + length !== innerEnd) return undefined
      value = new Uint8Array(memoryOf(bytes), offsetOf(bytes) + valueAt, length)
    }
    writes.set(name, value)
    at = innerEnd
  }
  return writes
}

/** Whether there is a complete id field at this place. */
function isId(bytes: Uint8Array, at: number, tag: number, end: number): boolean {
  return bytes[at] === tag && bytes[at + 1] === ID_BYTES && at + 2 + ID_BYTES <= end
}

/** Reads the number at `start`, and sets `next` to its end. Returns -1 if the number is too long. */
function wholeAt(bytes: Uint8Array, start: number): number {
  // Two halves stay small integers, which the engine handles several times as fast.
  let low = 0
  for (let n = 0; n < LOW_BYTES; n++) {
    const byte = bytes[start + n] ?? 128
    low |= (byte & 127) << (7 * n)
    if (byte < 128) {
      next = start + n + 1
      return low
    }
  }
  let high = 0
  for (let n = LOW_BYTES; n < WHOLE_BYTES_MAX; n++) {
    const byte = bytes[start + n] ?? 128
    high |= (byte & 127) << (7 * (n - LOW_BYTES))
    if (byte < 128) {
      next = start + n + 1
      return high * VARINT_END + low
    }
  }
  next = start
  return -1
}
