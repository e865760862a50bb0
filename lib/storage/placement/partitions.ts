import type { Clock, Random } from '../../base/runtime/runtime.js'
import { JITTER_MS, Scheduler, type Ticker } from '../../base/runtime/scheduler.js'
import { type Member, type MemberId, startedAtMs } from '../../channel/membership/member.js'
import type { DisappearedReason } from '../../channel/membership/member-table-types.js'
import type { DeliveryOutcome, SendReceipt, Topic, TopicListener } from '../../channel/topic.js'
import type { TransferListener } from '../../replication/copy/local-copy.js'
import { SharedLimits } from '../../replication/copy/shared-limits.js'
import { SharedTicks } from '../../replication/copy/shared-ticks.js'
import { isPart } from '../../replication/messages/fragments.js'
import { isDelta } from '../../replication/messages/message-codec.js'
import type { HybridClock } from '../../replication/model/hybrid-clock.js'
import { type ReplicaOptionsInput, resolveReplicaOptions, sleepMsOf } from '../../replication/model/options.js'
import type { RecordChange } from '../../replication/model/record-store.js'
import type { Dot } from '../../replication/model/stamp.js'
import type { Outbox } from '../../replication/outbox.js'
import type { ObjectBudget } from '../../replication/records/table-memory.js'
import { AnnouncementGossip } from './announcement-gossip.js'
import { type Announcement, Announcements, type OpenPartition, PASSED_ON_MS } from './announcements.js'
import { Doubts, type StartKnowledge } from './doubts.js'
import { HashNotes } from './hash-notes.js'
import { Introductions } from './introductions.js'
import { isKept, lastCopiesFor, TransferPriority } from './last-copies.js'
import { decodeNote, encodeNote, type Note } from './notes.js'
import { isOpeningOf, OpeningTimes } from './opening-id.js'
import { OwnerPlan } from './owner-plan.js'
import { PartitionCopy } from './partition-copy.js'
import { bodyOf, type Fellow, FROM_CLIENT, isNote, isPiece, readHead } from './partition-topic.js'
import type { PersistedPartitions } from './persisted-partitions.js'
import type { Place, PlacementOptions } from './placement.js'
import type { PlacementRules } from './rules.js'

/** The view must be steady for this long before a member opens partitions, and before it closes them. */
const OPEN_AFTER_MS = 500
const SETTLE_MS = 3_000
/** After a tick, the next one waits at least this many times as long as it took. */
const REST_PER_TICK = 8
/** One random member is asked this often what it knows of others. */
const COMPARE_MS = 1_000
/** In a large group, the news that a copy is complete waits at most this long for more. */
const COLLECT_MS = 2_000
/** A process that ended less than this ago may be restarting. */
const BACK_MS = 30_000
/** The copies of a member that was unreachable may lack logouts for this long after its return. */
const RETURNED_MS = 10_000

/** For the log. */
export interface PartitionsObserver {
  readonly transferred: TransferListener
  /** This member has died with the last copies of so many partitions. */
  partitionsLost(owner: Member, count: number): void
}

interface PartitionsDeps {
  readonly observer: PartitionsObserver | undefined
  readonly clock: Clock
  readonly random: Random
  readonly hybridClock: HybridClock
  readonly outbox: Outbox | undefined
  openTopic(listener: TopicListener): Topic
  readonly place: Place
  readonly options: PlacementOptions
  readonly rules: PlacementRules
  readonly replication: ReplicaOptionsInput
  /** See `TableMemory`. */
  readonly objectBudget?: ObjectBudget | undefined
  readonly persisted: PersistedPartitions
  /** If true, call `started` later. */
  readonly isStarting: boolean
  readonly start: StartKnowledge | undefined
  /** Whether this member has looked for others long enough, so that it opens only what it should own. */
  mayOpen(): boolean
  changed(change: RecordChange): void
  /** This member has a partition in sync now. */
  completed(partition: number): void
  /** This member is about to close its copy of a partition. */
  closes(partition: number, copy: PartitionCopy): void
  /** Called at least twice a second. */
  ticked(): void
  /** Other members should own this partition, so this one should close it. Called in every tick until it is closed. */
  surplus(partition: number): void
}

