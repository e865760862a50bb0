import { sameHash } from '../../base/collections/hash64.js'
import { SmallMap } from '../../base/collections/small-map.js'
import { copyOf } from '../../channel/wire/value-memory.js'
import { encodeDelta } from '../messages/delta-codec.js'
import type { Context, Delta, DeltaWrites, RecordSnapshot } from '../model/delta.js'
import { creationDot, type RecordKey } from '../model/record-key.js'
import { type AttributeWrites, maxInactiveMs } from '../model/record-store.js'
import type { SeenSet } from '../model/seen-set.js'
import { type AccessStamp, compareAccess, type Dot, NEVER } from '../model/stamp.js'
import { PackedRecord } from '../records/packed-record.js'
import { noteAccess, type ReplicaRecord } from '../records/record.js'
import type { LocalCopy } from './local-copy.js'
import type { RepeatedRemovals } from './repeated-removals.js'

/** One in this many records that arrive with a hash is hashed here, too, to check it. */
const HASHED_EVERY = 64

/**
 * What became of a delta. `fetch`: earlier deltas are missing, so the whole record must be fetched. `refused`: its
 * stamp is too far ahead, or the seen-set has no room for it.
 */
type Applied = 'done' | 'fetch' | 'refused'

/** Merges deltas, whole records and tombstones into the local copy. Each is merged as a whole or not at all. */
export class Merger {
  readonly #copy: LocalCopy
  /** Called if an expiry meets a record that was accessed later. */
  readonly #objectToExpiry: (key: RecordKey) => void
  readonly #repeatedRemovals: RepeatedRemovals
  #arrived = 0

  constructor(copy: LocalCopy, objectToExpiry: (key: RecordKey) => void, removals: RepeatedRemovals) {
    this.#copy = copy
    this.#objectToExpiry = objectToExpiry
    this.#repeatedRemovals = removals
  }

  /** Merges one delta. `message` is the delta as bytes, if the caller has them. They are copied. `ageMs`: how old it is known to be. */
  apply(delta: Delta, cause: 'local' | 'remote', message?: readonly Uint8Array[], ageMs = 0): Applied {
    const copy = this.#copy
    const { origin, seq } = delta.stamp
    if (copy.seen.has(origin, seq)) {
      copy.counters.duplicates++
      // A delta of a closed origin counts as seen, although it may never have been merged.
      return copy.seen.isClosed(origin) ? 'refused' : 'done'
    }
    if (cause === 'remote' && copy.isAhead(delta.stamp)) {
      copy.counters.rejectedAhead++
      return 'refused'
    }
    if (cause === 'remote' && !copy.hasRoom(origin, seq)) return 'refused'
    copy.clock.observe(delta.stamp)
    if (delta.kind === 'invalidate') return this.#invalidate(delta, cause, message)
    return this.#merge(delta, cause, message, ageMs)
  }

