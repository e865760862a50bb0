import { hashText, hexWord, mixNumber } from '../../base/collections/hash64.js'
import { type Range, Ranges } from '../../base/collections/ranges.js'
import { firstIdAt, type MemberId, startedAtMs } from '../../channel/membership/member.js'

/** The deltas of one origin that a seen-set contains: 1 to `base`, and the ranges above. */
export interface DigestEntry {
  readonly origin: MemberId
  readonly base: number
  readonly ranges: readonly Range[]
}

/** A seen-set as it is sent. It is sorted by origin. Ranges ascend, do not touch, and begin above `base` + 1. */
export interface Digest extends ReadonlyArray<DigestEntry> {
  /** Milliseconds since the epoch. Origins that started before this and have no entry are closed. Undefined: none is. */
  readonly closedBeforeMs?: number
}

/** Deltas that one member has and another one lacks. */
export interface MissingDots {
  readonly origin: MemberId
  readonly ranges: readonly Range[]
}

/** Largest number of ranges for one origin. `seenRangesMax` is far below, so that a state transfer always has room. */
export const SEEN_RANGES_MAX = 16_384

interface Origin {
  base: number
  readonly ranges: Ranges
}

/**
 * The numbers of all deltas that this member has applied, as ranges for each origin.
 *
 * The set must always match the records. So a delta that cannot be marked here is not merged, and a mark is never
 * removed.
 *
 * An origin can be closed after its process has ended: it then needs no entry, and all its deltas count as seen. One
 * time marks all closed origins.
 */
export class SeenSet {
  #origins = new Map<MemberId, Origin>()
  /** The origin of the last lookup. Each delta causes several lookups of one origin. */
  #lastOrigin: MemberId = ''
  #lastEntry: Origin | undefined
  #digest: Digest | undefined
  #bases: Digest | undefined
  #closedBeforeMs = 0
  /** Ids are ordered by start time. Ids below this one are closed if they have no entry. */
  #firstOpenId: MemberId = ''

  static from(digest: Digest): SeenSet {
    const set = new SeenSet()
    set.claim(digest)
    return set
  }

  clear(): void {
    this.#origins.clear()
    this.#lastOrigin = ''
    this.#lastEntry = undefined
    this.#closedBeforeMs = 0
    this.#raise(0)
  }

  has(origin: MemberId, seq: number): boolean {
    const entry = this.#entry(origin)
    if (entry === undefined) return origin < this.#firstOpenId
    return seq <= entry.base || entry.ranges.has(seq)
  }

  /** How many origins have an entry. */
  get size(): number {
    return this.#origins.size
  }

  /** Origins that started before this and have no entry are closed. 0 if no origin is closed. */
  get closedBeforeMs(): number {
    return this.#closedBeforeMs
  }

  /** Whether all deltas of an origin count as seen because it is closed. */
  isClosed(origin: MemberId): boolean {
    return origin < this.#firstOpenId && !this.#origins.has(origin)
  }

