import type { InvalidOptionError } from '../base/errors.js'
import { pollUntil, sleep, TimeLimit } from '../base/runtime/time-limit.js'
import type { MemberId } from '../channel/membership/member.js'
import type { SendReceipt, Topic, TopicListener } from '../channel/topic.js'
import type { ReplicaOptionsInput } from '../replication/model/options.js'
import type { RecordKey } from '../replication/model/record-key.js'
import type { Dot } from '../replication/model/stamp.js'
import type { Outbox } from '../replication/outbox.js'
import type { MemberStorage } from '../replication/record-persistence.js'
import type { ObjectBudget, RecordMemory } from '../replication/records/table-memory.js'
import { AWAITED_MS } from '../replication/repair/awaited-disks.js'
import type { HandOverReport } from '../replication/repair/hand-over.js'
import { STUCK_MS } from '../replication/repair/joining.js'
import type { Readiness, ReadinessRule } from '../replication/repair/readiness.js'
import type { Freshness } from '../replication/repair/stall-fence.js'
import type { ReplicaScope, ScopeStats } from '../replication/replica-scope.js'
import { untilFlushed } from '../replication/until-flushed.js'
import { AbsentIds } from '../sessions/contract/absent-ids.js'
import { ignoringArrivals } from '../sessions/contract/change-listeners.js'
import type { CompositeStore } from '../sessions/contract/composite-store.js'
import { isOfPartition } from '../sessions/contract/partition-mark.js'
import type { BackendContext, SessionBackend, SessionState, WriteWait } from '../sessions/contract/session-backend.js'
import { idIn, PUBLIC_ID } from '../sessions/session/session.js'
import { CompositeFreshness } from './composite-freshness.js'
import { EmbeddedTopology } from './embedded-topology.js'
import { MemberIndex } from './member-index.js'
import { encodeNote, optionsOf } from './placement/notes.js'
import { isOpeningOf, partitionOfKey } from './placement/opening-id.js'
import type { PartitionCopy } from './placement/partition-copy.js'
import { PartitionedStore } from './placement/partitioned-store.js'
import type { PartitionsObserver } from './placement/partitions.js'
import { PersistedPartitions } from './placement/persisted-partitions.js'
import type { Place, PlacementOptions } from './placement/placement.js'
import { NOTHING, PAUSES, sumOf, withClosed } from './placement/placement-stats.js'
import { shareDiskWait } from './shared-disk-wait.js'
import { SplitCheck } from './split-check.js'

const PARTITIONS_TOPIC = '~partitions'
/** How often the backend checks whether it has all its partitions, or has given all away. */
const POLL_MS = 50
/** How often a session is loaded if this process is paused during each load. */
const LOADS_MAX = 4

/** What the others say if they are asked for partitions. `settled`: there are none, or they are open here. */
type Introduction = 'partitions' | 'settled' | 'silence'

interface EmbeddedBackendDeps extends BackendContext {
  readonly observer: PartitionsObserver
  readonly place: Place
  /** Undefined with `manager: 'delta'`. The member then takes the options from those that use partitions. */
  readonly options: PlacementOptions | undefined
  readonly replication: ReplicaOptionsInput
  /** See `TableMemory`. */
  readonly objectBudget?: ObjectBudget | undefined
  /** Collects the writes to partitions that this member owns. Undefined: they are sent at once. */
  readonly outbox: Outbox | undefined
  /** How many records of other members the near cache has. */
  readonly cachedMax: number
  /** Persists the records. The backend closes it. */
  readonly storage: MemberStorage | undefined
}

/**
 * Stores the sessions in the members: fully replicated (`manager: 'delta'`), or in partitions (`backup`).
 *
 * Both kinds of members can be in one group, so that a running group can change from one to the other. Then new sessions are
 * fully replicated, and each member with `delta` owns all partitions. A session stays of its kind until it ends. When only
 * members with `delta` are left, and no partitioned session, they close the partitions.
 */
