import { ChunkedMap } from '../../base/collections/chunked-map.js'
import { Heap, type InHeap } from '../../base/collections/heap.js'
import { SmallMap } from '../../base/collections/small-map.js'
import { processWide } from '../../base/library-copies.js'
import type { Clock } from '../../base/runtime/runtime.js'
import { pollUntil, TimeLimit } from '../../base/runtime/time-limit.js'
import { warn } from '../../base/warnings.js'
import type { MemberId } from '../../channel/membership/member.js'
import type { SendReceipt, Topic } from '../../channel/topic.js'
import { decodeNumber, decodeText, encodeText } from '../../channel/wire/text.js'
import { type ReplicaOptionsInput, resolveReplicaOptions } from '../../replication/model/options.js'
import { creationDot, type RecordKey } from '../../replication/model/record-key.js'
import type { RecordChange, WriteOptions } from '../../replication/model/record-store.js'
import { compareStamps, type Stamp } from '../../replication/model/stamp.js'
import { FreshWaits, runWhenFresh } from '../../replication/repair/fresh-waits.js'
import type { HandOverReport } from '../../replication/repair/hand-over.js'
import type { Replica } from '../../replication/replica.js'
import { ReplicaScope, type ScopeEnvironment } from '../../replication/replica-scope.js'
import { type Ending, EndTimes } from './end-times.js'
import { type Evictable, MemoryBudget } from './memory-budget.js'
import { SLICE } from './slices.js'

const KEY = '\u0000key'
const VALUE = 'value'
/** Reserved attribute: when the entry ends, by the group's clock. It is written once, at the creation of its record. */
const END = '\u0000end'
/** The writer of an entry removes its outdated records after this time. By then the others have what replaces them. */
const OWN_MS = 500
/** The others do it if the writer has not. */
const OTHERS_MS = 60_000
/** Between two slices of work. The other members must keep up with the removals. */
const REST_MS = 2
/** A slice also ends after this time, because listeners and code that is not compiled yet can be slow. */
const SLICE_MS = 5
/** The heap that a key takes here and in `Counters`, besides its characters and its record. */
const ENTRY_BYTES = 500
/**
 * With so few records as objects, a new one is packed before a garbage collection copies it. With the 20,000 of sessions, the longest
 * turn while keys are cleared was 67 ms instead of 47.
 */
const UNPACKED_MAX = 1_000
const NO_STAMP: Stamp = { wallMs: 0, counter: 0, origin: '', seq: 0 }

const owned = processWide('map-entries', () => new WeakMap<object, MapEntries>())

/** The entries behind a map or counters, for the cluster and the stores. They are no part of what applications see. */
export function entriesOf(owner: object): MapEntries {
  return owned.get(owner) as MapEntries
}

type Cause = RecordChange['cause']

/** What a map runs on. */
export interface MapEnvironment extends Omit<ScopeEnvironment, 'limits' | 'outbox'> {
  /** Default: memory has no limit. */
  readonly budget?: MemoryBudget
}

/** The size and state of a map or of counters on one member. */
export interface EntriesStatus {
  /** Counters have one for each key, window and member. */
  readonly keys: number
  /** An estimate of its memory. */
  readonly bytes: number
  /** Keys that this member has evicted. */
  readonly evictions: number
  /** False while it is being copied. */
  readonly isReady: boolean
}

/** Whom {@link MapEntries} reports to. It must not throw. */
interface EntriesListener {
  /** The map or counters; see {@link entriesOf}. */
  readonly owner: object
  /** `get` returns something else now. */
  changed(key: string, cause: Cause): void
  ready(): void
}

/** The records of one key. */
interface Entry extends Ending, InHeap {
  readonly key: string
  /** The one whose value was written last. It is the same on all members. */
  winner: RecordKey
  losers: Set<RecordKey> | undefined
  endMs: number
  /** Of the winner's value. Only known if keys can be evicted. */
  stamp: Stamp
  /** Whether its end was reported. */
  isOver: boolean
  /** The view that shows it. If `clear` has replaced that, the entry only waits for its removal. */
  view: View
}

