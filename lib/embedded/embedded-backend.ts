import { CompositeStore } from '../backend/composite-store.js'
import { ChangeListeners, type LoadOutcome, type OnChange, type SessionBackend } from '../backend/session-backend.js'
import type { RpcChannel, RpcHandler } from '../channel/rpc-channel.js'
import type { Topic, TopicListener } from '../channel/topic.js'
import type { InvalidOptionError } from '../errors.js'
import type { Member, MemberId } from '../membership/member.js'
import { encodeNote, optionsOf } from '../placement/notes.js'
import { isOfPartition, isPlaced, partitionOfOrigin } from '../placement/opening-id.js'
import type { PartitionCopy } from '../placement/partition-copy.js'
import { type Holding, PartitionedStore } from '../placement/partitioned-store.js'
import type { Place, PlacementOptions } from '../placement/placement.js'
import { PAUSES, sumOf } from '../placement/placement-stats.js'
import { HybridClock } from '../replication/model/hybrid-clock.js'
import type { ReplicaOptionsInput } from '../replication/model/options.js'
import type { RecordKey } from '../replication/model/record-key.js'
import type { AttributeWrites, RecordStore } from '../replication/model/record-store.js'
import type { Dot } from '../replication/model/stamp.js'
import type { Outbox } from '../replication/outbox.js'
import type { MemberStorage } from '../replication/record-keeper.js'
import type { HandOverReport } from '../replication/repair/hand-over.js'
import type { Freshness } from '../replication/repair/stall-fence.js'
import { ReplicaScope, type ScopeStats } from '../replication/replica-scope.js'
import { type StoredReceipt, StoredWrites } from '../replication/stored-writes.js'
import type { Clock, Random } from '../runtime/runtime.js'
import { CompositeFreshness } from './composite-freshness.js'

/** How often the home looks whether it has all its partitions, or has given all away. */
const LOOK_MS = 50
/** The name under which the records are kept that lie on every member. */
const EVERYWHERE = 'all'

/** Where the sessions lie, as far as this member knows. */
export interface PlacementStats {
  /** Into how many partitions the sessions are divided. */
  readonly partitions: number
  /** Partitions of which this member has a copy. */
  readonly held: number
  /** Partitions of which this member is the primary. */
  readonly led: number
  /** Partitions that have fewer copies than they should. They are being copied, or a server is missing. */
  readonly incomplete: number
  /** Sessions of other members that are kept here because requests used them. */
  readonly cached: number
}

/** What the home needs from outside. */
export interface EmbeddedBackendDeps {
  readonly clock: Clock
  readonly random: Random
  /** Opens the topic of the records that lie on every member. */
  openTopic(listener: TopicListener): Topic
  /** Opens the topic of the partitions. */
  openPlaced(listener: TopicListener): Topic
  openRpc(handler: RpcHandler): RpcChannel
  /** The others. */
  members(): readonly Member[]
  /** Whether the process of a member that is gone has certainly ended. */
  hasEnded(id: MemberId): boolean
  readonly place: Place
  /** Undefined: this member does not place records. It takes the options from those that do. */
  readonly options: PlacementOptions | undefined
  readonly replication: ReplicaOptionsInput
  /** Collects the writes to records that this member holds. Default: they are sent at once. */
  readonly outbox?: Outbox | undefined
  /** How many records of other members are kept here. */
  readonly cachedMax: number
  /** Keeps the records for longer than the process lives. */
  readonly storage?: MemberStorage | undefined
  /** Opens the channel on which members ask each other what they keep. */
  openStored(handler: RpcHandler): RpcChannel
  /** The text that decides in which partition a new record lies. Undefined: it lies on every member. */
  textOf(writes: AttributeWrites): string | undefined
  /** The record with such a text, if it is here. */
  keyOf(text: string): RecordKey | undefined
  /** A record on every member that counts as used together with this one, such as the sign-on of a session. */
  usedWith(key: RecordKey): RecordKey | undefined
}