/**
 * Opens and closes copies of partitions on this member, so that each partition has a primary and its backups. Members
 * announce which partitions they own, and this class remembers the announcements.
 */
export class Partitions implements TopicListener {
  readonly borrows = true
  readonly copies: Map<number, PartitionCopy> = new Map()
  readonly topic: Topic
  readonly introductions: Introductions
  readonly openingTimes: OpeningTimes = new OpeningTimes()
  isClosed = false
  /** Whether this member opens no further partitions at present, because last copies move first. */
  mustWait = false
  /** Duplicates that have arrived for complete copies. On a slow link, the pieces of other copies are behind them. */
  latePieces = 0
  readonly #deps: PartitionsDeps
  /** All copies share the limits and the timer. */
  readonly #limits: SharedLimits
  readonly ticks: SharedTicks
  readonly #restMaxMs: number
  readonly #all: readonly number[]
  readonly #announcements: Announcements
  readonly #gossip: AnnouncementGossip
  readonly #doubts: Doubts
  readonly #returnedAtMs = new Map<MemberId, number>()
  #hasOpened = false
  #viewSinceMs: number
  #version = 0
  #isStarting: boolean
  #lastCopiesProgress = 0
  #isLeaving = false
  #isStopping = false
  #isServing = false
  #weight: number
  #isUsing: boolean
  readonly #plan: OwnerPlan
  readonly #priority = new TransferPriority()
  readonly #hashNotes: HashNotes
  #hasNews = true
  /** Since when a copy is complete that is not announced as such. */
  #completedAtMs: number | undefined
  #compareAtMs = 0
  readonly #ticker: Ticker