/** The entries that are shown. `clear` replaces it, so that it need not visit them. */
class View {
  size = 0
  readonly ends = new EndTimes<Entry>()
  /** Only filled if keys can be evicted. */
  readonly byAge = new Heap<Entry>((a, b) => compareStamps(a.stamp, b.stamp))
}

/** An outdated record, and when it is removed. */
interface Removal extends InHeap {
  readonly entry: Entry
  readonly record: RecordKey
  readonly atMs: number
}

/**
 * Keys and their bytes, in a scope of their own. A key can have several records, because members create them without asking.
 *
 * A removal of a record wins against every write to it. So a value with an end always gets a new record, which can be removed
 * without harm to a later `set`. That needs no agreement, so its memory is freed also while a member is away.
 */
export class MapEntries implements Evictable {
  readonly scope: ReplicaScope
  readonly #replica: Replica
  readonly #clock: Clock
  readonly #listener: EntriesListener
  readonly #budget: MemoryBudget
  readonly #freshWaits: FreshWaits
  readonly #maxSize: number
  readonly #entries = new ChunkedMap<Entry>()
  readonly #removals = new ChunkedMap<Removal>()
  readonly #dueRemovals = new Heap<Removal>((a, b) => a.atMs - b.atMs)
  #view = new View()
  /** The keys that `clear` has not visited yet. */
  #uncleared: Iterator<string> | undefined
  #topic!: Topic
  #entryBytes = 0
  #evictions = 0
  #isReady = false
  #wasTooLarge = false
  #isResting = false

