import { Buffer } from 'node:buffer'
import { LRUCache } from 'lru-cache'
import { upTo } from '../../base/collections/up-to.js'
import type { Clock, Random } from '../../base/runtime/runtime.js'
import type { MemberId } from '../../channel/membership/member.js'
import { SharedLimits } from '../../replication/copy/shared-limits.js'
import { fragments } from '../../replication/messages/fragments.js'
import { encodeMessage } from '../../replication/messages/message-codec.js'
import type { RecordSnapshot } from '../../replication/model/delta.js'
import type { HybridClock } from '../../replication/model/hybrid-clock.js'
import type { ReplicaOptionsInput } from '../../replication/model/options.js'
import type { RecordKey } from '../../replication/model/record-key.js'
import type { RecordChange } from '../../replication/model/record-store.js'
import type { ObjectBudget } from '../../replication/records/table-memory.js'
import { Replica } from '../../replication/replica.js'
import { openingId, partitionOfKey } from './opening-id.js'
import { OwnerWrite } from './owner-write.js'
import { FROM_CLIENT, headOf } from './partition-topic.js'
import type { Partitions } from './partitions.js'
import type { Invalidation } from './recent-invalidations.js'

const DAY_MS = 86_400_000

interface NearCacheDeps {
  readonly clock: Clock
  readonly random: Random
  readonly hybridClock: HybridClock
  readonly partitions: Pick<
    Partitions,
    | 'topic'
    | 'ticks'
    | 'options'
    | 'isClosed'
    | 'owners'
    | 'silentMs'
    | 'hasOwners'
    | 'opened'
    | 'openingTimes'
    | 'receive'
  >
  readonly replication: ReplicaOptionsInput
  /** See `TableMemory`. */
  readonly objectBudget?: ObjectBudget | undefined
  /** How many records are kept, besides those that are watched. */
  readonly recordsMax: number
  isWatched(key: RecordKey): boolean
  changed(change: RecordChange): void
}

/**
 * Caches single records of partitions that this member does not own, because its requests use them. Each partition has a small
 * replica of its own, which numbers and stamps this member's writes. The writes go to all owners of the partition.
 */
export class NearCache {
  readonly #deps: NearCacheDeps
  /** Without recent deltas, because nobody asks for them here. */
  readonly #limits: SharedLimits
  /** Writes that no owner acknowledged in time. */
  lostWrites = 0
  /** The writes that wait for acknowledgements. */
  readonly #pending = new Set<OwnerWrite>()
  /** Number of writes that were sent in parts. */
  #divided = 0
  readonly #replicas = new Map<number, Replica>()
  readonly #used: LRUCache<RecordKey, number>
  /** Records that were here before a pause of the process. Others may have changed them since. */
  readonly #old = new Set<RecordKey>()

