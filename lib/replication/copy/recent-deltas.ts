import { Buffer } from 'node:buffer'
import { firstOf, type Range } from '../../base/collections/ranges.js'
import type { MemberId } from '../../channel/membership/member.js'
import { bytesOf } from '../messages/fragments.js'
import { decodeMessage } from '../messages/message-codec.js'
import type { Delta } from '../model/delta.js'
import type { MissingDots } from '../model/seen-set.js'
import type { Dot } from '../model/stamp.js'

/** Memory is allocated and freed in blocks of this size, or of a sixteenth of the limit if that is less. */
const SEGMENT_BYTES = 262_144
/** Values for each entry: the origin, the number, and the end of the message in the block. */
const ENTRY = 3

/** A block of memory with deltas in the order they were merged. */
interface Segment {
  readonly bytes: Uint8Array
  used: number
  /** The values of all entries in one array, which is used again. Only the first `count` entries are valid. */
  readonly entries: (MemberId | number)[]
  count: number
}

/** The response to a request for missing deltas. */
export interface BufferedDeltas {
  /** The first of the deltas found, in the order they were merged here. So none comes before one it depends on. */
  readonly deltas: readonly Delta[]
  /** How many deltas were found, including those not in `deltas`. */
  readonly count: number
  /** Whether all requested deltas were found. */
  readonly complete: boolean
}

/**
 * The deltas merged most recently, for members that lack a few of them. If the memory is full, the oldest are dropped.
 * All partitions of a process share one memory.
 *
 * They are kept as encoded messages and without an index, because members rarely ask for them. Objects would take four
 * times the memory and slow down the garbage collector.
 */
export class RecentDeltas {
  readonly #limitBytes: number
  readonly #segmentBytes: number
  readonly #segments: Segment[] = []
  #spare: Segment | undefined
  #bytes = 0
  #size = 0
  #added = 0

  constructor(limitBytes: number) {
    this.#limitBytes = limitBytes
    this.#segmentBytes = Math.min(SEGMENT_BYTES, Math.ceil(limitBytes / 16))
  }

  /** Allocated memory, in bytes. */
  get bytes(): number {
    return this.#bytes
  }

  get size(): number {
    return this.#size
  }

  /** How many deltas were ever added. */
  get added(): number {
    return this.#added
  }

  /** Stores a copy of a delta's message, which may consist of several pieces. Add each delta only once. */
  add({ origin, seq }: Dot, message: readonly Uint8Array[]): void {
    const segment = this.#segmentFor(bytesOf(message))
    if (segment === undefined) return
    for (const piece of message) {
      segment.bytes.set(piece, segment.used)
      segment.used += piece.length
    }
    const { entries } = segment
    const at = ENTRY * segment.count++
    entries[at] = origin
    entries[at + 1] = seq
    entries[at + 2] = segment.used
    this.#size++
    this.#added++
  }

  /** Finds the requested deltas and decodes at most `limit` of them. `from`: the value of `added` before the first one. */
  find(missing: readonly MissingDots[], limit: number, from = 0): BufferedDeltas {
    const wanted = new Map<MemberId, readonly Range[]>()
    let wantedCount = 0
    let complete = true
    for (const { origin, ranges } of missing) {
      // The member lacks more deltas than are kept here. It needs a state transfer.
      const possible = ranges.filter(([from, to]) => to - from < this.#size)
      if (possible.length < ranges.length) complete = false
      for (const [from, to] of possible) wantedCount += to - from + 1
      wanted.set(origin, possible)
    }
    const deltas: Delta[] = []
    let count = 0
    let older = Math.max(0, this.#size - (this.#added - from))
    for (const { bytes, entries, count: held } of this.#segments) {
      const first = Math.min(older, held)
      older -= first
      for (let at = ENTRY * first; at < ENTRY * held; at += ENTRY) {
        const ranges = wanted.get(entries[at] as MemberId)
        if (ranges === undefined || !contains(ranges, entries[at + 1] as number)) continue
        if (count++ >= limit) continue
        const start = at === 0 ? 0 : (entries[at - 1] as number)
        const message = decodeMessage(bytes.subarray(start, entries[at + 2] as number))
        if (message.kind === 'delta') deltas.push(message.delta)
      }
    }
    return { deltas, count, complete: complete && count === wantedCount }
  }

  /** A block with room for this many bytes. Undefined if the limit is smaller than that. */
  #segmentFor(length: number): Segment | undefined {
    const last = this.#segments[this.#segments.length - 1]
    if (last !== undefined && last.bytes.length - last.used >= length) return last
    const size = Math.max(this.#segmentBytes, length)
    if (size > this.#limitBytes) return undefined
    while (this.#bytes + size > this.#limitBytes) this.#dropOldest()
    const spare = this.#spare?.bytes.length === size ? this.#spare : undefined
    const segment = spare ?? { bytes: Buffer.allocUnsafeSlow(size), used: 0, entries: [], count: 0 }
    this.#spare = undefined
    this.#segments.push(segment)
    this.#bytes += size
    return segment
  }

  #dropOldest(): void {
    const oldest = this.#segments.shift()!
    this.#bytes -= oldest.bytes.length
    this.#size -= oldest.count
    oldest.used = 0
    oldest.count = 0
    this.#spare = oldest
  }
}

function contains(ranges: readonly Range[], seq: number): boolean {
  const range = ranges[firstOf(ranges.length, index => ranges[index]![1] >= seq)]
  return range !== undefined && range[0] <= seq
}