  constructor(deps: PartitionsDeps) {
    const options = resolveReplicaOptions(deps.replication)
    this.#deps = deps
    this.#weight = deps.place.weight
    this.#isStarting = deps.isStarting
    this.#isUsing = deps.place.holdsAll !== true
    this.#limits = new SharedLimits(options, deps.objectBudget)
    this.ticks = new SharedTicks(deps.clock, options, () => this.#ticker.hurry())
    this.#restMaxMs = options.stallFenceMs / 2
    this.topic = deps.openTopic(this)
    this.#all = Array.from({ length: deps.options.partitions }, (_, partition) => partition)
    this.#announcements = new Announcements(this.local.id)
    for (const { id } of this.topic.members) this.#announcements.meet(id)
    this.introductions = new Introductions(this.topic, this.#announcements, deps.options)
    this.#gossip = new AnnouncementGossip({
      ...deps,
      topic: this.topic,
      announcements: this.#announcements,
      introductions: this.introductions,
      send: (note, to, settled) => this.#send(note, to, settled),
    })
    this.#doubts = new Doubts({
      clock: deps.clock,
      announcements: this.#announcements,
      introductions: this.introductions,
      start: deps.start,
      changed: () => this.#changed(),
    })
    this.#plan = new OwnerPlan(deps.options, this.local.id, () => this.introductions.present)
    this.#hashNotes = new HashNotes({
      copies: this.copies,
      openAt: partition =>
        this.topic.members.map(({ id }) => id).filter(id => this.opened(id, partition) !== undefined),
      send: (note, to) => this.#send(note, to),
    })
    this.#viewSinceMs = deps.clock.monotonic()
    this.#announce()
    this.#ticker = Scheduler.of(deps.clock).add({
      tickMs: options.tickMs,
      sleepMs: sleepMsOf(options),
      isBusy: () => this.ticks.isBusy || !this.#hasOpened || this.#isLeaving || this.#completedAtMs !== undefined,
      run: () => this.#run(),
    })
  }

  /** How long ago something was, if `atMs` is when it was, in the group's time. A message can be late by any time. */
  ageMs(atMs: number): number {
    return Math.max(0, this.topic.clusterTime() - atMs)
  }

  get nowMs(): number {
    return this.#deps.clock.monotonic()
  }

  get local(): Member {
    return this.topic.local
  }

  get options(): PlacementOptions {
    return this.#deps.options
  }

  get rules(): PlacementRules {
    return this.#deps.rules
  }

  /** Whether an awaited member or disk may have records of a partition that no present owner has. `seen`: the client's writes. */
  isInDoubt(partition: number, seen: readonly Dot[] = []): boolean {
    return this.rules.doubt && this.#doubts.has(partition, seen)
  }

  /** Whether a member was unreachable until lately, so that its copies may be behind. */
  hasReturned(id: MemberId): boolean {
    return this.nowMs - (this.#returnedAtMs.get(id) ?? -Infinity) < RETURNED_MS
  }

  /** Whether a member is known to own nothing. */
  isClient(id: MemberId): boolean {
    const announcement = this.#announcements.get(id)
    return announcement?.place.weight === 0 && announcement.open.size === 0
  }

  weightOf(id: MemberId): number | undefined {
    return this.#announcements.get(id)?.place.weight
  }

  isLeaving(id: MemberId): boolean {
    return this.#announcements.get(id)?.isLeaving === true
  }

  /** Whether a member may own sessions, also one that has just gone and may return. */
  get hasOwners(): boolean {
    return this.copiesMax > 0 || this.#ownersAway() > 0
  }

  /** How many copies of a partition there can be now. Members that leave take no new ones, but keep the last. */
  get copiesMax(): number {
    const owners = this.introductions.present.filter(({ place }) => place.weight > 0)
    // Of two processes with one name, only the later one gets copies.
    const staying = new Set(owners.filter(({ isLeaving }) => !isLeaving).map(({ place }) => place.name)).size
    return Math.min(1 + this.options.backupCopies, owners.length, Math.max(1, staying))
  }

  /** How many partitions have fewer copies in sync than they should, as far as this member knows. */
  get incomplete(): number {
    const wanted = Math.max(1, this.copiesMax)
    const copies = new Uint16Array(this.options.partitions)
    for (const { open } of this.introductions.present)
      open.forEach(({ isComplete }, partition) => void (isComplete && copies[partition]!++))
    return copies.filter(count => count < wanted).length
  }

  /** Names of the members that may own partitions, and that this one does not reach or has not heard from. */
  get unreached(): string[] {
    const { missing } = this.introductions
    const away = this.#announcements.away(this.nowMs, 0).filter(({ place }) => place.weight > 0)
    return [...away.map(({ place }) => place), ...this.topic.members.filter(({ id }) => missing.includes(id))].map(
      ({ name }) => name,
    )
  }

  /** Who should own a partition, the primary first. */
  wanted(partition: number): readonly MemberId[] {
    return this.#plan.owners(partition)
  }

  /** The partitions of which this member should be the primary. */
  get led(): ReadonlySet<number> {
    return this.#plan.led
  }

  /** The partitions that this member should own, in ascending order. */
  get held(): readonly number[] {
    return this.#plan.held
  }

  weigh(weight: number): void {
    if (this.local.isClient) return
    this.#weight = weight
    this.#changed()
  }

  /** Announces that the application has its cluster, and so can drain it. */
  started(): void {
    this.#isStarting = false
    this.#changed()
  }

  /** Announces that this member serves requests of clients. */
  serve(): void {
    this.#hasNews ||= !this.#isServing
    this.#isServing = true
  }

  /** The member to which clients of a partition should go: its primary, if that is in sync and serves clients. */
  served(partition: number): Member | undefined {
    const [primary = ''] = this.wanted(partition)
    const isHere = primary === this.local.id
    const isInSync = isHere ? this.copies.get(partition)?.serves : this.opened(primary, partition)?.isComplete
    if (isInSync !== true || this.#announcements.get(primary)?.isServing !== true) return undefined
    return isHere ? this.local : this.topic.members.find(({ id }) => id === primary)
  }

  /** Other members that have the partition open: first those in sync, the primary before the backups. */
  owners(partition: number): Member[] {
    const order = this.wanted(partition)
    const rank = ({ id }: Member): number => {
      const isComplete = this.opened(id, partition)?.isComplete === true
      return (isComplete ? 0 : order.length + 1) + (order.includes(id) ? order.indexOf(id) : order.length)
    }
    const owners = this.topic.members.filter(({ id }) => this.opened(id, partition) !== undefined)
    return owners.sort((a, b) => rank(a) - rank(b))
  }

  silentMs(id: MemberId): number {
    return this.topic.group.silent.get(id) ?? 0
  }

  opened(id: MemberId, partition: number): OpenPartition | undefined {
    return this.#announcements.get(id)?.open.get(partition)
  }

  /** The acting primary of a partition: its primary, or another owner until the primary's copy is in sync. */
  first(partition: number): MemberId | undefined {
    const isInSync = (id: MemberId): boolean => this.opened(id, partition)?.isComplete === true
    const others = (): MemberId[] => [this.local, ...this.topic.members].map(({ id }) => id).sort()
    return this.wanted(partition).find(isInSync) ?? others().find(isInSync)
  }

  /** How many members have to promise to keep a partition before this one closes it. */
  promisesNeeded(partition: number): number {
    if (!this.rules.known || this.#isStopping) return 1
    const leaving = this.introductions.present.filter(({ isLeaving, place }) => isLeaving && place.weight > 0)
    return Math.min(1 + this.options.backupCopies, this.wanted(partition).length + leaving.length + this.#ownersAway())
  }

  /** Whether the copy here may close on the promises of the planned owners, although a rollback kills those that are starting. */
  mayRelyOnPlan(partition: number): boolean {
    if (this.#isLeaving) return isKept(partition, this.introductions.present)
    return this.wanted(partition).every(id => this.#announcements.get(id)?.isStarting !== true)
  }

  /** Gives away each partition that keeps all its copies without this member. Returns whether none is left here. */
  leave(): boolean {
    if (!this.#isLeaving) {
      this.#isLeaving = true
      this.#ticker.hurry()
      this.#announce()
    }
    return this.copies.size === 0
  }

  /** Gives the other partitions away too, to however few members stay. */
  leaveNow(): void {
    this.#isStopping = true
    this.leave()
  }

  /** Ends a copy whose partition others own now. */
  closeCopy(partition: number): void {
    const copy = this.copies.get(partition)
    if (copy === undefined) return
    this.#deps.closes(partition, copy)
    this.copies.delete(partition)
    const keys = [...copy.replica.keys()]
    copy.close()
    for (const key of keys) this.#deps.changed({ kind: 'removed', key, cause: 'remote', names: [], reason: 'moved' })
    this.#changed()
  }

  close(): void {
    this.isClosed = true
    this.#ticker.cancel()
    for (const copy of this.copies.values()) copy.stop()
    this.topic.close()
  }

  receive(payload: Uint8Array, from: Member): DeliveryOutcome {
    if (isNote(payload)) return this.#receiveNote(decodeNote(payload), from)
    const head = readHead(payload)
    const copy = head === undefined ? undefined : this.copies.get(head.partition)
    if (head === undefined || copy === undefined) return 'rejected'
    const body = bodyOf(payload)
    if (payload[0] === FROM_CLIENT) return copy.topic.receiveFromClient(body, from)
    if (copy.isComplete && isPiece(body)) this.latePieces++
    return copy.topic.receive(body, from, head, isDelta(body) || isPart(body))
  }

  advertise(): Uint8Array {
    return this.#gossip.advertise()
  }

  advertised(bytes: Uint8Array, from: Member): void {
    this.#gossip.advertised(bytes, from)
  }

  needsAll(): boolean {
    return false
  }

  memberAdded(member: Member): void {
    const known = this.#announcements.get(member.id)
    // An old process that is unknown here may have been forgotten.
    const isOld = this.#hasOpened && this.ageMs(startedAtMs(member.id)) >= PASSED_ON_MS
    if (known === undefined ? isOld : known.open.size > 0) this.#returnedAtMs.set(member.id, this.nowMs)
    this.#announcements.meet(member.id)
    for (const id of this.#announcements.before(member)) this.#writerEnded(id)
    this.#viewSinceMs = this.nowMs
    this.#plan.changed()
    this.#gossip.greet(member.id, !this.#hasOpened)
    this.#introduce()
  }

  memberDisappeared(member: Member, reason: DisappearedReason): void {
    this.#viewSinceMs = this.nowMs
    this.#plan.changed()
    this.introductions.disappeared(member.id)
    const hasEnded = reason !== 'dead' || this.topic.group.hasEnded(member.id)
    if (hasEnded) this.#announcements.end(member.id, this.nowMs)
    else this.#announcements.lose(member.id, this.nowMs)
    this.#returnedAtMs.delete(member.id)
    this.#doubts.memberDisappeared(member.id)
    this.#introduce()
    if (hasEnded) this.#writerEnded(member.id)
    // A member that drains knows better what it could not hand over.
    if (reason !== 'left') this.#reportLoss(member)
  }

  #reportLoss(member: Member): void {
    const last = this.#announcements.get(member.id)
    if (last === undefined || last.disk !== undefined) return
    const hasCopy = (each: number): boolean =>
      this.copies.get(each)?.isComplete === true || this.first(each) !== undefined
    const lost = [...last.open].filter(([partition, { isComplete }]) => isComplete && !hasCopy(partition))
    if (lost.length > 0) this.#deps.observer?.partitionsLost(member, lost.length)
  }

  #ownersAway(): number {
    return this.#announcements.away(this.nowMs, BACK_MS).filter(({ place }) => place.weight > 0).length
  }

  /** A process has ended. It may have written to partitions that it did not own. */
  #writerEnded(id: MemberId): void {
    for (const { replica } of this.copies.values()) replica.writersEnded(origin => isOpeningOf(id, origin))
  }

  refill(member: Member, keys: ReadonlySet<string>, lost: boolean): void {
    for (const copy of this.copies.values()) copy.topic.refill(member, keys, lost)
  }

  #receiveNote(note: Note | undefined, from: Member): DeliveryOutcome {
    if (note === undefined) return 'rejected'
    if (note.kind === 'versions') this.#gossip.respond(new Map(note.versions), from.id)
    else if (note.kind === 'announcements') {
      if (note.all.some(({ id }) => id === from.id)) this.introductions.heard(from.id)
      const others = note.all.filter(({ id }) => id !== this.local.id)
      const before = others.flatMap(({ id }) => this.#announcements.get(id) ?? [])
      const news = others.filter(one => this.introductions.agrees(one) && this.#announcements.learn(one, this.nowMs))
      if (news.length === 0) return 'applied'
      this.#doubts.update()
      this.#plan.changed()
      Scheduler.of(this.#deps.clock).wake()
      const both = [...before, ...news]
      this.#introduce(partition => both.some(({ open }) => open.has(partition)))
    } else {
      for (const [partition, openedAtMs, bytes] of note.hashes)
        this.copies.get(partition)?.topic.advertised(bytes, from, openedAtMs)
    }
    return 'applied'
  }

  /** Returns how long to rest. */
  #run(): number {
    const startMs = this.nowMs
    this.ticks.run(startMs)
    this.#tick()
    // On a busy machine the ticks of all copies would leave no time to read messages. The pause must not look like a stall.
    const tookMs = this.nowMs - startMs
    return Math.floor(Math.max(0, Math.min(REST_PER_TICK * tookMs, this.#restMaxMs - tookMs)))
  }

  #tick(): void {
    const now = this.nowMs
    if (now >= this.#compareAtMs) this.#poll()
    const steadyMs = now - this.#viewSinceMs
    const { isComplete, present } = this.introductions
    this.mustWait = this.#priority.mustOthersWait(present, now)
    if (this.#deps.mayOpen() && (isComplete || this.#hasOpened)) {
      const urgent = lastCopiesFor(this.local.id, present, partition => this.wanted(partition))
      if (urgent.length > 0) this.#open(urgent)
      else if ((steadyMs >= OPEN_AFTER_MS || this.#joinsAlone()) && isComplete) {
        // A starting member has nothing else to do, and may get its last copies sooner than a busy one.
        const first = this.#isStarting ? this.held.filter(each => this.#priority.lastCopies.includes(each)) : []
        if (!this.mustWait) this.#open(this.held)
        else if (first.length > 0) this.#open(first)
      }
    }
    if (steadyMs >= (this.#isLeaving ? OPEN_AFTER_MS : SETTLE_MS) && !this.#hasDiskOfSuccessor()) {
      for (const partition of this.copies.keys()) {
        if (!this.wanted(partition).includes(this.local.id)) this.#deps.surplus(partition)
      }
    }
    this.#doubts.update()
    if (this.#hasNews || this.#areCompletionsDue(now)) this.#announce()
    const { isLargeGroup, slowdown } = this.topic.group
    this.#hashNotes.tick(now, slowdown, this.ticks.wokenAtMs)
    // Nobody greets a client, so it asks until it knows all members.
    if (now >= this.#compareAtMs || (this.local.isClient && !isComplete)) {
      this.#compareAtMs = now + COMPARE_MS - JITTER_MS
      // While a group forms that is large or short of CPU, most of what is missing is on its way.
      const isForming = !this.#hasOpened && (isLargeGroup || slowdown > 1) && steadyMs < slowdown * COMPARE_MS
      if (!isForming) this.#gossip.compare()
    }
    this.#deps.ticked()
  }

  /** Whether this is the only new member of a running group, so that no other start is known to change the plan soon. */
  #joinsAlone(): boolean {
    if (this.#hasOpened || this.#deps.persisted.hasDisk || this.topic.group.isLargeGroup) return false
    const owners = this.introductions.present.filter(({ id, place }) => id !== this.local.id && place.weight > 0)
    return owners.length > 0 && owners.every(({ open }) => open.size > 0)
  }

  /** Each announcement goes to all members. So in a large group, copies that become complete one after the other share one. */
  #areCompletionsDue(now: number): boolean {
    if (this.#completedAtMs === undefined) return false
    return now - this.#completedAtMs >= COLLECT_MS || [...this.copies.values()].every(copy => copy.isComplete)
  }

  /** In a reload, the new process gets the disk only when this one stops. Until then the copies here keep it up to date. */
  #hasDiskOfSuccessor(): boolean {
    if (!this.#deps.persisted.hasDisk || this.#isStopping) return false
    return this.topic.members.some(({ id, name }) => name === this.local.name && id > this.local.id)
  }

  #poll(): void {
    this.#announcements.forget(this.nowMs)
    const isUsing = this.#deps.place.holdsAll !== true || [...this.copies.values()].some(copy => !copy.isEmpty)
    const progress = this.#priority.lastCopies.reduce(
      (sum, each) => sum + (this.copies.get(each)?.replica.transferProgress ?? 0),
      0,
    )
    this.#hasNews ||= isUsing !== this.#isUsing || progress > this.#lastCopiesProgress
    this.#lastCopiesProgress = progress
    this.#isUsing = isUsing
  }

  /** Opens these partitions, and those that are on the disk. */
  #open(partitions: readonly number[]): void {
    const isFirstStart = !this.#hasOpened && this.#deps.start?.isInDoubt() !== true
    if (!this.#hasOpened) {
      this.#hasOpened = true
      this.#hasNews ||= this.#deps.persisted.hasDisk
      this.#doubts.started(this.#all.filter(partition => !this.#deps.persisted.returns(partition)))
    }
    const { clock, random, hybridClock, outbox, persisted, replication, changed } = this.#deps
    for (const partition of persisted.hasDisk ? this.#all : partitions) {
      if (this.copies.has(partition)) continue
      const isRestored = persisted.returns(partition)
      if (!isRestored && !partitions.includes(partition)) continue
      const openedAtMs = this.rules.ownId ? this.openingTimes.next(partition, this.topic.clusterTime()) : 1
      const completed = (): void => {
        this.#deps.completed(partition)
        if (this.topic.group.isLargeGroup) this.#completedAtMs ??= this.nowMs
        else this.#changed()
      }
      const shared = {
        clock,
        random,
        hybridClock,
        outbox,
        persistence: persisted.persistence(partition),
        limits: this.#limits,
        ticks: this.ticks,
        onTransfer: this.#deps.observer?.transferred,
        runningWriter: (origin: MemberId) =>
          this.#announcements.running(origin, this.nowMs) ??
          this.topic.clients.find(({ id }) => isOpeningOf(id, origin))?.id,
        topic: this.topic,
      }
      const deps = { ...shared, isRestored, replication, changed, completed }
      const copy = new PartitionCopy(deps, partition, openedAtMs)
      this.copies.set(partition, copy)
      // The member has already waited for others, so the partitions of a new group need not wait again.
      if (isFirstStart && !this.#announcements.mayExist(partition)) copy.replica.startEmpty()
      this.#changed()
    }
    if (!this.#hasNews) return
    // The other owners must know of an opening before its first message arrives.
    this.#announce()
    this.#introduce()
  }

  /** Notifies each copy of who else has its partition open, if that may have changed. */
  #introduce(mayDiffer: (partition: number) => boolean = () => true): void {
    for (const [partition, copy] of this.copies) {
      if (!mayDiffer(partition)) continue
      this.#hashNotes.membersChanged(this.nowMs)
      const fellows = this.topic.members.flatMap((member): Fellow[] => {
        const open = this.opened(member.id, partition)
        return open === undefined
          ? []
          : [{ member, openedAtMs: open.openedAtMs, hasRecords: open.isComplete || open.isRestored }]
      })
      // A present member that has the partition open no more has closed it: its process holds nothing of it.
      copy.meet(fellows, ({ member: { id } }) =>
        this.topic.members.some(member => member.id === id) || this.topic.group.hasEnded(id) ? 'left' : 'dead',
      )
    }
  }

  /** This member owns other partitions than before, or will. */
  #changed(): void {
    this.#hasNews = true
    this.#plan.changed()
    Scheduler.of(this.#deps.clock).wake()
  }

  #announce(): void {
    this.#hasNews = false
    this.#completedAtMs = undefined
    const open = new Map(
      [...this.copies].map(([partition, { openedAtMs, isComplete, isRestored }]) => [
        partition,
        { openedAtMs, isComplete, isRestored },
      ]),
    )
    // If the process closes all partitions and opens them again, its new announcements must count.
    this.#version = Math.max(this.#version + 1, Math.floor(this.nowMs))
    const { persisted, start } = this.#deps
    const own: Announcement = {
      id: this.local.id,
      place: { ...this.#deps.place, weight: this.#weight },
      options: this.options,
      version: this.#version,
      isLeaving: this.#isLeaving,
      isStarting: this.#isStarting,
      isServing: this.#isServing,
      isUsing: this.#isUsing,
      open,
      disk: persisted.hasDisk ? { isOpen: this.#hasOpened, formerName: start?.formerName() } : undefined,
      orphans: this.#doubts.orphans,
      awayMs: 0,
    }
    this.#announcements.learn(own, this.nowMs)
    this.#plan.changed()
    this.#gossip.announce([own])
  }

  #send(note: Note, to?: readonly MemberId[], settled?: (receipt: SendReceipt) => void): void {
    if (this.isClosed) return
    // The members must not know a client, or they would miss it when it is gone.
    const sent = note.kind === 'announcements' && this.local.isClient ? { ...note, all: [] } : note
    this.topic.send(encodeNote(sent), { to, ack: settled === undefined ? 'none' : 'applied' }, settled)
  }
}