export class EmbeddedBackend implements SessionBackend {
  readonly store: CompositeStore
  readonly index: MemberIndex
  readonly topology: EmbeddedTopology
  readonly freshness: Freshness
  /** Resolves when all partitions have as many copies as they should, so that another member may stop, or if that is stuck. */
  readonly ready: Promise<void>
  readonly readiness: ReadinessRule = {
    ownsSessions: id => this.topology.weightOf(id) !== 0,
    partitionsLack: () => {
      if (this.#partitioned?.partitions.copiesMax === 0) return 'no session server'
      return this.#partitioned?.isInSync === false ? 'state transfer' : undefined
    },
  }
  readonly #deps: EmbeddedBackendDeps
  readonly #replicated: ReplicaScope
  readonly #start: Readiness
  readonly #askForDiskWaits: () => Promise<void>
  readonly #split: SplitCheck
  readonly #absent = new AbsentIds()
  /** Listens for members that use partitions, while there are none here. */
  #partitionWatch: Topic | undefined
  #closedStats = NOTHING
  #isStarting = true
  #hasHandedOver = false
  /** Writes of the near cache that were lost before the first hand-over. */
  #lostBefore: number | undefined
  #isClosed = false

  constructor(deps: EmbeddedBackendDeps) {
    const { channel, replicated, options } = deps
    this.#deps = deps
    this.#replicated = replicated.scope
    this.#start = replicated.scope.replica.readiness
    this.#askForDiskWaits = shareDiskWait(deps.clock, channel, replicated.scope.replica)
    replicated.scope.replica.kept.awaited.isClient = id => this.#partitioned?.partitions.isClient(id) === true
    this.#split = new SplitCheck(deps.clock, channel)
    this.store = replicated.store
    this.topology = new EmbeddedTopology(deps)
    this.index = new MemberIndex({
      clock: deps.clock,
      channel,
      local: deps.localIndex,
      isPartitioned: () => this.#partitioned !== undefined,
      isCovered: () => !this.#isClosed && !this.#start.isInDoubt && this.topology.isCovered,
      hasLostReplica: () => !this.#isPartitioning && this.#split.hasLostMember,
      layout: () => this.topology.layout,
    })
    this.freshness = new CompositeFreshness({
      replicated: this.#replicated,
      hasPartitions: () => this.#partitioned !== undefined,
      stalls: () => this.#replicated.replica.stalls,
      copies: () => this.#servingCopies().map(({ freshness }) => freshness),
      paused: () => this.#partitioned?.paused(),
    })
    replicated.onChange(
      ignoringArrivals(({ kind, key, reason, before }) => {
        const id = kind !== 'removed' || reason === 'moved' || this.hasAllLocally ? undefined : idIn(before)
        if (id === undefined) return
        this.#absent.add(id)
        if (reason === 'invalidated' && this.topology.storeOf(key) === undefined) this.#partitioned?.invalidated(id)
      }),
    )
    if (options === undefined) this.#watchForPartitions()
    else this.#open(options)
    this.ready = this.#join()
  }

  get hasAllLocally(): boolean {
    return this.#partitioned === undefined && !this.#start.isInDoubt
  }

  async mayBeSplit(): Promise<boolean> {
    return this.#isClosed || (await this.#split.mayBeSplit())
  }

  load(
    id: string,
    seen: readonly Dot[],
    isPeek = false,
    _isUncached?: boolean,
    wait?: WriteWait,
  ): Promise<SessionState> | undefined {
    return this.#load(id, seen, isPeek, wait !== undefined && wait.catchUpMs === undefined, LOADS_MAX)
  }

  readonly #isOutOfReach = ({ origin }: Dot): boolean =>
    this.#replicated.replica.isOutOfReach(origin, id => isOpeningOf(id, origin))

  /** `isStrict`: the load fails rather than going on without a write whose writer is out of reach. */
  #load(
    id: string,
    seen: readonly Dot[],
    isPeek: boolean,
    isStrict: boolean,
    loadsLeft: number,
  ): Promise<SessionState> | undefined {
    const { keyOf } = this.#deps
    const store = this.topology.storeOf(keyOf(id))
    if (store === undefined) return undefined
    const own = writesTo(store.partitionOf(id), seen)
    // A pause that is noticed only after the load would make the new record count as old.
    const { epoch } = this.freshness
    return store.load(id, own, isPeek, isStrict ? this.#isOutOfReach : undefined)?.then(outcome => {
      if (this.freshness.epoch === epoch) return this.#absent.loaded(id, outcome, keyOf(id))
      // The process was paused meanwhile, so the response may be old.
      return loadsLeft > 1 ? (this.#load(id, seen, isPeek, isStrict, loadsLeft - 1) ?? this.stateOf(id)) : 'unavailable'
    })
  }