  constructor(deps: NearCacheDeps) {
    this.#deps = deps
    // No limit counts the near cache, so its objects do not grow into spare memory.
    this.#limits = new SharedLimits({ ringBytes: 0 }, { bytes: deps.objectBudget?.bytes ?? Infinity })
    this.#used = new LRUCache({
      ...upTo(deps.recordsMax),
      dispose: (partition, key) => {
        if (!deps.isWatched(key)) this.#replicas.get(partition)?.forget(key)
      },
    })
  }

  get size(): number {
    let size = 0
    for (const replica of this.#replicas.values()) size += replica.size
    return size
  }

  get pendingWrites(): number {
    return this.#pending.size
  }

  /** Settles the pending writes, because no acknowledgement arrives any more. */
  close(): void {
    for (const write of this.#pending) write.finish()
  }

  /** The replica that has this record. It creates none, because a member that joins looks up keys of all partitions. */
  holding(key: RecordKey): Replica | undefined {
    const replica = this.#replicas.get(partitionOfKey(key))
    return replica?.has(key) === true ? replica : undefined
  }

  keysOf(partition: number): RecordKey[] {
    return [...(this.#replicas.get(partition)?.keys() ?? [])]
  }

  replica(partition: number): Replica {
    let replica = this.#replicas.get(partition)
    if (replica === undefined) {
      replica = this.#create(partition)
      this.#replicas.set(partition, replica)
    }
    return replica
  }

  keep(partition: number, record: RecordSnapshot, from: MemberId): void {
    this.replica(partition).receive({ kind: 'record', record }, from)
    this.#used.set(record.key, partition)
    this.#old.delete(record.key)
  }

  forget(partition: number, key: RecordKey): void {
    this.#used.delete(key)
    this.#replicas.get(partition)?.forget(key)
  }

  isOld(key: RecordKey): boolean {
    return this.#old.has(key)
  }

  /** Removes a record that has ended at its owners. Returns false if it was not here. */
  end(key: RecordKey, { reason, last }: Invalidation): boolean {
    const replica = this.holding(key)
    if (replica === undefined) return false
    replica.forget(key, reason, last)
    this.#used.delete(key)
    return true
  }

  /** Call when a record is not watched any more. */
  release(key: RecordKey): void {
    if (!this.#used.has(key)) this.#replicas.get(partitionOfKey(key))?.forget(key)
  }

  *keys(): IterableIterator<RecordKey> {
    for (const replica of this.#replicas.values()) yield* replica.keys()
  }

  /** Call after a pause of the process. Requests go on with the records that they use, but must load them before they write. */
  paused(): void {
    for (const key of this.keys()) this.#old.add(key)
  }

  /** Forgets the records of a partition. If none is kept, this member's next write to the partition gets a new origin. */
  drop(partition: number, isKept?: (key: RecordKey) => boolean): void {
    const replica = this.#replicas.get(partition)
    if (replica === undefined) return
    for (const key of this.keysOf(partition)) if (isKept?.(key) !== true) this.forget(partition, key)
    if (replica.size > 0) return
    this.#replicas.delete(partition)
    replica.close()
    replica.copy.clear()
  }

  #create(partition: number): Replica {
    const { clock, random, hybridClock, partitions, replication, changed } = this.#deps
    const { topic } = partitions
    const nextOpening = (): number => partitions.openingTimes.next(partition, topic.clusterTime())
    const openedAtMs = nextOpening()
    const replica: Replica = new Replica(
      {
        id: openingId(topic.local.id, partition, openedAtMs),
        firstOrigin: () => openingId(topic.local.id, partition, nextOpening()),
        name: topic.local.name,
        send: (_to, message, options, settled) => {
          if (message.kind !== 'delta') return
          const head = headOf(FROM_CLIENT, { partition, fromMs: openedAtMs, toMs: 0 })
          const frames = this.#frames(head, encodeMessage(message))
          // This member may have a copy that is incomplete or about to close. It can serve again before a repair brings the write.
          const mergeIntoCopy = (): void => {
            for (const frame of frames) partitions.receive(frame, topic.local)
          }
          const write = new OwnerWrite(this.#deps, partition, frames, options, ({ applied }) => {
            this.#pending.delete(write)
            if (applied > 0) return mergeIntoCopy()
            this.lostWrites++
            if (this.#replicas.get(partition) === replica) this.drop(partition)
          })
          this.#pending.add(write)
          write.start(settled)
          // A logout takes effect here at once. Other writes are given up if no owner acknowledges them.
          if (message.delta.kind === 'invalidate') mergeIntoCopy()
        },
        monotonic: () => clock.monotonic(),
        clusterTime: () => topic.clusterTime(),
        clockLeadMs: () => topic.group.clockLeadMs,
        random,
        hybridClock,
        limits: this.#limits,
        ticks: partitions.ticks,
      },
      {
        ...replication,
        // It has no ticks, so it must not take a pause between two requests for a stall.
        stallFenceMs: DAY_MS,
        // A record that was forgotten here and comes again was not removed. And there is no room to remember which writes this
        // member has seen, because it sees only few of those to a partition.
        rules: { ...replication.rules, ruleR: false, markRecordDots: false },
      },
      {
        changed: change => {
          if (change.kind === 'created') this.#used.set(change.key, partition)
          else if (change.kind === 'removed') this.#old.delete(change.key)
          changed(change)
        },
      },
    )
    return replica
  }

  /** Divides a write that does not fit into one frame. */
  #frames(head: Uint8Array, bytes: Uint8Array): Uint8Array[] {
    const fits = head.length + bytes.length <= this.#deps.partitions.topic.payloadBytesMax
    const parts = fits ? undefined : fragments(bytes, this.#divided++)
    return (parts ?? [bytes]).map(part => Buffer.concat([head, part]))
  }
}