  /** `maxSize` 0: no limit. */
  constructor(env: MapEnvironment, options: ReplicaOptionsInput, maxSize: number, listener: EntriesListener) {
    this.#clock = env.clock
    this.#listener = listener
    owned.set(listener.owner, this)
    this.#budget = env.budget ?? new MemoryBudget(Infinity)
    this.#maxSize = maxSize || Infinity
    this.scope = new ReplicaScope(
      { ...env, isOptional: true, openTopic: one => (this.#topic = env.openTopic(one)) },
      { ...options, unpackedRecordsMax: Math.min(options.unpackedRecordsMax ?? Infinity, UNPACKED_MAX) },
      { onChange: change => this.#changed(change), onReady: () => this.#copied(), onTick: () => this.#tick() },
    )
    this.#replica = this.scope.replica
    this.#freshWaits = new FreshWaits(this.scope, env.clock, resolveReplicaOptions(options))
    void this.scope.ready.then(() => {
      if (this.#replica.hasGivenUp)
        warn(
          'TRIBELINE_INCOMPLETE',
          `${this.name} could not be copied from the other members, so it lacks keys for now`,
        )
    })
  }

  get name(): string {
    return this.#topic.name.slice(1)
  }

  get bytes(): number {
    return this.#entryBytes + this.#replica.memory.bytes
  }

  get size(): number {
    return this.#view.size - this.#view.ends.countEnded(this.now())
  }

  get isReady(): boolean {
    return this.#isReady
  }

  status(): EntriesStatus {
    return { keys: this.size, bytes: this.bytes, evictions: this.#evictions, isReady: this.#isReady }
  }

  /** The time on the group's clock. */
  now(): number {
    return this.#topic.clusterTime()
  }

  /** From now on, keys are evicted if the budget is used up. */
  limitMemory(): void {
    const wasOrdered = this.#isOrdered
    this.#budget.parts.add(this)
    if (wasOrdered) return
    for (const key of this.#entries.keys()) {
      const entry = this.#entries.get(key) as Entry
      if (!entry.isOver) this.#order(entry)
    }
  }

  /** Calls `run` when the copy is complete and has caught up after a pause, or with false if that takes too long. */
  async afterWait<T>(run: (isFresh: boolean) => T | Promise<T>): Promise<T> {
    await this.scope.ready
    return await runWhenFresh(
      () => this.scope.fresh,
      () => this.#freshWaits.wait(),
      run,
    )
  }

  /** Whether another member has the whole copy. */
  isCopiedBy(id: MemberId): boolean {
    return this.#replica.isCopiedBy(id)
  }

  has(key: string): boolean {
    return this.#live(key) !== undefined
  }

  get(key: string): Uint8Array | undefined {
    const entry = this.#live(key)
    return entry && this.#replica.attribute(entry.winner, VALUE)
  }

  *keys(): IterableIterator<string> {
    for (const key of this.#entries.keys()) {
      // The rest only waits for its removal.
      if (this.#view.size === 0) return
      if (this.has(key)) yield key
    }
  }

  /** `endMs`: by the group's clock, or Infinity. */
  set(key: string, value: Uint8Array, endMs: number, send?: WriteOptions): void {
    const entry = this.#entries.get(key)
    if (endMs === Infinity && entry?.endMs === Infinity && this.update(key, value, send)) return
    if (entry !== undefined && entry.view !== this.#view) this.delete(key)
    const writes = new SmallMap([
      [KEY, encodeText(key)],
      [VALUE, value],
    ])
    if (endMs !== Infinity) writes.set(END, encodeText(String(Math.ceil(endMs))))
    this.#replica.create(writes, send)
    this.#makeRoom(value.length)
  }

  /** Writes to the record that the key has, and keeps its end. Returns false if there is none. */
  update(key: string, value: Uint8Array, send?: WriteOptions): boolean {
    const entry = this.#live(key)
    if (entry === undefined || !this.#replica.write(entry.winner, new SmallMap([[VALUE, value]]), send)) return false
    this.#makeRoom(value.length)
    return true
  }

  /** With `send`, returns a receipt for each record. */
  delete(key: string, send?: WriteOptions): Promise<SendReceipt>[] {
    const { winner, losers = [] } = this.#entries.get(key) ?? {}
    // The winner goes last, so that no older value shows in between.
    return (winner === undefined ? [] : [...losers, winner]).flatMap(record => {
      if (send !== undefined)
        return new Promise<SendReceipt>(settled => this.#replica.invalidate(record, { ...send, settled }))
      this.#replica.invalidate(record)
      return []
    })
  }

  /** Hides all keys at once. A slice of them is removed now, and the ticks remove the rest. */
  clear(): void {
    this.#view = new View()
    this.#uncleared = this.#entries.keys()
    for (let left = SLICE; left > 0 && this.#removeCleared(); ) left--
  }

  free(): boolean {
    if (this.#replica.forgetExpired() || this.#hideEnded() || this.#removeOutdated(Infinity) || this.#removeCleared())
      return true
    if (!this.#evict()) return false
    this.#budget.evicted(this)
    return true
  }

  /** Whether all changes have reached another member. Call it until they have. */
  flush(): boolean {
    return this.#uncleared === undefined && this.#replica.handOver.flush()
  }

  async handOver(timeoutMs: number, signal?: AbortSignal): Promise<HandOverReport> {
    const limit = new TimeLimit(this.#clock, timeoutMs)
    await pollUntil(this.#clock, () => this.#uncleared === undefined || signal?.aborted === true, timeoutMs)
    const report = await this.scope.handOver(limit.leftMs, signal)
    limit.cancel()
    const uncleared = this.#uncleared === undefined ? 0 : this.#entries.size - this.#view.size
    return { ...report, undelivered: report.undelivered + uncleared }
  }

  close(): void {
    this.#budget.parts.delete(this)
    this.scope.close()
  }

  get #isOrdered(): boolean {
    return this.#maxSize !== Infinity || this.#budget.parts.has(this)
  }

  #live(key: string): Entry | undefined {
    const entry = this.#entries.get(key)
    if (entry?.view !== this.#view || entry.isOver) return undefined
    return entry.endMs === Infinity || entry.endMs > this.now() ? entry : undefined
  }

  #copied(): void {
    this.#isReady = true
    this.#listener.ready()
  }

  #changed({ key: record, kind, cause, before }: RecordChange): void {
    const bytes = kind === 'removed' ? before?.get(KEY) : this.#replica.attribute(record, KEY)
    if (bytes === undefined) return
    const key = decodeText(bytes)
    const entry = this.#entries.get(key)
    if (kind === 'removed') return this.#removed(entry, record, cause)
    if (entry === undefined) return this.#show(this.#add(key, record), record, cause)
    if (entry.winner === record) return this.#show(entry, record, cause)
    const winner = this.#later(entry.winner, record)
    const loser = winner === record ? entry.winner : record
    entry.losers = (entry.losers ?? new Set<RecordKey>()).add(loser)
    if (entry.view !== this.#view || this.#endOf(winner) !== Infinity || this.#endOf(loser) !== Infinity)
      this.#plan(entry, loser, winner)
    if (winner === record) this.#show(entry, record, cause)
  }

  #add(key: string, winner: RecordKey): Entry {
    const view = this.#view
    const entry = {
      key,
      winner,
      losers: undefined,
      endMs: 0,
      stamp: NO_STAMP,
      isOver: true,
      view,
      slotAt: 0,
      heapAt: -1,
    }
    this.#entries.add(key, entry)
    this.#entryBytes += bytesOf(key)
    return entry
  }

  #removed(entry: Entry | undefined, record: RecordKey, cause: Cause): void {
    this.#unplan(record)
    if (entry?.losers?.delete(record) === true && entry.losers.size === 0) entry.losers = undefined
    if (entry?.winner !== record) return
    if (entry.losers?.size) {
      const next = [...entry.losers].reduce((a, b) => this.#later(a, b))
      return this.#show(entry, next, cause, entry.view)
    }
    this.#entries.delete(entry.key)
    this.#entryBytes -= bytesOf(entry.key)
    if (this.#hide(entry)) this.#listener.changed(entry.key, cause)
  }

  #show(entry: Entry, winner: RecordKey, cause: Cause, view: View = this.#view): void {
    const wasShown = this.#hide(entry)
    entry.losers?.delete(winner)
    entry.winner = winner
    entry.view = view
    entry.endMs = this.#endOf(winner)
    entry.isOver = entry.endMs !== Infinity && entry.endMs <= this.now()
    if (entry.isOver) this.#plan(entry, winner, winner)
    else {
      view.size++
      view.ends.add(entry)
      if (this.#isOrdered) this.#order(entry)
    }
    if (wasShown || !entry.isOver) this.#listener.changed(entry.key, cause)
  }

  /** By the stamp, and not by the arrival, which differs between members and is random in a state transfer. */
  #order(entry: Entry): void {
    entry.stamp = this.#replica.stamp(entry.winner, VALUE) ?? NO_STAMP
    entry.view.byAge.add(entry)
  }

  /** Returns whether it was shown. */
  #hide(entry: Entry): boolean {
    if (entry.isOver) return false
    entry.isOver = true
    entry.view.size--
    entry.view.ends.delete(entry)
    if (entry.heapAt >= 0) entry.view.byAge.delete(entry)
    entry.heapAt = -1
    return true
  }

  #plan(entry: Entry, record: RecordKey, winner: RecordKey): void {
    const atMs = this.#clock.monotonic() + (creationDot(winner).origin === this.#replica.origin ? OWN_MS : OTHERS_MS)
    if (atMs >= (this.#removals.get(record)?.atMs ?? Infinity)) return
    const removal = { entry, record, atMs, heapAt: -1 }
    this.#unplan(record)
    this.#removals.add(record, removal)
    this.#dueRemovals.add(removal)
  }

  #unplan(record: RecordKey): void {
    const removal = this.#removals.get(record)
    if (removal === undefined) return
    this.#removals.delete(record)
    this.#dueRemovals.delete(removal)
  }

  /** A writer makes room for more than it has written, so that no flood outruns the ticks. */
  #makeRoom(valueBytes: number): void {
    for (let left = 2; left > 0 && this.#view.size > this.#maxSize; left--) this.#shrink()
    const budget = this.#budget
    if (!budget.parts.has(this)) return
    const goalBytes = budget.excessBytes - 2 * (valueBytes + ENTRY_BYTES)
    for (let left = SLICE; left > 0 && budget.excessBytes > goalBytes && budget.debtor?.free() === true; ) left--
  }

  #tick(): void {
    if (this.#isResting) return
    if (!this.#isOrdered) this.#budget.watch(this)
    const isTooLarge = (): boolean => this.#view.size > this.#maxSize || this.#budget.debtor === this
    // A surplus that is new may come from a member whose eviction is on its way.
    const mayEvict = this.#wasTooLarge
    this.#wasTooLarge = isTooLarge()
    this.#work(() => {
      if (this.#hideEnded() || this.#removeCleared()) return true
      if (!this.#replica.ready || !this.scope.fresh) return false
      if (this.#removeOutdated(this.#clock.monotonic())) return true
      if (!mayEvict || !isTooLarge()) return false
      return this.#view.size > this.#maxSize ? this.#shrink() : this.free()
    })
  }

  /** Repeats a step until it returns false, in slices. */
  #work(step: () => boolean): void {
    const untilMs = this.#clock.monotonic() + SLICE_MS
    for (let left = SLICE; left > 0 && this.#clock.monotonic() < untilMs; left--) if (!step()) return
    this.#isResting = true
    this.scope.after(REST_MS, () => {
      this.#isResting = false
      this.#work(step)
    })
  }

  // Each of these steps handles one key, and returns false if there is none.

  #hideEnded(): boolean {
    const entry = this.#view.ends.ended(this.now())
    if (entry === undefined) return false
    this.#hide(entry)
    this.#plan(entry, entry.winner, entry.winner)
    this.#listener.changed(entry.key, 'local')
    return true
  }

  #removeCleared(): boolean {
    const { done = true, value: key } = this.#uncleared?.next() ?? {}
    if (done) this.#uncleared = undefined
    const entry = done ? undefined : this.#entries.get(key)
    if (entry?.isOver === false && entry.view !== this.#view) this.delete(key)
    return !done
  }

  #removeOutdated(untilMs: number): boolean {
    const removal = this.#dueRemovals.first
    if (removal === undefined || removal.atMs > untilMs) return false
    const { record, entry } = removal
    const { winner, losers = [], isOver } = entry
    this.#unplan(record)
    for (const one of record !== winner ? [record] : isOver ? [...losers, winner] : []) {
      // Another member may just be writing to a record without an end.
      if (this.#endOf(one) === Infinity) this.#replica.expire(one)
      else this.#replica.invalidate(one)
    }
    return true
  }

  #shrink(): boolean {
    return this.#hideEnded() || this.#evict()
  }

  #evict(): boolean {
    const oldest = this.#view.byAge.first
    if (oldest === undefined) return false
    this.#evictions++
    this.delete(oldest.key)
    return true
  }

  #endOf(record: RecordKey): number {
    const bytes = this.#replica.attribute(record, END)
    const endMs = bytes === undefined ? Infinity : decodeNumber(bytes)
    return Number.isSafeInteger(endMs) ? endMs : Infinity
  }

  #later(a: RecordKey, b: RecordKey): RecordKey {
    const [first, second] = [this.#replica.stamp(a, VALUE), this.#replica.stamp(b, VALUE)]
    return second !== undefined && (first === undefined || compareStamps(second, first) > 0) ? b : a
  }
}

function bytesOf(key: string): number {
  return ENTRY_BYTES + 2 * key.length
}