  /** Gives an origin an entry, so that it stays open when later ones are closed. Returns false if it is closed already. */
  open(origin: MemberId): boolean {
    if (this.#origins.has(origin)) return true
    if (origin < this.#firstOpenId) return false
    this.#origins.set(origin, { base: 0, ranges: new Ranges() })
    return true
  }

  /** All origins that have an entry. */
  origins(): IterableIterator<MemberId> {
    return this.#origins.keys()
  }

  /** Origins that have an entry and no delta yet. */
  unwritten(): MemberId[] {
    return [...this.#origins]
      .filter(([, { base, ranges }]) => base === 0 && ranges.size === 0)
      .map(([origin]) => origin)
  }

  /** Closes these origins, and all others without an entry that started no later than the last of them. */
  close(origins: readonly MemberId[]): void {
    if (origins.length === 0) return
    this.#raise(Math.max(...origins.map(origin => startedAtMs(origin) + 1)))
    for (const origin of origins) this.#delete(origin)
  }

  /** Origins that have an entry here and are closed in the other set. */
  closedBy(digest: Digest): MemberId[] {
    const { closedBeforeMs = 0 } = digest
    if (closedBeforeMs === 0) return []
    const open = new Set(digest.map(({ origin }) => origin))
    const firstOpenId = firstIdAt(closedBeforeMs)
    return [...this.#origins.keys()].filter(origin => origin < firstOpenId && !open.has(origin))
  }

  /** Whether one set has closed an origin of which the other one contains deltas. */
  isAtOdds(digest: Digest): boolean {
    const isWritten = (entry: DigestEntry | undefined): boolean => !sameEntry(entry, undefined)
    return (
      this.closedBy(digest).some(origin => isWritten(this.entry(origin))) ||
      digest.some(entry => isWritten(entry) && this.isClosed(entry.origin))
    )
  }

  /** Closes the origins that the other set has closed. Adds no deltas. */
  closeAs(digest: Digest): void {
    const { closedBeforeMs = 0 } = digest
    if (closedBeforeMs === 0) return
    for (const origin of this.closedBy(digest)) this.#delete(origin)
    const firstOpenId = firstIdAt(closedBeforeMs)
    for (const { origin } of digest) if (origin < firstOpenId) this.open(origin)
    this.#raise(closedBeforeMs)
  }

  #entry(origin: MemberId): Origin | undefined {
    if (origin === this.#lastOrigin) return this.#lastEntry
    const entry = this.#origins.get(origin)
    if (entry !== undefined) {
      this.#lastOrigin = origin
      this.#lastEntry = entry
    }
    return entry
  }

  #delete(origin: MemberId): void {
    this.#origins.delete(origin)
    this.#lastOrigin = ''
    this.#lastEntry = undefined
  }

  #raise(closedBeforeMs: number): void {
    this.#closedBeforeMs = Math.max(this.#closedBeforeMs, closedBeforeMs)
    this.#firstOpenId = firstIdAt(this.#closedBeforeMs)
    this.#digest = undefined
    this.#bases = undefined
  }

  /** Whether a delta can be marked without more than `limit` ranges for its origin. */
  fits(origin: MemberId, seq: number, limit: number): boolean {
    const entry = this.#entry(origin)
    if (entry === undefined || entry.ranges.size < limit || seq <= entry.base + 1) return true
    const range = entry.ranges.from(seq - 1)
    return range !== undefined && range[0] <= seq + 1
  }

  /** The number up to which no delta of an origin is missing. */
  base(origin: MemberId): number {
    return this.#origins.get(origin)?.base ?? 0
  }

  /** Marks one delta. Returns false if that needs too many ranges. */
  add(origin: MemberId, seq: number, rangesMax: number = SEEN_RANGES_MAX): boolean {
    return this.addRange(origin, seq, seq, rangesMax)
  }

  /** Marks a range of deltas. Returns false if that needs too many ranges. */
  addRange(origin: MemberId, from: number, to: number, rangesMax: number = SEEN_RANGES_MAX): boolean {
    let entry = this.#entry(origin)
    if (entry === undefined) {
      if (origin < this.#firstOpenId) return true
      entry = { base: 0, ranges: new Ranges() }
      this.#origins.set(origin, entry)
    }
    if (to <= entry.base) return true
    const { ranges } = entry
    if (from <= entry.base + 1) {
      entry.base = to
      if (ranges.size > 0) {
        ranges.removeUpTo(to)
        const next = ranges.from(to)
        if (next !== undefined && next[0] <= to + 1) {
          entry.base = next[1]
          ranges.removeUpTo(next[1])
        }
      }
    } else if (ranges.add(from, to, rangesMax) === undefined) return false
    this.#digest = undefined
    this.#bases = undefined
    return true
  }

  /** Adds all deltas of another set, which the records must contain already. Returns false if some did not fit. */
  claim(digest: Digest): boolean {
    this.closeAs(digest)
    let isWhole = true
    for (const { origin, base, ranges } of digest) {
      if (base > 0) this.addRange(origin, 1, base)
      for (const [from, to] of ranges) if (!this.addRange(origin, from, to)) isWhole = false
    }
    return isWhole
  }

  /** The deltas of one origin in the form of a digest. */
  entry(origin: MemberId): DigestEntry | undefined {
    const entry = this.#origins.get(origin)
    return entry && { origin, base: entry.base, ranges: [...entry.ranges] }
  }

  /**
   * The set in the form that is sent: the same array until the set changes. With `withRanges` false, it has only the
   * deltas before the first missing one of each origin.
   */
  digest(withRanges = true): Digest {
    if (!withRanges) return (this.#bases ??= this.#canonical(false))
    return (this.#digest ??= this.#canonical(true))
  }

  #canonical(withRanges: boolean): Digest {
    const entries: DigestEntry[] = []
    for (const [origin, entry] of this.#origins) {
      const { base } = entry
      const ranges = withRanges ? [...entry.ranges] : []
      // Even an empty entry of such an origin is needed: it says that the origin is not closed.
      if (base > 0 || ranges.length > 0 || origin < this.#firstOpenId) entries.push({ origin, base, ranges })
    }
    entries.sort((a, b) => (a.origin < b.origin ? -1 : 1))
    const { closedBeforeMs } = this
    return closedBeforeMs === 0 ? entries : Object.assign(entries, { closedBeforeMs })
  }

  /** Whether this set contains all deltas of the other one. */
  covers(digest: Digest): boolean {
    return this.missing(digest, 1).length === 0
  }

  /** The deltas that the other set has and this one lacks, as at most `limit` ranges. */
  missing(digest: Digest, limit = 4_096): MissingDots[] {
    const result: MissingDots[] = []
    let room = limit
    for (const { origin, base, ranges } of digest) {
      if (room <= 0) break
      const gaps: Range[] = []
      if (base > 0) this.#subtract(origin, 1, base, gaps)
      for (const [from, to] of ranges) this.#subtract(origin, from, to, gaps)
      if (gaps.length === 0) continue
      result.push({ origin, ranges: gaps.slice(0, room) })
      room -= gaps.length
    }
    return result
  }

  #subtract(origin: MemberId, from: number, to: number, gaps: Range[]): void {
    const entry = this.#origins.get(origin)
    if (entry === undefined && origin < this.#firstOpenId) return
    let next = Math.max(from, (entry?.base ?? 0) + 1)
    for (const [low, high] of entry?.ranges.startingAt(next) ?? []) {
      if (next > to || low > to) break
      if (low > next) gaps.push([next, low - 1])
      next = Math.max(next, high + 1)
    }
    if (next <= to) gaps.push([next, to])
  }
}

/** Hash of a digest, 64 bits as 16 hex digits. Equal sets have equal hashes. */
export function digestHash(digest: Digest): string {
  let high = 0x9e3779b9
  let low = 0x85ebca6b
  if (digest.closedBeforeMs !== undefined) {
    high = mixNumber(high, digest.closedBeforeMs)
    low = mixNumber(low, digest.closedBeforeMs)
  }
  for (const { origin, base, ranges } of digest) {
    high = mixNumber(hashText(origin, high), base)
    low = mixNumber(hashText(origin, low), base)
    for (const [from, to] of ranges) {
      high = mixNumber(mixNumber(high, from), to)
      low = mixNumber(mixNumber(low, from), to)
    }
  }
  return hexWord(high) + hexWord(low)
}

/** Whether two entries contain the same deltas. A missing entry contains none. */
export function sameEntry(a: DigestEntry | undefined, b: DigestEntry | undefined): boolean {
  const [left, right] = [a?.ranges ?? [], b?.ranges ?? []]
  if ((a?.base ?? 0) !== (b?.base ?? 0) || left.length !== right.length) return false
  return left.every(([from, to], index) => from === right[index]![0] && to === right[index]![1])
}
