import { LRUCache } from 'lru-cache'
import { upTo } from '../../base/collections/up-to.js'
import { ProtocolError } from '../../base/errors.js'
import type { Clock, Random } from '../../base/runtime/runtime.js'
import type { MemberId } from '../../channel/membership/member.js'
import type { RpcChannel, RpcHandler } from '../../channel/rpc/rpc-channel.js'
import type { Topic, TopicListener } from '../../channel/topic.js'
import type { RecordSnapshot } from '../../replication/model/delta.js'
import { HybridClock } from '../../replication/model/hybrid-clock.js'
import type { ReplicaOptionsInput } from '../../replication/model/options.js'
import { creationDot, type RecordKey } from '../../replication/model/record-key.js'
import type {
  AttributeWrites,
  IssuedDelta,
  RecordChange,
  RecordStore,
  RemovalReason,
  WriteOptions,
} from '../../replication/model/record-store.js'
import { type Dot, dotText, type Stamp } from '../../replication/model/stamp.js'
import type { Outbox } from '../../replication/outbox.js'
import type { MemberStorage } from '../../replication/record-persistence.js'
import type { ObjectBudget } from '../../replication/records/table-memory.js'
import type { Replica } from '../../replication/replica.js'
import type { ScopeStats } from '../../replication/replica-scope.js'
import type { LoadOutcome } from '../../sessions/contract/absent-ids.js'
import type { Ownership } from '../../sessions/contract/topology.js'
import { RESERVED_PREFIX } from '../../sessions/session/attribute-scope.js'
import { hasTimedOut } from '../../sessions/session/session-numbers.js'
import { ClientAccesses, isAccessReport } from './client-accesses.js'
import type { StartKnowledge } from './doubts.js'
import { isSliceRequest } from './large-records.js'
import { isLoadRequest, LATER, Loader } from './loader.js'
import { NearCache } from './near-cache.js'
import { idWithin, partitionOf, partitionOfKey } from './opening-id.js'
import type { PartitionCopy } from './partition-copy.js'
import { Partitions, type PartitionsObserver } from './partitions.js'
import { PersistedPartitions } from './persisted-partitions.js'
import type { Place, PlacementOptions } from './placement.js'
import { NOTHING, SHARED_BY_COPIES, sumOf, withClosed } from './placement-stats.js'
import { isPromiseRequest, Promises } from './promises.js'
import type { Invalidation } from './recent-invalidations.js'
import { ALL_PLACEMENT_RULES, type PlacementRules } from './rules.js'

/** How many lost writes are remembered, so that requests whose clients know of them do not wait again. */
const LOST_MAX = 10_000
const REASONS_MAX = 10_000

type IsExpected = (write: Dot) => boolean

/** What the store needs from outside. */
export interface PartitionedStoreDeps {
  readonly clock: Clock
  readonly random: Random
  /** The clock that stamps writes, if their stamps are compared with those of other scopes. Default: one of its own. */
  readonly hybridClock?: HybridClock
  /** Collects the writes to partitions that this member owns. Default: they are sent at once. */
  readonly outbox?: Outbox | undefined
  openTopic(listener: TopicListener): Topic
  openRpc(handler: RpcHandler): RpcChannel
  /** Whether this member has looked for others long enough. Default: it has. */
  mayOpen?(): boolean
  /** Without its quorum this member may lack a logout, so it gives no record to others. Default: it has it. */
  hasQuorum?(): boolean
  /** Default: the member started with nothing awaited. */
  readonly start?: StartKnowledge
  /** See `Announcement`. Default: false. */
  readonly isStarting?: boolean
  readonly observer?: PartitionsObserver
  readonly place: Place
  readonly options: PlacementOptions
  /** For tests: which rules are on. */
  readonly rules?: Partial<PlacementRules>
  readonly replication: ReplicaOptionsInput
  /** See `TableMemory`. */
  readonly objectBudget?: ObjectBudget | undefined
  /** Persists the partitions. */
  readonly storage?: MemberStorage | undefined
  /** Size of the near cache, in records. */
  readonly nearCacheMax: number
  /** The string that decides in which partition a new record is stored, such as the id of a session. */
  textOf(writes: AttributeWrites): string
  /** The record with such a string, if it is here. */
  keyOf(id: string): RecordKey | undefined
  changed(change: RecordChange): void
}

/**
 * Records of which each member has only a part: the partitions that it owns, and a near cache for its requests. For its
 * user it looks like any other store, but a record must be loaded before it is used.
 */