/**
 * Keeps records that lie on every member, and records that are placed on some. Records that have no text to place them by,
 * such as sign-ons, always lie on every member.
 *
 * Members that place records and members that do not can be in one group, so that a running group can change from one to the
 * other. Then new records lie on every member. Placed ones stay in their partitions until they end, and each member that does
 * not place records holds all partitions. When only such members are left, and no placed record, they close the partitions.
 * Records that lie on every member stay there until they end.
 */
export class EmbeddedBackend implements SessionBackend {
  readonly freshness: Freshness
  /** Resolves when all partitions have as many copies as they should, so that another member may stop. */
  readonly ready: Promise<void>
  readonly onChange: OnChange
  /** The records that lie on every member. */
  readonly everywhere: ReplicaScope
  readonly stored: StoredReceipt | undefined
  readonly #parts: EmbeddedBackendDeps
  readonly #store: CompositeStore
  readonly #hybridClock = new HybridClock()
  readonly #listeners = new ChangeListeners()
  /** Undefined while no member places records, and none are left. */
  #placed: PartitionedStore | undefined
  /** Hears of members that place records, while there are no partitions here. */
  #lookout: Topic | undefined
  #isServing = false
  #isClosed = false

  constructor(parts: EmbeddedBackendDeps) {
    const { clock, random, replication, options } = parts
    this.#parts = parts
    this.onChange = this.#listeners.add
    const openTopic = (listener: TopicListener): Topic => parts.openTopic(listener)
    const environment = { clock, random, openTopic, hybridClock: this.#hybridClock }
    // Of a member that places its sessions, only sign-ons and the like lie everywhere. They are sent at once.
    const outbox = options === undefined ? parts.outbox : undefined
    const keeper = parts.storage?.scope(EVERYWHERE)
    this.everywhere = new ReplicaScope({ ...environment, outbox, keeper }, replication, {
      onChange: this.#listeners.tell,
    })
    if (keeper !== undefined) {
      const openRpc = (handler: RpcHandler): RpcChannel => parts.openStored(handler)
      this.stored = new StoredWrites({ clock, keeper, copy: this.everywhere.replica.kept, openRpc }).receipt
    }
    this.#store = new CompositeStore(
      this.everywhere.replica,
      undefined,
      writes => parts.textOf(writes) !== undefined && this.#isPlacing,
      key => parts.usedWith(key),
    )
    this.freshness = new CompositeFreshness({
      everywhere: this.everywhere,
      hasPartitions: () => this.#placed !== undefined,
      stalls: () => this.everywhere.replica.stalls,
      // A copy that is not whole answers nobody, so it makes nobody wait.
      copies: () =>
        [...(this.#placed?.partitions.copies.values() ?? [])]
          .filter(copy => copy.isComplete && !this.#staysEmpty(copy))
          .map(({ freshness }) => freshness),
      paused: () => this.#placed?.paused(),
    })
    if (options === undefined) this.#lookOut()
    else this.#open(options)
    this.ready = this.#join()
  }

  get store(): RecordStore {
    return this.#store
  }

  get load(): SessionBackend['load'] {
    return this.#placed === undefined ? undefined : this.#load
  }

  placedId(id: string, key: RecordKey | undefined): string {
    const isElsewhere = key !== undefined && !this.#isPlaced(key)
    return this.#placed === undefined || isElsewhere ? id : this.#placed.placedId(id, key)
  }

  watch(key: RecordKey): void {
    if (this.#isPlaced(key)) this.#placed?.watch(key)
  }

  /** Tells the others that this member answers requests of clients. */
  serve(): void {
    this.#isServing = true
    this.#placed?.partitions.serve()
  }

  /** Changes this member's share of the partitions. */
  weigh(weight: number): void {
    this.#placed?.partitions.weigh(weight)
  }

  /** The name of the member to which clients should go that use the record with this text. Undefined: to any. */
  routeOf(text: string): string | undefined {
    const placed = this.#placedFor(text)
    return placed?.partitions.served(placed.partitionOf(text))?.name
  }

  /** Names of the members that hold the record with this text, the primary first. */
  holders(text: string): string[] {
    const { members, place } = this.#parts
    const placed = this.#placedFor(text)
    if (placed === undefined) return [place, ...members()].map(({ name }) => name)
    const { partitions } = placed
    const partition = placed.partitionOf(text)
    const others = partitions.holders(partition).map(({ name }) => name)
    if (!partitions.copies.has(partition)) return others
    return partitions.led.has(partition)
      ? [place.name, ...others]
      : [...others.slice(0, 1), place.name, ...others.slice(1)]
  }

  /** How this member holds a record. Undefined: not at all, or only because a request uses it. */
  holding(key: RecordKey): Holding | undefined {
    if (this.#isPlaced(key)) return this.#placed?.holding(key)
    const { replica } = this.everywhere
    if (!replica.has(key)) return undefined
    return { isFirst: this.#parts.members().every(({ id }) => replica.id < id), isWhole: replica.ready }
  }

  /** Undefined if every member holds every record. */
  placement(): PlacementStats | undefined {
    if (this.#placed === undefined) return undefined
    const { partitions, cached } = this.#placed
    return {
      partitions: partitions.options.partitions,
      held: partitions.copies.size,
      led: partitions.led.size,
      incomplete: partitions.incomplete,
      cached,
    }
  }

  stats(): ScopeStats {
    const everywhere = this.everywhere.stats()
    return this.#placed === undefined ? everywhere : sumOf([everywhere, this.#placed.stats().replication], PAUSES)
  }

  /** Gives all partitions to other members. What cannot be given away in time is counted. */
  async handOver(timeoutMs: number, signal?: AbortSignal): Promise<HandOverReport> {
    const { clock } = this.#parts
    const endMs = clock.monotonic() + timeoutMs
    const isOver = (): boolean => clock.monotonic() >= endMs || signal?.aborted === true
    const partitions = this.#placed?.partitions
    const held = partitions?.copies ?? new Map<number, PartitionCopy>()
    const isVain = (): boolean =>
      [...held].every(([each, copy]) => partitions?.wanted(each).length === 0 || this.#staysEmpty(copy))
    await this.#until(() => partitions === undefined || partitions.leave() || isVain() || isOver())
    const leftMs = Math.max(0, endMs - clock.monotonic())
    const copies = [...held.values()].map(
      ({ replica }) => new Promise<HandOverReport>(done => void replica.handOver.start(0, done)),
    )
    const reports = await Promise.all([this.everywhere.handOver(leftMs, signal), ...copies])
    return {
      undelivered: reports.reduce((sum, report) => sum + report.undelivered, 0),
      behind: [...new Set(reports.flatMap(report => report.behind))],
    }
  }

  async close(): Promise<void> {
    await this.#parts.storage?.close()
    this.#isClosed = true
    this.everywhere.close()
    this.#lookout?.close()
    this.#placed?.close()
  }

  readonly #load = (text: string, seen: readonly Dot[]): Promise<LoadOutcome> | undefined => {
    const placed = this.#placedFor(text)
    if (placed === undefined) return undefined
    // The client may also know of writes to its earlier sessions.
    const partition = placed.partitionOf(text)
    const own = seen.filter(({ origin }) => isOfPartition(origin) && partitionOfOrigin(origin) === partition)
    // A pause that is noticed only after the load would make the new record count as old.
    const { epoch } = this.freshness
    // If it was paused meanwhile, the answer may be old.
    return placed
      .load(text, own)
      ?.then(outcome => (this.freshness.epoch === epoch ? outcome : (this.#load(text, seen) ?? 'here')))
  }

  /** The keys of members up to release 0.1 can look like keys of placed records. */
  #isPlaced(key: RecordKey): boolean {
    return isPlaced(key) && !this.everywhere.replica.has(key)
  }

  /** Whether new records lie in partitions. Not as long as a member is there that cannot place records. */
  get #isPlacing(): boolean {
    return this.#placed?.partitions.introductions.doAllPlace === true
  }

  /** Whether a copy has no records, and gets none. */
  #staysEmpty(copy: PartitionCopy): boolean {
    return !this.#isPlacing && copy.isEmpty
  }

  /** Undefined if the record with this text lies on every member. */
  #placedFor(text: string): PartitionedStore | undefined {
    const key = this.#placed === undefined ? undefined : this.#parts.keyOf(text)
    return key === undefined || this.#isPlaced(key) ? this.#placed : undefined
  }

  #open(options: PlacementOptions): PartitionedStore {
    const { clock, random, place, replication, cachedMax } = this.#parts
    const placed = new PartitionedStore({
      clock,
      random,
      hybridClock: this.#hybridClock,
      outbox: this.#parts.outbox,
      openTopic: listener => this.#parts.openPlaced(listener),
      openRpc: handler => this.#parts.openRpc(handler),
      mayOpen: () => this.everywhere.replica.ready,
      hasEnded: id => this.#parts.hasEnded(id),
      place,
      options,
      replication,
      guestsMax: cachedMax,
      storage: this.#parts.storage,
      textOf: writes => this.#parts.textOf(writes) ?? '',
      keyOf: text => this.#parts.keyOf(text),
      changed: this.#listeners.tell,
    })
    if (this.#isServing) placed.partitions.serve()
    this.#placed = placed
    this.#store.placed = placed
    if (place.holdsAll === true) void this.#closeUnused(placed)
    return placed
  }

  async #closeUnused(placed: PartitionedStore): Promise<void> {
    await this.#until(() => placed.ready && !placed.partitions.introductions.areUsing)
    if (this.#isClosed) return
    placed.close()
    this.#placed = undefined
    this.#store.placed = undefined
    this.#lookOut()
  }

  /** Waits for a member that has partitions. Until then this costs nothing. */
  #lookOut(): void {
    this.#lookout = this.#parts.openPlaced({
      borrows: true,
      receive: (payload, from) => {
        const options = optionsOf(from.id, payload)
        if (options === undefined) return 'rejected'
        this.#lookout?.close()
        this.#lookout = undefined
        return this.#open(options).partitions.receive(payload, from)
      },
    })
  }

  async #join(): Promise<void> {
    const { ready } = this.everywhere
    let isCopied = false
    const copied = ready.then(() => {
      isCopied = true
    })
    if (this.#lookout !== undefined) await Promise.all([copied, this.#introduced()])
    const isWhole = (placed = this.#placed): boolean =>
      placed === undefined || (placed.ready && placed.partitions.incomplete === 0)
    const difference = (): InvalidOptionError | undefined => this.#placed?.partitions.introductions.difference
    await this.#until(() => difference() !== undefined || (isCopied && isWhole()))
    const error = difference()
    if (error !== undefined) throw error
  }

  /** Asks the others whether they have partitions, and waits until one that does has said which. */
  async #introduced(): Promise<void> {
    const question = encodeNote({ kind: 'versions', versions: [] })
    const isAnswered = (): Promise<boolean> =>
      new Promise(resolve => {
        this.#lookout?.send(question, { ack: 'applied' }, ({ applied }) => resolve(applied > 0))
      })
    while (this.#lookout !== undefined && !this.#isClosed && (await isAnswered())) await this.#pause()
  }

  async #until(test: () => boolean): Promise<void> {
    while (!this.#isClosed && !test()) await this.#pause()
  }

  #pause(): Promise<void> {
    return new Promise(resolve => void this.#parts.clock.setTimer(LOOK_MS, resolve))
  }
}