  isCurrent(id: string, seen: readonly Dot[]): boolean {
    const key = this.#deps.keyOf(id)
    const store = this.topology.storeOf(key)
    if (key === undefined || store === undefined) return false
    const partition = store.partitionOf(id)
    return store.copyWith(partition, writesTo(partition, seen), key)?.replica.has(key) === true
  }

  peek(id: string): Promise<SessionState> | undefined {
    return this.load(id, [], true)
  }

  stateOf(id: string): SessionState {
    const key = this.#deps.keyOf(id)
    if (this.#absent.has(id, key)) return 'absent'
    if (key !== undefined && this.store.has(key)) {
      if (this.topology.storeOf(key)?.shows(key) === false) return 'unavailable'
      return this.store.isOld(key) ? 'stale' : 'current'
    }
    const store = this.#partitioned
    const isOwner = store === undefined || store.partitions.copies.get(store.partitionOf(id))?.serves === true
    return isOwner && !this.#start.isInDoubt ? 'absent' : 'unavailable'
  }

  isCached(key: RecordKey): boolean {
    const store = this.topology.storeOf(key)
    return store !== undefined && store.ownership(key) === undefined
  }

  placedId(id: string, key: RecordKey | undefined): string {
    return this.topology.storeOf(key)?.placedId(id, key) ?? id
  }

  watch(key: RecordKey): void {
    this.topology.storeOf(key)?.watch(key)
  }

  memory(): RecordMemory {
    const replicated = this.#replicated.replica.memory
    // All partitions share one count.
    const [copy] = this.#partitioned?.partitions.copies.values() ?? []
    if (copy === undefined) return replicated
    const { bytes, objectBytes } = copy.replica.memory
    return { bytes: bytes + replicated.bytes, objectBytes: objectBytes + replicated.objectBytes }
  }

  forgetExpired(): boolean {
    for (const { replica } of this.#partitioned?.partitions.copies.values() ?? [])
      if (replica.copy.forgetExpired()) return true
    return this.#replicated.replica.copy.forgetExpired()
  }

  quorumRegained(): void {
    const partitions = this.#partitioned?.partitions
    if (partitions === undefined || partitions.options.backupCopies === 0) return
    for (const copy of partitions.copies.values()) copy.recheck()
  }

  beginHandOver(): void {
    this.#partitioned?.partitions.leave()
  }

  stats(): ScopeStats {
    return sumOf([this.#replicated.stats(), this.#partitioned?.stats() ?? NOTHING, this.#closedStats], PAUSES)
  }

  /** Gives all partitions to other members. What cannot be given away in time is counted. */
  async handOver(timeoutMs: number, signal?: AbortSignal): Promise<HandOverReport> {
    const { clock } = this.#deps
    const limit = new TimeLimit(clock, timeoutMs)
    const until = (isDone: () => boolean): Promise<void> =>
      pollUntil(clock, () => isDone() || signal?.aborted === true, timeoutMs)
    const store = this.#partitioned
    this.#lostBefore ??= store?.unacknowledged.lost ?? 0
    const reports = store === undefined ? [] : await handOverPartitions(store, this.#lostBefore, until)
    reports.push(await this.#replicated.handOver(limit.leftMs, signal))
    limit.cancel()
    this.#hasHandedOver = true
    return {
      undelivered: reports.reduce((sum, report) => sum + report.undelivered, 0),
      behind: [...new Set(reports.flatMap(report => report.behind))],
    }
  }

  async close(): Promise<void> {
    const isFlushed = (): boolean =>
      ![this.#replicated.replica.handOver.flush(), this.#partitioned?.flush()].includes(false)
    const { clock, storage, replicated } = this.#deps
    const startMs = clock.monotonic()
    // A hand-over has waited as long as its caller allows, and has reported the rest.
    await untilFlushed(clock, () => this.#hasHandedOver || isFlushed())
    this.#isClosed = true
    this.index.close()
    this.#replicated.close()
    this.#partitionWatch?.close()
    this.#partitioned?.close()
    // Last, so that the file has every write that was acknowledged.
    await storage?.close(replicated.isStoredByHolder, clock.monotonic() - startMs)
  }

  get #partitioned(): PartitionedStore | undefined {
    return this.topology.partitioned
  }

  /** Whether new records are partitioned. They are not while a member with `delta` is present. */
  get #isPartitioning(): boolean {
    return this.#partitioned?.partitions.introductions.doAllPlace === true
  }

  /** The copies that a request may have to wait for: not those that are incomplete, or have no records and get none. */
  #servingCopies(): PartitionCopy[] {
    const isPartitioning = this.#isPartitioning
    const copies = [...(this.#partitioned?.partitions.copies.values() ?? [])]
    return copies.filter(copy => copy.isComplete && (isPartitioning || !copy.isEmpty))
  }

  #open(options: PlacementOptions): PartitionedStore {
    const { clock, random, channel, replicated, place, replication, cachedMax } = this.#deps
    const partitioned = new PartitionedStore({
      clock,
      random,
      hybridClock: replicated.hybridClock,
      outbox: this.#deps.outbox,
      objectBudget: this.#deps.objectBudget,
      openTopic: listener => this.#openTopic(listener),
      openRpc: handler => channel.rpc(PARTITIONS_TOPIC, handler),
      mayOpen: () => this.#replicated.replica.ready,
      hasQuorum: () => this.#replicated.replica.hasQuorum,
      start: {
        isInDoubt: () => this.#start.isInDoubt,
        formerName: () => this.#replicated.replica.kept.awaited.formerName,
        formerOwners: () => this.#replicated.replica.kept.awaited.owners.map(({ name }) => name),
      },
      isStarting: this.#isStarting,
      observer: this.#deps.observer,
      place,
      options,
      replication,
      nearCacheMax: cachedMax,
      storage: this.#deps.storage,
      textOf: writes => idIn(writes) ?? '',
      keyOf: this.#deps.keyOf,
      changed: replicated.emit,
    })
    this.topology.partitioned = partitioned
    this.store.attach(partitioned, writes => writes.has(PUBLIC_ID) && this.#isPartitioning)
    if (place.holdsAll === true) void this.#closeUnused(partitioned)
    return partitioned
  }

  #openTopic(listener: TopicListener): Topic {
    return this.#deps.channel.topic(PARTITIONS_TOPIC, listener, false)
  }

  async #closeUnused(partitioned: PartitionedStore): Promise<void> {
    await this.#until(() => partitioned.ready && !partitioned.partitions.introductions.areUsing)
    if (this.#isClosed) return
    this.#closedStats = withClosed(this.#closedStats, partitioned.stats())
    partitioned.close()
    this.topology.partitioned = undefined
    this.store.detach()
    this.#watchForPartitions()
  }

  /** Waits for a member that has partitions. Until then this costs nothing. */
  #watchForPartitions(): void {
    this.#partitionWatch = this.#openTopic({
      borrows: true,
      receive: (payload, from) => {
        const options = optionsOf(from.id, payload)
        if (options === undefined) return 'rejected'
        this.#partitionWatch?.close()
        this.#partitionWatch = undefined
        return this.#open(options).partitions.receive(payload, from)
      },
    })
  }

  async #join(): Promise<void> {
    const { ready } = this.#replicated
    const { isClient } = this.#deps.channel.local
    let isCopied = false
    const copied = ready.then(async () => {
      if (this.#deps.storage !== undefined || this.#replicated.replica.kept.awaited.hasPeerWithDisk)
        await this.#askForDiskWaits()
      isCopied = true
    })
    if (this.#partitionWatch !== undefined) await copied.then(() => this.#introduced())
    const isInSync = (partitioned = this.#partitioned): boolean =>
      partitioned === undefined || (partitioned.isInSync && (isClient || partitioned.partitions.incomplete === 0))
    const difference = (): InvalidOptionError | undefined => this.#partitioned?.partitions.introductions.difference
    const isStuck = this.#stuckCheck()
    await this.#until(() => difference() !== undefined || (isCopied && (isInSync() || isStuck())))
    const error = difference()
    if (error !== undefined) throw error
    this.#isStarting = false
    this.#partitioned?.partitions.started()
    new PersistedPartitions(this.#deps.storage).reportBeyond(this.#partitioned?.partitions.options.partitions ?? 0)
  }

  get lastCopies(): number {
    const partitions = this.#partitioned?.partitions
    const copies = [...(partitions?.copies ?? [])].filter(([each]) => !partitions?.mayRelyOnPlan(each))
    return copies.reduce((sum, [, { replica }]) => sum + replica.size, 0)
  }

  get transferProgress(): number {
    const copies = [...(this.#partitioned?.partitions.copies.values() ?? [])]
    return copies.reduce(
      (sum, { replica }) => sum + replica.transferProgress,
      this.#partitioned?.partitions.latePieces ?? 0,
    )
  }

  /**
   * Returns a function to poll, which tells whether the partitions have made no progress for too long. If a link is cut, the
   * members do not agree on the owners, and some copies are never made.
   */
  #stuckCheck(): () => boolean {
    let fewest = Infinity
    let copied = 0
    // Polls are counted, so a pause or a busy host does not use up the time.
    let idlePolls = 0
    return () => {
      const { copies, incomplete = 0, mustWait } = this.#partitioned?.partitions ?? {}
      const replicas = [...(copies?.values() ?? [])].map(({ replica }) => replica)
      const progress = this.transferProgress
      const awaitsDisk = this.#deps.storage?.isReading || replicas.some(({ kept }) => kept.awaited.pending.length > 0)
      idlePolls = incomplete < fewest || progress !== copied || awaitsDisk || mustWait ? 0 : idlePolls + 1
      fewest = Math.min(fewest, incomplete)
      copied = progress
      return idlePolls * POLL_MS >= STUCK_MS
    }
  }

  /** Waits until a member that has partitions has said which. If nobody responds, the start goes on, and so does the asking. */
  async #introduced(): Promise<void> {
    if ((await this.#askWhile(STUCK_MS, response => response === 'partitions')) === 'settled') return
    this.#start.awaited.add('partitions')
    void this.#askWhile(AWAITED_MS, response => response !== 'settled').then(() => {
      this.#start.awaited.delete('partitions')
    })
  }

  async #askWhile(timeoutMs: number, goesOn: (response: Introduction) => boolean): Promise<Introduction> {
    const limit = new TimeLimit(this.#deps.clock, timeoutMs)
    let response = await this.#askForPartitions()
    for (; goesOn(response) && limit.leftMs > 0; response = await this.#askForPartitions())
      await sleep(this.#deps.clock, POLL_MS)
    limit.cancel()
    return response
  }

  async #askForPartitions(): Promise<Introduction> {
    const watch = this.#partitionWatch
    if (watch === undefined || this.#isClosed) return 'settled'
    const request = encodeNote({ kind: 'versions', versions: [] })
    const { applied, faulty } = await new Promise<SendReceipt>(done => watch.send(request, { ack: 'applied' }, done))
    if (applied > 0) return 'partitions'
    const isAlone = faulty.length === 0 && !this.#split.hasLostMember
    return isAlone || faulty.some(({ reason }) => reason === 'rejected') ? 'settled' : 'silence'
  }

  async #until(test: () => boolean): Promise<void> {
    while (!this.#isClosed && !test()) await sleep(this.#deps.clock, POLL_MS)
  }
}

/**
 * Gives all partitions to members that stay, and counts what they may lack afterwards. `until` waits for a condition, or for
 * the end of the time.
 */
async function handOverPartitions(
  store: PartitionedStore,
  lostBefore: number,
  until: (isDone: () => boolean) => Promise<void>,
): Promise<HandOverReport[]> {
  const { partitions } = store
  const { copies, introductions, topic } = partitions
  const canMove = (): boolean =>
    [...copies].some(
      ([each, copy]) => partitions.wanted(each).length > 0 && (introductions.doAllPlace || !copy.isEmpty),
    )
  const isLeaving = (opening: MemberId): boolean =>
    topic.members.some(({ id }) => isOpeningOf(id, opening) && partitions.isLeaving(id))
  const marks = [...copies].map(([each, { replica }]) => ({ each, report: replica.handOver.mark(isLeaving) }))
  partitions.leaveNow()
  await until(() => !canMove() && store.unacknowledged.pending === 0)
  const { pending, lost } = store.unacknowledged
  const ofCopies = marks.flatMap(({ each, report }) => (copies.has(each) ? report() : []))
  return [{ undelivered: pending + lost - lostBefore, behind: [] }, ...ofCopies]
}

/** A client may also know of writes to its earlier sessions, in other partitions. */
function writesTo(partition: number, seen: readonly Dot[]): Dot[] {
  return seen.filter(({ origin }) => isOfPartition(origin) && partitionOfKey(origin) === partition)
}
