import type { MemberId } from '../../channel/membership/member.js'
import type { LocalCopy } from '../copy/local-copy.js'
import type { Peer, Peers } from '../copy/peers.js'
import { creationDot, type RecordKey } from '../model/record-key.js'
import type { BucketedMap } from '../records/bucketed-map.js'

/** Entries checked in one tick. */
const SCAN_MAX = 2_000
/** If this many more entries wait, it is worth hearing from all members at once. */
const BACKLOG = 1_000

/**
 * Forgets removed and expired records when no member needs the memory any more.
 *
 * A tombstone goes when all members with the scope have seen the invalidation. An expired record goes when all known members
 * are present and agree, because until then one of them may object with a later access.
 *
 * Both stay until the record's creation is marked as seen here. Otherwise the record could arrive again as a new one. A state
 * transfer that broke off can leave records without that mark.
 */
export class TombstoneCollector {
  readonly #copy: LocalCopy
  readonly #peers: Peers
  readonly #tombstones: Scan
  readonly #expired: Scan
  /** The fewest entries that have waited since the last backlog. */
  #fewest = 0

  constructor(copy: LocalCopy, peers: Peers) {
    this.#copy = copy
    this.#peers = peers
    this.#tombstones = new Scan(copy.tombstones)
    this.#expired = new Scan(copy.expired)
  }

  /** Whether more entries wait than one tick can check. */
  get isBehind(): boolean {
    return this.#copy.tombstones.size + this.#copy.expired.size > SCAN_MAX
  }

  /** True once for each `BACKLOG` more entries. Their number alone does not count, because they may wait for an absent member. */
  hasNewBacklog(): boolean {
    const { tombstones, expired, options } = this.#copy
    const waiting = tombstones.size + expired.size
    const isNew = waiting - this.#fewest > Math.min(BACKLOG, options.tombstonesMax / 4)
    this.#fewest = isNew ? waiting : Math.min(this.#fewest, waiting)
    return isNew
  }

  /** Do not call while another member copies the state from here. */
  tick(): void {
    const { tombstones, expired, counters, seen, options, records, limits, env } = this.#copy
    if (tombstones.size + expired.size === 0) return
    const owners = this.#peers.owners(this.#copy.now())
    if (tombstones.size > 0) {
      for (const key of this.#tombstones.next()) {
        if (!this.#isForgettable(key, owners)) continue
        tombstones.delete(key)
        counters.tombstonesCollected++
      }
    }
    if (expired.size === 0 || !this.#peers.allAgree(seen, options.rules)) return
    for (const key of this.#expired.next()) {
      if (!this.#isCreationSeen(key)) continue
      if (records.isPassivated(key) && !limits.mayReadMore(env.soon)) continue
      if (!this.#isSettled(key, owners)) continue
      this.#copy.remove(key, 'expired', 'local')
      counters.tombstonesCollected++
    }
  }

  #isForgettable(key: RecordKey, owners: readonly Peer[]): boolean {
    const { options, tombstones } = this.#copy
    if (options.rules.keepTombstoneUntilSeen && !this.#isCreationSeen(key)) return false
    const dot = tombstones.get(key)!
    return allSaw(owners, dot.origin, dot.seq)
  }

  #isCreationSeen(key: RecordKey): boolean {
    const { origin, seq } = creationDot(key)
    return this.#copy.seen.has(origin, seq)
  }

  /** Whether all members have seen every delta of the record, including the expiry. */
  #isSettled(key: RecordKey, owners: readonly Peer[]): boolean {
    const { context } = this.#copy.records.recordView(key)!
    return context.every(([origin, seq]) => allSaw(owners, origin, seq))
  }
}

function allSaw(owners: readonly Peer[], origin: MemberId, seq: number): boolean {
  return owners.every(peer => peer.seen?.has(origin, seq) === true)
}

/** Goes round the keys of a map, some of them in each tick. */
class Scan {
  readonly #map: BucketedMap<unknown>
  #entries: Iterator<[RecordKey, unknown]> | undefined

  constructor(map: BucketedMap<unknown>) {
    this.#map = map
  }

  *next(): Iterable<RecordKey> {
    this.#entries ??= this.#map.entries()
    for (let i = 0; i < SCAN_MAX; i++) {
      const step = this.#entries.next()
      if (step.done === true) {
        this.#entries = undefined
        return
      }
      yield step.value[0]
    }
  }
}
