import { Buffer } from 'node:buffer'
import { LRUCache } from 'lru-cache'
import { upTo } from '../../../base/collections/up-to.js'
import type { Clock, Random } from '../../../base/runtime/runtime.js'
import { TimeLimit } from '../../../base/runtime/time-limit.js'
import type { MemberId } from '../../../channel/membership/member.js'
import { NOTHING_WANTED } from '../../../channel/receipt-rules.js'
import type { FaultyMember, SendReceipt } from '../../../channel/topic.js'
import type { MessageSendOptions } from '../../../replication/copy/local-copy.js'
import { SharedLimits } from '../../../replication/copy/shared-limits.js'
import { fragments, PART_BYTES } from '../../../replication/messages/fragments.js'
import { encodeMessage } from '../../../replication/messages/message-codec.js'
import type { RecordSnapshot } from '../../../replication/model/delta.js'
import type { HybridClock } from '../../../replication/model/hybrid-clock.js'
import type { ReplicaOptionsInput } from '../../../replication/model/options.js'
import type { RecordKey } from '../../../replication/model/record-key.js'
import type { RecordChange } from '../../../replication/model/record-store.js'
import { Replica } from '../../../replication/replica.js'
import { openingId, partitionOfKey } from './opening-id.js'
import { FROM_CLIENT, headOf } from './partition-topic.js'
import type { Partitions } from './partitions.js'
import type { Invalidation } from './recent-invalidations.js'

/**
 * A write that too few owners have acknowledged is sent again after this, and then after twice as long each time, because
 * owners that respond late have too much to do. It is the same delta, so it counts once.
 */
const AGAIN_MS = 300
/** The same if all owners have responded, but not enough of them could take it. */
const SOON_MS = 50
const TIMEOUT_MS = 1_500
/** A write that no owner has acknowledged is lost only after this, however short the wait for acknowledgements is. */
const LOST_MS = 2_500
/** If only some owners have a write, the others get it once more after this, so that it survives if the first ones die. */
const SPREAD_MS = 3_000
const DAY_MS = 86_400_000

interface NearCacheDeps {
  readonly clock: Clock
  readonly random: Random
  readonly hybridClock: HybridClock
  readonly partitions: Pick<
    Partitions,
    'topic' | 'ticks' | 'options' | 'isClosed' | 'owners' | 'silentMs' | 'hasOwners' | 'opened' | 'openingTimes'
  >
  readonly replication: ReplicaOptionsInput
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
  readonly #limits = new SharedLimits({ ringBytes: 0 })
  /** Writes that too few owners acknowledged in time. */
  failedWrites = 0
  /** Those of them that no owner acknowledged. */
  lostWrites = 0
  /** For each write that waits for acknowledgements, the function that ends the wait. */
  readonly #pending = new Set<() => void>()
  /** Number of writes that were sent in parts. */
  #divided = 0
  readonly #replicas = new Map<number, Replica>()
  readonly #used: LRUCache<RecordKey, number>
  /** Records that were here before a pause of the process. Others may have changed them since. */
  readonly #old = new Set<RecordKey>()

