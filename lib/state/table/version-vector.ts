import { hashText, mixNumber } from '../../base/collections/hash64.js'
import { ProtocolError } from '../../base/errors.js'

/** Names a writer. It has the form of a member id, so it sorts by the time of its first write. */
export type OriginId = string

/** The highest number of a write. */
export const SEQ_MAX: number = 2 ** 31 - 1
/** How many separate ranges `add` keeps for an origin. Writes beyond that are claimed by the next repair. */
const RANGES_MAX = 64
const ORIGIN_ID = /^[\da-f]{32}$/

/** A vector as arrays: the first and the last closed origin, and each open one with its ranges. */
export type PlainVector = [firstClosed: string, lastClosed: string, entries: [OriginId, number[]][]]

/**
 * A set of writes. Each origin has ranges of numbers, usually a single one that begins at 1. Old origins are closed: all their writes
 * belong to the set, and they need no entry.
 */
export class VersionVector {
  /** Pairs of a first and a last number, in ascending order. They do not touch. */
  readonly #ranges = new Map<OriginId, number[]>()
  /** Origins before the first closed one are not closed, because they belong to a history that this vector has never met. */
  #firstClosed = ''
  #lastClosed = ''

  /** @throws {ProtocolError} unless it is the result of `toPlain` */
  static from(plain: unknown): VersionVector {
    const [first, last, entries] = Array.isArray(plain) ? plain : []
    const isSpan = (first === '' && last === '') || (isOriginId(first) && isOriginId(last) && first <= last)
    if (!isSpan || !Array.isArray(entries)) throw new ProtocolError('A version vector is malformed')
    const vector = new VersionVector()
    vector.#close(first, last)
    for (const entry of entries) {
      const [id, ranges] = Array.isArray(entry) ? entry : []
      if (!isOriginId(id) || !areRanges(ranges)) throw new ProtocolError('An entry of a version vector is malformed')
      if (!vector.isClosed(id)) vector.#ranges.set(id, [...ranges])
    }
    return vector
  }

  /** The number of origins that are not closed. */
  get size(): number {
    return this.#ranges.size
  }

  /** Empty if no origin is closed. */
  get lastClosed(): OriginId {
    return this.#lastClosed
  }

  get isEmpty(): boolean {
    return this.size === 0 && this.#lastClosed === ''
  }

  /** Equal vectors have equal hashes. */
  get hash(): number {
    let hash = hashText(this.#firstClosed + this.#lastClosed, 0)
    for (const [id, ranges] of this.#ranges) hash ^= ranges.reduce(mixNumber, hashText(id, 0))
    return hash
  }

  /** The origins that are not closed, the oldest first. */
  origins(): OriginId[] {
    return [...this.#ranges.keys()].sort()
  }

  /** The highest number of each origin that is not closed. */
  *highest(): Iterable<[OriginId, number]> {
    for (const [id, ranges] of this.#ranges) yield [id, ranges.at(-1)!]
  }

  isClosed(id: OriginId): boolean {
    return this.#lastClosed !== '' && id <= this.#lastClosed && id >= this.#firstClosed
  }

  /** Whether all writes of an origin from `from` to `to` are in the set. */
  has(id: OriginId, from: number, to: number = from): boolean {
    const ranges = this.#ranges.get(id)
    if (ranges === undefined) return this.isClosed(id)
    for (let at = 0; at < ranges.length; at += 2) if (to <= ranges[at + 1]!) return from >= ranges[at]!
    return false
  }

  /** Adds one write, unless its origin has too many gaps. */
  add(id: OriginId, seq: number): void {
    const ranges = this.#ranges.get(id)
    if (ranges?.at(-1) === seq - 1) ranges[ranges.length - 1] = seq
    else if ((ranges?.length ?? 0) < 2 * RANGES_MAX) this.#unite(id, [seq, seq])
  }

  /** Adds all writes of another vector. */
  claim(other: VersionVector): void {
    this.#close(other.#firstClosed, other.#lastClosed)
    for (const [id, ranges] of other.#ranges) this.#unite(id, ranges)
  }

  covers(other: VersionVector): boolean {
    if (other.#lastClosed !== '' && !(this.isClosed(other.#firstClosed) && this.isClosed(other.#lastClosed)))
      return false
    for (const [id, ranges] of other.#ranges)
      for (let at = 0; at < ranges.length; at += 2) if (!this.has(id, ranges[at]!, ranges[at + 1]!)) return false
    return true
  }

  /** Closes this origin and all older ones. */
  closeUpTo(id: OriginId): void {
    this.#close(this.origins()[0] ?? id, id)
  }

  /** The closed origins, and the writes of the others up to their limits. */
  upTo(limits: ReadonlyMap<OriginId, number>): VersionVector {
    const part = new VersionVector()
    part.#close(this.#firstClosed, this.#lastClosed)
    for (const [id, limit] of limits) {
      const ranges = pairsOf(this.#ranges.get(id) ?? []).flatMap(([from, to]) =>
        from > limit ? [] : [from, Math.min(to, limit)],
      )
      if (ranges.length > 0) part.#ranges.set(id, ranges)
    }
    return part
  }

  clone(): VersionVector {
    const copy = new VersionVector()
    copy.claim(this)
    return copy
  }

  toPlain(): PlainVector {
    return [this.#firstClosed, this.#lastClosed, [...this.#ranges]]
  }

  #close(first: OriginId, last: OriginId): void {
    if (last === '') return
    if (this.#lastClosed === '' || first < this.#firstClosed) this.#firstClosed = first
    if (last > this.#lastClosed) this.#lastClosed = last
    for (const id of this.#ranges.keys()) if (this.isClosed(id)) this.#ranges.delete(id)
  }

  #unite(id: OriginId, more: readonly number[]): void {
    if (this.isClosed(id)) return
    const united: number[] = []
    for (const [from, to] of pairsOf([...(this.#ranges.get(id) ?? []), ...more]).sort(([a], [b]) => a - b)) {
      const last = united.at(-1)
      if (last !== undefined && from <= last + 1) united[united.length - 1] = Math.max(last, to)
      else united.push(from, to)
    }
    this.#ranges.set(id, united)
  }
}

function pairsOf(ranges: readonly number[]): [from: number, to: number][] {
  return Array.from({ length: ranges.length / 2 }, (_, at) => [ranges[2 * at]!, ranges[2 * at + 1]!])
}

function isOriginId(id: unknown): id is OriginId {
  return typeof id === 'string' && ORIGIN_ID.test(id)
}

function areRanges(ranges: unknown): ranges is number[] {
  if (!Array.isArray(ranges) || ranges.length === 0 || ranges.length % 2 === 1) return false
  const least = (at: number): number => (at === 0 ? 1 : ranges[at - 1] + (at % 2 === 0 ? 2 : 0))
  return ranges.every((seq, at) => Number.isInteger(seq) && seq >= least(at) && seq <= SEQ_MAX)
}