  #invalidate(delta: Delta, cause: 'local' | 'remote', message: readonly Uint8Array[] | undefined): Applied {
    const copy = this.#copy
    const record = copy.records.recordView(delta.key)
    const beaten = record !== undefined && compareAccess(record.access, delta.stamp) > 0
    this.#finish(delta, message)
    if (beaten && !copy.options.rules.absorbingInvalidate) return 'done'
    copy.bury(delta.key, delta.stamp)
    if (cause === 'remote') this.#repeatedRemovals.ended(delta.key, delta.stamp)
    copy.remove(delta.key, 'invalidated', cause, delta.isLent === true ? copied(delta.writes) : delta.writes)
    return 'done'
  }

  #merge(delta: Delta, cause: 'local' | 'remote', message: readonly Uint8Array[] | undefined, ageMs: number): Applied {
    const copy = this.#copy
    const { key, stamp, kind } = delta
    const known = copy.records.get(key)
    if (known === undefined && (copy.tombstones.has(key) || this.#isRemoved(delta))) {
      this.#finish(delta, message)
      // An expiry of a removed record needs no response: it shows the record on no member.
      if (kind !== 'expire' && !this.#repeatedRemovals.isAnnounced(key)) this.#repeatedRemovals.add(key)
      return 'done'
    }
    if (known?.hasApplied(stamp.origin, stamp.seq) === true) return this.#finish(delta, message)
    if (!this.#mayMerge(delta, known)) return 'fetch'
    const now = copy.idleClock.recent
    const record = known ?? copy.insert(key, now)
    const created = known === undefined
    const wasShown = copy.changing(record, created)
    const names = record.applyDelta(delta)
    if (kind === 'expire') this.#defend(record, now)
    else {
      record.use(stamp, Math.max(ageMs, copy.ageOf(stamp, record)) + (delta.idleMs ?? 0), now)
      if (cause === 'local' && kind !== 'renew') record.usedHereAtMs = now
    }
    this.#finish(delta, message)
    copy.counters.applied++
    const shown = copy.changed(record, cause, created, wasShown, names)
    if (kind === 'expire' && shown === 'still' && !isWrittenLater(record)) this.#objectToExpiry(key)
    return 'done'
  }

  #isRemoved({ key, kind }: Delta): boolean {
    return kind !== 'create' && this.#copy.provesRemoval(this.#copy.seen, key)
  }

  /** Whether this member has all deltas of the record that the writer had seen. */
  #mayMerge(delta: Delta, record: ReplicaRecord | undefined): boolean {
    if (!this.#copy.options.rules.checkDeps) return true
    return record === undefined ? delta.kind === 'create' : record.satisfies(delta.deps)
  }

  #finish(delta: Delta, message = encodeDelta(delta)): Applied {
    this.#copy.limits.recentDeltas.add(delta.stamp, message)
    this.#copy.seen.add(delta.stamp.origin, delta.stamp.seq)
    return 'done'
  }

  /**
   * Merges a whole record. Returns false if a stamp is too far ahead or the seen-set has no room.
   *
   * @param inTransfer - it needs no room, because the donor's whole seen-set is claimed at the end
   * @param closedOriginsDiffer - as for `mergePacked`
   */
  mergeRecord(snapshot: RecordSnapshot, inTransfer: boolean, closedOriginsDiffer = false): boolean {
    const copy = this.#copy
    const { key, limit } = snapshot
    const stamps = [snapshot.access, ...snapshot.attributes.map(([, attribute]) => attribute.stamp)]
    if (stamps.some(stamp => copy.isAhead(stamp))) {
      copy.counters.rejectedAhead++
      return false
    }
    if (!inTransfer && !this.#hasRoomFor(snapshot)) return false
    const known = copy.records.get(key)
    if (known === undefined && (copy.tombstones.has(key) || copy.provesRemoval(copy.seen, key))) {
      if (compareAccess(snapshot.access, limit) > 0)
        this.#repeatRemovalIfUnknown(key, snapshot.context, copy.seen, closedOriginsDiffer)
      return true
    }
    for (const stamp of stamps) copy.clock.observe(stamp)
    const isJudged = compareAccess(limit, known?.limit ?? NEVER) > 0 && compareAccess(snapshot.access, limit) <= 0
    const now = copy.idleClock.now()
    const lateMs = Math.max(0, copy.ageOf(snapshot.access, known) - snapshot.ageMs)
    const record = known ?? copy.insert(key, now)
    const created = known === undefined
    const wasShown = copy.changing(record, created)
    const names = record.join(snapshot, now - lateMs)
    this.#defend(record, now)
    copy.markDots(key, creationDot(key), snapshot.context)
    const shown = copy.changed(record, 'remote', created, wasShown, names)
    if ((shown === 'again' || (shown === 'still' && isJudged)) && !isWrittenLater(record)) this.#objectToExpiry(key)
    return true
  }

  /**
   * Merges a record that came with a state transfer. A record that is new here stays packed.
   *
   * @param closedOriginsDiffer - one member has closed an origin of which the other still knows deltas
   */
  mergePacked(arrived: PackedRecord, closedOriginsDiffer = false): boolean {
    const copy = this.#copy
    const record = this.#verified(arrived)
    const { summary } = record
    if (summary === undefined || copy.records.has(summary.key))
      return this.mergeRecord(record.snapshot(), true, closedOriginsDiffer)
    const { key, origin, seq } = summary
    if (copy.isAhead(summary)) {
      copy.counters.rejectedAhead++
      return false
    }
    if (copy.tombstones.has(key) || (copy.options.rules.ruleR && copy.seen.has(origin, seq))) {
      this.#repeatRemovalIfUnknown(key, summary.context, copy.seen, closedOriginsDiffer)
      return true
    }
    copy.clock.observe(summary)
    copy.insertPacked(record, summary)
    return true
  }

  /** Checks a sample of the hashes that donors send. After the first wrong one, checks all of them. */
  #verified(record: PackedRecord): PackedRecord {
    const { counters } = this.#copy
    if (record.hash === undefined || (this.#arrived++ % HASHED_EVERY > 0 && counters.hashesWrong === 0)) return record
    const hashed = new PackedRecord(record.source, record.ageMs, undefined, record.start, record.end)
    if (hashed.summary !== undefined && !sameHash(hashed.summary.hash, record.hash)) counters.hashesWrong++
    return hashed
  }

  /** Removes a record that the donor of a state transfer has removed. `seen` is the donor's seen-set. */
  drop(key: RecordKey, seen: SeenSet, closedOriginsDiffer: boolean): void {
    const copy = this.#copy
    const context = copy.records.recordView(key)?.context
    if (context === undefined) return
    const isExpired = copy.expired.has(key)
    copy.counters.removedByAbsence++
    copy.unannouncedRemovals++
    copy.remove(key, 'invalidated', 'remote')
    if (!isExpired) this.#repeatRemovalIfUnknown(key, context, seen, closedOriginsDiffer)
  }

  /**
   * Another member still shows a record that was removed for good. If its context has deltas that the removing member
   * has not `seen`, no tombstone may reach it. So the removal is sent again.
   */
  #repeatRemovalIfUnknown(key: RecordKey, context: Context, seen: SeenSet, closedOriginsDiffer: boolean): void {
    // If the closed origins differ, the other member may count even a known removal as seen without having merged it.
    const isNews = this.#copy.tombstones.has(key)
      ? !this.#repeatedRemovals.isAnnounced(key)
      : context.some(([origin, seq]) => !seen.has(origin, seq))
    if (closedOriginsDiffer || isNews) this.#repeatedRemovals.add(key)
  }

  /**
   * Keeps a record that this member accessed within the idle limit, although the expiry covers an access with a later stamp. A
   * member that was cut off may have judged it by a clock that is ahead.
   */
  #defend(record: ReplicaRecord, now: number): void {
    if (!record.isExpired) return
    const idleLimitMs = maxInactiveMs(record)
    if (idleLimitMs === undefined || now - record.usedHereAtMs >= idleLimitMs) return
    this.#copy.restamp(record, record.limit)
  }

  /** Notes an access that came without a delta. An expired record stays hidden: the member that accessed it will object. */
  use(key: RecordKey, access: AccessStamp, ageMs: number): boolean {
    const copy = this.#copy
    const record = copy.forAccess(key)
    if (record === undefined) return false
    const idleMs = Math.max(ageMs, copy.ageOf(access, record))
    if (!noteAccess(record, access, copy.idleClock.now() - idleMs)) return false
    copy.altered(key)
    return true
  }

  #hasRoomFor({ key, context }: RecordSnapshot): boolean {
    const { origin, seq } = creationDot(key)
    if (!this.#copy.hasRoom(origin, seq, 1)) return false
    return context.every(([member, last]) => this.#copy.hasRoom(member, last, 1))
  }

  /**
   * Removes a record because another member holds its tombstone. The tombstone is kept here only until the record's
   * creation is seen, because "seen and absent" then means removed.
   */
  takeTombstone(key: RecordKey, dot: Dot, inTransfer: boolean): void {
    const copy = this.#copy
    if (!inTransfer && !copy.hasRoom(dot.origin, dot.seq)) return
    const creation = creationDot(key)
    if (!copy.seen.has(creation.origin, creation.seq)) copy.bury(key, dot)
    copy.remove(key, 'invalidated', 'remote')
    // The removal must be marked as seen. Otherwise equal seen-sets could stand for different records.
    copy.seen.add(dot.origin, dot.seq)
  }
}

/** Copies lent values, so that they can be kept. */
function copied(writes: DeltaWrites): AttributeWrites {
  if (writes.size === 0) return writes
  return new SmallMap([...writes].map(([name, value]) => [name, value === undefined ? value : copyOf(value)]))
}

/**
 * Whether an attribute was written after the access that the expiry covers. This write shows the record again on every
 * member. A touch alone does not, so this member must then send a delta.
 */
function isWrittenLater({ attributes, limit }: ReplicaRecord): boolean {
  for (const { stamp } of attributes.cells) if (compareAccess(stamp, limit) > 0) return true
  return false
}