  constructor(deps: NearCacheDeps) {
    this.#deps = deps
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
    for (const finish of this.#pending) finish()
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
    const partition = partitionOfKey(key)
    const replica = this.#replicas.get(partition)
    if (replica?.has(key) !== true) return false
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
    for (const key of [...replica.keys()]) if (isKept?.(key) !== true) this.forget(partition, key)
    if (replica.size > 0) return
    this.#replicas.delete(partition)
    replica.close()
    replica.clear()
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
          const giveUp = (): void => {
            if (this.#replicas.get(partition) === replica) this.drop(partition)
          }
          this.#write(partition, this.#frames(head, encodeMessage(message)), options, settled, giveUp)
        },
        monotonic: () => clock.monotonic(),
        clusterTime: () => topic.clusterTime(),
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
    const fits = head.length + bytes.length <= (this.#deps.partitions.topic.payloadBytesMax ?? PART_BYTES)
    const parts = fits ? undefined : fragments(bytes, this.#divided++)
    return (parts ?? [bytes]).map(part => Buffer.concat([head, part]))
  }

  /** Sends a write until `copies` + 1 owners have it. Even with `ack: 'none'`, one owner must acknowledge it. */
  #write(
    partition: number,
    frames: readonly Uint8Array[],
    { ack = 'none', copies = 'all', timeoutMs = TIMEOUT_MS }: MessageSendOptions = {},
    settled: ((receipt: SendReceipt, isLost?: boolean) => void) | undefined,
    giveUp: () => void,
  ): void {
    const { clock, partitions } = this.#deps
    const longerMs = Math.max(0, LOST_MS - timeoutMs)
    const limit = new TimeLimit(clock, timeoutMs + longerMs)
    // Messages with one key share a connection, so the parts arrive in order.
    const key = frames.length > 1 ? String(partition) : undefined
    let againMs = AGAIN_MS
    const applied = new Set<MemberId>()
    const faults = new Map<MemberId, FaultyMember>()
    const wanted = ack === 'none' ? 1 : 1 + (copies === 'all' ? partitions.options.backupCopies : copies)
    // Without an owner to send it to, even a write that wants no acknowledgement must not look like a success.
    const isAwaited = ack !== 'none' || partitions.isClosed || partitions.owners(partition).length === 0
    if (!isAwaited) settled?.(NOTHING_WANTED)
    let isOver = false
    const finish = (failure: 'short' | 'unknown' = 'unknown'): void => {
      if (isOver) return
      isOver = true
      limit.cancel()
      const { size } = applied
      this.#pending.delete(finish)
      if (size === 0) {
        this.lostWrites++
        giveUp()
      }
      if (size < wanted) this.failedWrites++
      const outcome = size >= wanted ? 'met' : failure
      const faulty = [...faults.values()].filter(({ member }) => !applied.has(member.id))
      if (isAwaited) settled?.({ outcome, wanted, received: size, applied: size, faulty }, size === 0)
    }
    /** Whether all copies in sync have the write. A member that is still copying the partition gets it from there. */
    const isOnAllOwners = (): boolean => {
      const inSync = partitions.owners(partition).filter(({ id }) => partitions.opened(id, partition)?.isComplete)
      return applied.size > 0 && inSync.every(({ id }) => applied.has(id))
    }
    /** As for an owner's own write, nobody waits for a member that has been silent for longer than the timeout. */
    const areOthersSilent = (): boolean =>
      applied.size > 0 &&
      partitions.owners(partition).every(({ id }) => applied.has(id) || partitions.silentMs(id) >= timeoutMs)
    const stopWaiting = (): void => {
      finish()
      if (applied.size > 0) clock.setTimer(SPREAD_MS, () => send(true))
    }
    const send = (isLast = false): void => {
      if (applied.size >= wanted || partitions.isClosed || !partitions.hasOwners) return finish()
      const leftMs = isLast ? TIMEOUT_MS : limit.leftMs - (applied.size === 0 ? 0 : longerMs)
      if (leftMs <= 0) return stopWaiting()
      const waitMs = Math.min(againMs, leftMs)
      againMs *= 2
      const to = partitions.owners(partition).filter(({ id }) => !applied.has(id))
      let open = to.length
      if (isOnAllOwners()) return finish('short')
      if (open === 0 && !isLast) clock.setTimer(Math.min(AGAIN_MS, leftMs), send)
      for (const { id } of to) {
        for (const part of frames.slice(0, -1)) partitions.topic.send(part, { to: [id], key, ack: 'none' })
        partitions.topic.send(frames.at(-1)!, { to: [id], key, ack: 'applied', timeoutMs: waitMs }, receipt => {
          if (receipt.applied > 0) applied.add(id)
          for (const fault of receipt.faulty) faults.set(id, fault)
          if (applied.size >= wanted) finish()
          else if (--open === 0 && isOnAllOwners()) finish('short')
          else if (open > 0 || isLast) return
          else if (areOthersSilent()) stopWaiting()
          else clock.setTimer(SOON_MS, send)
        })
      }
    }
    this.#pending.add(finish)
    send()
  }
}
