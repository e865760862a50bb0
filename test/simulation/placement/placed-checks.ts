import type { RecordKey } from '../../../lib/replication/model/record-key.js'
import type { Replica } from '../../../lib/replication/replica.js'
import { isOverdue } from '../../../lib/sessions/session/session-numbers.js'
import { canonicalRecords } from '../../helpers/canonical-records.js'
import { haveSameHashes } from '../checkers/convergence.js'
import { servedAtMostMs } from '../checkers/expiry-is-final.js'
import type { PlacedMember } from './placed-member.js'
import { PARTITIONS, type PlacedHistory, type PlacedStage } from './placed-stage.js'

/** From the end of a fault until nothing of it is felt any more, if all members see each other. */
const SETTLED_AFTER_MS = 4_000
/** Everything must be in its place for this long, so that all members know it. */
const CALM_AFTER_MS = 1_000
/** In a calm group, copies that differ become equal within this time. */
const EQUAL_WITHIN_MS = 3_000

/** Some sessions expire after this many seconds without a use. */
export const IDLE_LIMIT_S = 20
/**
 * How long an unused session may stay after that in a calm group: announcements of uses are late, and members take turns.
 */
const EXPIRY_LATE_MS = 20_000

/** Something that must not last in a calm group. `which` tells it from others of its kind. */
interface Difference {
  readonly what: string
  readonly which: string
}

/** Watches the members of a run from outside, and reports when something does not hold that must always hold. */
export class PlacedChecks {
  readonly #stage: PlacedStage
  readonly #history: PlacedHistory
  /** Since when everything is in its place. */
  #inPlaceSinceMs: number | undefined
  /** Since when each difference is there. */
  #since = new Map<string, number>()

  constructor(stage: PlacedStage, history: PlacedHistory) {
    this.#stage = stage
    this.#history = history
  }

  /** Whether everything has been in its place for so long that all members know it. */
  get isCalm(): boolean {
    return this.#inPlaceSinceMs !== undefined && this.#stage.now - this.#inPlaceSinceMs >= CALM_AFTER_MS
  }

  /** Call several times a second. Returns whether everything is in its place. */
  look(): boolean {
    const { now } = this.#stage
    this.lost()
    this.#tables()
    this.#expired()
    const isInPlace = this.problem() === undefined
    this.#inPlaceSinceMs = isInPlace ? (this.#inPlaceSinceMs ?? now) : undefined
    const before = this.#since
    this.#since = new Map()
    if (!this.isCalm) return isInPlace
    for (const { what, which } of this.differences()) {
      const name = `${what}: ${which}`
      const sinceMs = before.get(name) ?? now
      this.#since.set(name, sinceMs)
      if (now - sinceMs >= EQUAL_WITHIN_MS) this.#stage.fail(what)
    }
    return isInPlace
  }

  /** Call after each death, too: at every moment, a process that runs has each acknowledged write. */
  lost(): void {
    const { writes } = this.#history
    const replicas = this.#replicas()
    for (const [key, names] of writes) {
      const holders = replicas.filter(replica => replica.has(key))
      if (names.every(name => holders.some(replica => replica.attribute(key, name) !== undefined))) continue
      writes.delete(key)
      this.#stage.fail('an acknowledged write was lost')
    }
  }

  /** Invariant 16; see `expiryIsFinal`. */
  #expired(): void {
    const replicas = this.#replicas()
    for (const [key, usedAtMs] of this.#history.expiring) {
      if (this.#stage.now - usedAtMs <= servedAtMostMs(1_000 * IDLE_LIMIT_S)) continue
      if (replicas.some(replica => !isOverdue(replica.idleMs(key) ?? Infinity, IDLE_LIMIT_S)))
        this.#stage.fail('a session is served after its idle timeout')
    }
  }

  /** Why not everything is in its place, or undefined. */
  problem(): string | undefined {
    const { up, now, disturbedAtMs, backupCopies } = this.#stage
    if (now - disturbedAtMs < SETTLED_AFTER_MS) return 'a fault'
    if (up.some(({ channel, isLeaving }) => isLeaving || channel.members.length !== up.length - 1)) return 'the view'
    for (let partition = 0; partition < PARTITIONS; partition++) {
      const open = up.filter(({ store }) => store.partitions.copies.has(partition))
      if (open.length !== 1 + backupCopies || this.complete(partition).length !== open.length)
        return `partition ${partition}`
    }
    return undefined
  }

  /** The members with a whole copy of a partition. */
  complete(partition: number): PlacedMember[] {
    return this.#stage.up.filter(({ store }) => store.partitions.copies.get(partition)?.isComplete === true)
  }

  /** Whether a session is still there that must expire some time. */
  get hasExpiring(): boolean {
    const { expiring } = this.#history
    return this.#replicas().some(replica => [...replica.keys()].some(key => expiring.has(key)))
  }

  /** What differs from a group in which all writes have arrived. */
  *differences(): Iterable<Difference> {
    const { writes, ended, expiring } = this.#history
    const all = new Map<RecordKey, Replica[]>()
    for (let partition = 0; partition < PARTITIONS; partition++) {
      const replicas = this.complete(partition).map(({ store }) => store.partitions.copies.get(partition)!.replica)
      if (!areEqual(replicas)) yield { what: 'copies differ', which: `partition ${partition}` }
      for (const replica of replicas) {
        for (const key of replica.keys()) {
          const overAtMs = (expiring.get(key) ?? Number.POSITIVE_INFINITY) + 1_000 * IDLE_LIMIT_S
          if (this.#stage.now - Math.max(overAtMs, this.#inPlaceSinceMs ?? this.#stage.now) > EXPIRY_LATE_MS)
            yield { what: 'an unused session is still there', which: key }
          if (ended.has(key)) yield { what: 'an ended session is back', which: key }
          all.set(key, [...(all.get(key) ?? []), replica])
        }
      }
    }
    for (const [key, names] of writes) {
      const holders = all.get(key) ?? []
      const lacks = (name: string): boolean => holders.some(replica => replica.attribute(key, name) === undefined)
      const isEverywhere = holders.length === 1 + this.#stage.backupCopies
      const missing = names.filter(name => !isEverywhere || lacks(name))
      for (const name of missing) yield { what: 'a holder lacks an acknowledged write', which: name }
    }
  }

  /** All copies of partitions, whole or not. */
  #replicas(): Replica[] {
    return this.#stage.up.flatMap(({ store }) => [...store.partitions.copies.values()].map(({ replica }) => replica))
  }

  /** Members that see the same group must agree about who holds what. */
  #tables(): void {
    const tables = new Map<string, string>()
    for (const { store } of this.#stage.up) {
      const { partitions } = store
      const present = partitions.introductions.present.map(({ id, isLeaving }) => `${id} ${isLeaving}`)
      const view = present.sort().join()
      const table = Array.from({ length: PARTITIONS }, (_, each) => partitions.wanted(each).join()).join(' ')
      if ((tables.get(view) ?? table) !== table) this.#stage.fail('members disagree about the holders')
      tables.set(view, table)
    }
  }
}

/** Whether copies have the same records. Their texts are only compared if the hashes differ, which costs much less. */
function areEqual([first, ...others]: readonly Replica[]): boolean {
  return others.every(replica => {
    if (haveSameHashes(first!, replica)) return true
    return canonicalRecords(first!).join('\n') === canonicalRecords(replica).join('\n')
  })
}