export class PartitionedStore implements RecordStore {
  readonly partitions: Partitions
  readonly #deps: PartitionedStoreDeps
  readonly #nearCache: NearCache
  readonly #accesses: ClientAccesses
  readonly #loader: Loader
  readonly #promises: Promises
  readonly #rpc: RpcChannel
  /** Writes that some clients have seen, and that died with all members that had them. */
  readonly #lost = new LRUCache<string, true>(upTo(LOST_MAX))
  /** Why the last records ended here, by their ids. A logout is final. But another owner may know of an access after an expiry. */
  readonly #reasons = new LRUCache<string, RemovalReason>(upTo(REASONS_MAX))
  #closedStats = NOTHING

  constructor(deps: PartitionedStoreDeps) {
    const { clock, random, hybridClock = new HybridClock(), place, options, replication } = deps
    this.#deps = deps
    this.#rpc = deps.openRpc(request => this.#respond(request))
    this.partitions = new Partitions({
      clock,
      random,
      hybridClock,
      outbox: deps.outbox,
      place,
      options,
      rules: { ...ALL_PLACEMENT_RULES, ...deps.rules },
      replication,
      objectBudget: deps.objectBudget,
      persisted: new PersistedPartitions(deps.storage),
      start: deps.start,
      isStarting: deps.isStarting === true,
      observer: deps.observer,
      openTopic: listener => deps.openTopic(listener),
      mayOpen: () => deps.mayOpen?.() ?? true,
      changed: change => this.#copyChanged(change),
      completed: partition => this.#evictCached(partition),
      closes: (partition, copy) => {
        this.#closedStats = withClosed(this.#closedStats, copy.stats())
        this.#keepWatched(partition, copy)
      },
      surplus: partition => this.#promises.ask(partition),
      ticked: () => this.#accesses.tick(),
    })
    this.#promises = new Promises(this.partitions, this.#rpc, deps.outbox)
    this.#nearCache = new NearCache({
      clock,
      random,
      hybridClock,
      partitions: this.partitions,
      replication,
      objectBudget: deps.objectBudget,
      recordsMax: deps.nearCacheMax,
      isWatched: key => this.#accesses.watched.has(key),
      changed: change => this.#nearCacheChanged(change),
    })
    this.#accesses = new ClientAccesses({
      partitions: this.partitions,
      rpc: this.#rpc,
      ended: (key, invalidation) => this.#ended(key, invalidation),
      released: key => this.#nearCache.release(key),
    })
    this.#loader = new Loader(
      clock,
      this.partitions,
      this.#rpc,
      id => deps.keyOf(id),
      id => this.#hasExpired(id),
    )
  }

  /** Whether this member has all partitions that it should own. */
  get ready(): boolean {
    const { introductions, copies } = this.partitions
    return (
      introductions.isComplete && this.partitions.held.every(partition => copies.get(partition)?.isComplete === true)
    )
  }

  /** As `ready`, and its copies have also merged those that they met later. */
  get isInSync(): boolean {
    const { held, copies } = this.partitions
    return this.ready && held.every(partition => copies.get(partition)?.isInSync === true)
  }

  /** How many entries the near cache has. */
  get cached(): number {
    return this.#nearCache.size
  }

  get size(): number {
    let size = this.#nearCache.size
    for (const { replica } of this.partitions.copies.values()) size += replica.size
    return size
  }

  /**
   * Brings a record here. `all`: writes that the client knows of. Undefined if there is nothing to wait for, because
   * this member owns the partition and has these writes. `isPeek`: it does not count as an access. `isExpected`: whether a write
   * that no owner has may still arrive, so that the load must not go on without it.
   */
  load(id: string, all: readonly Dot[], isPeek = false, isExpected?: IsExpected): Promise<LoadOutcome> | undefined {
    const seen = this.#lost.size === 0 ? all : all.filter(dot => !this.#lost.has(dotText(dot)))
    const partition = this.partitionOf(id)
    const key = this.#deps.keyOf(id)
    const copy = this.copyWith(partition, seen, key)
    if (copy === undefined) return this.#load(partition, id, seen, isPeek, isExpected)
    if (key !== undefined && copy.replica.has(key)) return undefined
    // A member with all partitions believes its own copy, as it does without any.
    const isBelieved = this.#deps.place.holdsAll === true && this.#deps.start?.isInDoubt() !== true
    if ((seen.length === 0 || this.#hasExpired(id)) && !isBelieved)
      return this.#load(partition, id, seen, isPeek, isExpected)
    // It has ended, because this copy has everything that the client has seen.
    if (key !== undefined) this.#nearCache.forget(partition, key)
    return undefined
  }

  /** This member's copy of a partition, if it is in sync, has these writes, and knows of no missing write to the record. */
  copyWith(partition: number, seen: readonly Dot[], key: RecordKey | undefined): PartitionCopy | undefined {
    const copy = this.partitions.copies.get(partition)
    return copy?.serves === true && !copy.isBehind && copy.covers(seen) && !copy.lags(key) ? copy : undefined
  }

  /**
   * Changes a random id so that this member leads its partition, and requests find the new record here. If the record exists
   * already, its new id stays in its partition.
   */
  placedId(id: string, existing?: RecordKey): string {
    const wanted = existing === undefined ? this.partitions.led : new Set([partitionOfKey(existing)])
    return idWithin(id, wanted, this.partitions.options.partitions)
  }

  partitionOf(id: string): number {
    return partitionOf(id, this.partitions.options.partitions)
  }

  /** Undefined if this member does not own the record. A near-cache entry does not count. */
  ownership(key: RecordKey): Ownership | undefined {
    const partition = partitionOfKey(key)
    const copy = this.partitions.copies.get(partition)
    if (copy?.replica.has(key) !== true) return undefined
    return { isPrimary: this.partitions.first(partition) === this.partitions.local.id, isInSync: copy.serves }
  }

  has(key: RecordKey): boolean {
    return this.#reader(key)?.has(key) === true
  }

  attribute(key: RecordKey, name: string): Uint8Array | undefined {
    return this.#reader(key)?.attribute(key, name)
  }

  attributes(key: RecordKey): ReadonlyMap<string, Uint8Array> | undefined {
    return this.#reader(key)?.attributes(key)
  }

  stamp(key: RecordKey, name: string): Stamp | undefined {
    return this.#reader(key)?.stamp(key, name)
  }

  idleMs(key: RecordKey): number | undefined {
    return this.#reader(key)?.idleMs(key)
  }

  bytesOf(key: RecordKey): number | undefined {
    return this.#reader(key)?.bytesOf?.(key)
  }

  /** Whether a record may be shown: it was loaded, or is in a complete copy. An incomplete one may lack its end. */
  shows(key: RecordKey): boolean {
    const copy = this.partitions.copies.get(partitionOfKey(key))
    return (copy?.isComplete === true && copy.replica.has(key)) || this.#nearCache.holding(key) !== undefined
  }

  isOld(key: RecordKey): boolean {
    return this.#nearCache.isOld(key)
  }

  touch(key: RecordKey): void {
    const replica = this.#reader(key)
    // If a cached copy has timed out, only the owners know whether the session still lives.
    if (replica !== undefined && !hasTimedOut(replica, key)) replica.touch(key)
    if (replica !== this.partitions.copies.get(partitionOfKey(key))?.replica) this.#accesses.use(key)
  }

  /**
   * Keeps the record here until it ends, and then emits the end as a change within about a second. That is so anyway for a record in a
   * copy of this member. Above 10,000 watched records, the first ones are given up.
   */
  watch(key: RecordKey): void {
    this.#accesses.watch(key)
  }

  *keys(): IterableIterator<RecordKey> {
    for (const { replica } of this.partitions.copies.values()) yield* replica.keys()
    for (const key of this.#nearCache.keys()) if (!this.#isInCopy(key)) yield key
  }

  create(writes: AttributeWrites, send?: WriteOptions): IssuedDelta {
    const partition = this.partitionOf(this.#deps.textOf(writes))
    const copy = this.partitions.copies.get(partition)
    const replica = copy?.serves === true ? copy.replica : this.#nearCache.replica(partition)
    return replica.create(writes, send)
  }

  write(key: RecordKey, writes: AttributeWrites, send?: WriteOptions): IssuedDelta | undefined {
    return this.#writer(key)?.write(key, writes, send)
  }

  invalidate(key: RecordKey, send?: WriteOptions, last?: AttributeWrites): IssuedDelta | undefined {
    return this.#writer(key)?.invalidate(key, send, last)
  }

  /** The sums of all copies. Closed ones add only their counters. */
  stats(): ScopeStats {
    const open = Array.from(this.partitions.copies.values(), copy => copy.stats())
    return sumOf([this.#closedStats, ...open], SHARED_BY_COPIES)
  }

  /** Call when a fully replicated record was invalidated. If no owner responds, a load of it then says "gone", not "busy". */
  invalidated(id: string): void {
    this.#reasons.set(id, 'invalidated')
  }

  paused(): void {
    this.#nearCache.paused()
  }

  /** Whether all writes of this member have reached another one, or were given up. Call it until they have. */
  flush(): boolean {
    const flushed = Array.from(this.partitions.copies.values(), ({ replica }) => replica.handOver.flush())
    return this.#nearCache.pendingWrites === 0 && !flushed.includes(false)
  }

  /** Writes to records of other members that no owner has acknowledged: those that are pending, and all that were lost. */
  get unacknowledged(): { readonly pending: number; readonly lost: number } {
    return { pending: this.#nearCache.pendingWrites, lost: this.#nearCache.lostWrites }
  }

  close(): void {
    this.partitions.close()
    this.#nearCache.close()
    this.#rpc.close()
  }

  async #load(
    partition: number,
    id: string,
    seen: readonly Dot[],
    isPeek: boolean,
    isExpected?: IsExpected,
  ): Promise<LoadOutcome> {
    const loaded = await this.#loader.load(partition, id, seen, isPeek)
    if (loaded.kind === 'lost') {
      if (isExpected !== undefined && loaded.writes.some(isExpected)) return 'busy'
      const lost = loaded.writes.map(dotText)
      const rest = seen.filter(dot => !lost.includes(dotText(dot)))
      const outcome = await this.load(id, rest, isPeek, isExpected)
      if (outcome === 'busy') return outcome
      for (const name of lost) this.#lost.set(name, true)
      if (outcome === 'gone' || outcome === 'none') return outcome
      const found = this.#deps.keyOf(id)
      return found !== undefined && this.has(found) ? 'old' : 'gone'
    }
    const key = this.#deps.keyOf(id)
    if (loaded.kind === 'busy' && key === undefined && this.#reasons.get(id) === 'invalidated') return 'gone'
    if (loaded.kind === 'record' && this.#hasInvalidated(id, loaded.record.key)) return 'gone'
    if (loaded.kind === 'record') this.#keep(partition, loaded.record, loaded.from)
    else if (loaded.kind !== 'busy' && key !== undefined) this.#nearCache.forget(partition, key)
    return loaded.kind === 'record' ? 'here' : loaded.kind
  }

  /** A copy that only lacked the client's last write gets it with the record. */
  #keep(partition: number, record: RecordSnapshot, from: MemberId): void {
    const copy = this.partitions.copies.get(partition)
    if (copy?.replica.has(record.key) === true) copy.replica.receive({ kind: 'record', record }, from)
    if (copy?.serves !== true || !copy.replica.has(record.key)) this.#nearCache.keep(partition, record, from)
    this.#updateCached(record.key)
  }

  /** Responds to a request of another member. If it throws, that member gets the error. */
  #respond(request: unknown): unknown {
    if (isLoadRequest(request)) return this.#deps.hasQuorum?.() === false ? LATER : this.#loader.respondSoon(request)
    if (isSliceRequest(request)) return this.#loader.large.slice(request)
    if (isAccessReport(request)) return this.#accesses.respond(request)
    if (isPromiseRequest(request)) return this.#promises.gives(request)
    throw new ProtocolError('An unknown request about a partition')
  }

  /** Where a record is read: in the copy of its partition if that is in sync, else in the near cache. */
  #reader(key: RecordKey): Replica | undefined {
    const copy = this.partitions.copies.get(partitionOfKey(key))
    if (copy?.serves === true && copy.replica.has(key)) return copy.replica
    return this.#nearCache.holding(key) ?? copy?.replica
  }

  /** Where a record is written. A copy that does not serve must not count as one that has the write. */
  #writer(key: RecordKey): Replica | undefined {
    const partition = partitionOfKey(key)
    const copy = this.partitions.copies.get(partition)
    const hasRecord = copy?.replica.has(key) === true || !this.partitions.rules.guest
    if (copy?.serves === true && hasRecord) return copy.replica
    const cached = this.#nearCache.replica(partition)
    const record = cached.has(key) ? undefined : copy?.replica.snapshot(key)
    if (record !== undefined) this.#nearCache.keep(partition, record, this.partitions.local.id)
    return cached
  }

  /** Whether this member's copy has the end of a record. Another owner may still send the record, if the end has not reached it. */
  #hasInvalidated(id: string, key: RecordKey): boolean {
    const copy = this.partitions.copies.get(partitionOfKey(key))
    if (this.#reasons.get(id) !== 'invalidated' || copy?.isComplete !== true) return false
    return copy.covers([creationDot(key)]) && !copy.replica.has(key)
  }

  #hasExpired(id: string): boolean {
    return this.#reasons.get(id) === 'expired'
  }

  #isInCopy(key: RecordKey): boolean {
    return this.partitions.copies.get(partitionOfKey(key))?.replica.has(key) === true
  }

  /** A complete copy replaces the cached records. One that is so new that the copy lacks it stays, or it would look ended. */
  #evictCached(partition: number): void {
    const copy = this.partitions.copies.get(partition)
    // This member's last write may still be on its way to the owners. A request must not see the record without it.
    for (const key of this.#nearCache.keysOf(partition))
      if (copy?.replica.has(key) === true) this.#merge(key, this.#nearCache.replica(partition), copy.replica)
    this.#nearCache.drop(partition, key => copy?.covers([creationDot(key)]) === false && !copy.replica.has(key))
  }

  /** Watched records stay here when their partition is closed. */
  #keepWatched(partition: number, { replica }: PartitionCopy): void {
    for (const key of this.#accesses.watched) {
      const record = partitionOfKey(key) === partition ? replica.snapshot(key) : undefined
      if (record !== undefined) this.#nearCache.keep(partition, record, this.partitions.local.id)
    }
  }

  /** An owner says that a record has ended. */
  #ended(key: RecordKey, invalidation: Invalidation): void {
    if (this.#nearCache.end(key, invalidation)) return
    // Its copy here was lost after a failed write.
    if (this.#accesses.watched.has(key)) {
      this.#emit({
        kind: 'removed',
        key,
        cause: 'remote',
        names: [],
        reason: invalidation.reason,
        before: invalidation.last,
      })
    }
  }

  #copyChanged(change: RecordChange): void {
    // It is still in the near cache.
    if (change.reason === 'moved' && this.has(change.key)) return
    if (change.kind === 'removed' && change.reason !== 'moved') {
      this.#accesses.note(change)
      if (change.before !== undefined) this.#reasons.set(this.#deps.textOf(change.before), change.reason)
    }
    // The near cache may have this member's latest write. So listeners must not read the copy's own record.
    const { key, kind, cause, names } = change
    if (change.reason === 'invalidated' && this.#endCached(change)) return
    this.#emit(kind !== 'removed' && this.#updateCached(key) ? { key, kind, cause, names } : change)
  }

  /** If the record is read in the near cache, this ends it there, and the near cache emits the change. Returns whether it did. */
  #endCached({ key, before }: RecordChange): boolean {
    const isServed = this.partitions.copies.get(partitionOfKey(key))?.serves !== false
    const cached = isServed ? undefined : this.#nearCache.holding(key)
    if (cached === undefined) return false
    // An invalidation can bring attributes of its own, such as the reason for the logout.
    const last = new Map([...(before ?? [])].filter(([name]) => cached.stamp(key, name) === undefined))
    return this.#nearCache.end(key, { reason: 'invalidated', last })
  }

  /** Until a copy serves, its records are read in the near cache, which so needs their changes. Returns whether that is the case. */
  #updateCached(key: RecordKey): boolean {
    const copy = this.partitions.copies.get(partitionOfKey(key))
    const cached = copy?.serves === false ? this.#nearCache.holding(key) : undefined
    if (copy === undefined || cached === undefined) return false
    this.#merge(key, copy.replica, cached)
    return true
  }

  #merge(key: RecordKey, from: Replica, into: Replica): void {
    const record = from.snapshot(key)
    if (record !== undefined) into.receive({ kind: 'record', record }, this.partitions.local.id)
  }

  #nearCacheChanged(change: RecordChange): void {
    const { key, kind, cause } = change
    if (!this.#isInCopy(key) || (kind === 'changed' && cause === 'local')) return this.#emit(change)
    // The copy reports this record. But what requests read of it may be different now, and the indexes of ids and users must follow.
    const all = kind === 'removed' ? [...(this.attributes(key)?.keys() ?? [])] : change.names
    const names = all.filter(name => name.startsWith(RESERVED_PREFIX))
    if (names.length > 0) this.#emit({ kind: 'changed', key, cause: 'remote', names })
  }

  #emit(change: RecordChange): void {
    if (change.kind === 'removed') {
      // A watched record that is only not here has not ended. This member goes on asking.
      if (change.reason === 'moved' && this.#accesses.watched.has(change.key)) return
      this.#accesses.over(change.key)
    }
    this.#deps.changed(change)
  }
}
