import { SmallMap } from '../base/collections/small-map.js'
import type { Clock } from '../base/runtime/runtime.js'
import type { SendReceipt, Topic } from '../channel/topic.js'
import { decodeNumber, decodeText, encodeText } from '../channel/wire/text.js'
import type { ReplicaOptionsInput } from '../replication/model/options.js'
import { creationDot, type RecordKey } from '../replication/model/record-key.js'
import type { RecordChange, WriteOptions } from '../replication/model/record-store.js'
import { compareStamps } from '../replication/model/stamp.js'
import type { Replica } from '../replication/replica.js'
import { ReplicaScope, type ScopeEnvironment } from '../replication/replica-scope.js'

const KEY = '\u0000key'
const VALUE = 'value'
/** Reserved attribute: when the entry ends, by the group's clock. It is written once, at the creation of its record. */
const END = '\u0000end'
/** The writer of an entry removes its outdated records after this time. By then the others have what replaces them. */
const OWN_MS = 500
/** The others do it if the writer has not. */
const OTHERS_MS = 60_000
const REMOVALS_PER_TICK = 5_000
const SLOT_MS = 100

type Cause = RecordChange['cause']

/** What a map runs on. */
export type MapEnvironment = Omit<ScopeEnvironment, 'limits' | 'outbox'>

/** What {@link MapEntries} reports. It must not throw. */
interface EntriesListener {
  /** `get` returns something else now. */
  changed(key: string, cause: Cause): void
  ready(): void
}

/** The records of one key. */
interface Entry {
  /** The one whose value was written last. It is the same on all members. */
  winner: RecordKey
  losers: Set<RecordKey> | undefined
  endMs: number
  /** Whether its end was reported. */
  isOver: boolean
}

/**
 * Keys and their bytes, in a scope of their own. A key can have several records, because members create them without asking.
 *
 * A removal of a record wins against every write to it. So a value with an end always gets a new record, which can be removed
 * without harm to a later `set`. That needs no agreement, so its memory is freed also while a member is away.
 */
export class MapEntries {
  readonly scope: ReplicaScope
  readonly #replica: Replica
  readonly #clock: Clock
  readonly #listener: EntriesListener
  readonly #entries = new Map<string, Entry>()
  readonly #ends = new EndTimes()
  /** Records to remove, with the time for it: the earliest first. */
  readonly #own = new Map<RecordKey, number>()
  readonly #others = new Map<RecordKey, number>()
  readonly #maxSize: number
  /** Only with a limit: the keys in the order of their last write. */
  readonly #order = new Set<string>()
  /** A new iterator would step over all deleted keys again. */
  #oldest: Iterator<string> | undefined
  #topic!: Topic
  #size = 0
  #surplus = 0

  /** `maxSize` 0: no limit. */
  constructor(env: MapEnvironment, options: ReplicaOptionsInput, maxSize: number, listener: EntriesListener) {
    this.#clock = env.clock
    this.#listener = listener
    this.#maxSize = maxSize || Infinity
    this.scope = new ReplicaScope(
      { ...env, isOptional: true, openTopic: one => (this.#topic = env.openTopic(one)) },
      options,
      {
        onChange: change => this.#changed(change),
        onReady: listener.ready,
        onTick: () => this.#tick(),
      },
    )
    this.#replica = this.scope.replica
  }

  /** The time on the group's clock. */
  now(): number {
    return this.#topic.clusterTime()
  }

  get size(): number {
    this.#hideEnded()
    return this.#size
  }

  has(key: string): boolean {
    return this.#live(key) !== undefined
  }

  get(key: string): Uint8Array | undefined {
    const entry = this.#live(key)
    return entry && this.#replica.attribute(entry.winner, VALUE)
  }

  *keys(): IterableIterator<string> {
    for (const key of this.#entries.keys()) if (this.has(key)) yield key
  }

  /** `endMs`: by the group's clock, or Infinity. */
  set(key: string, value: Uint8Array, endMs: number, send?: WriteOptions): void {
    if (endMs === Infinity && this.#entries.get(key)?.endMs === Infinity && this.update(key, value, send)) return
    const writes = new SmallMap([
      [KEY, encodeText(key)],
      [VALUE, value],
    ])
    if (endMs !== Infinity) writes.set(END, encodeText(String(Math.ceil(endMs))))
    this.#replica.create(writes, send)
    if (this.#size > this.#maxSize) this.#evict(Math.min(this.size - this.#maxSize, 2))
  }

  /** Writes to the record that the key has, and keeps its end. Returns false if there is none. */
  update(key: string, value: Uint8Array, send?: WriteOptions): boolean {
    const entry = this.#live(key)
    return entry !== undefined && this.#replica.write(entry.winner, new SmallMap([[VALUE, value]]), send) !== undefined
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

  #live(key: string): Entry | undefined {
    const entry = this.#entries.get(key)
    return entry?.isOver === false && (entry.endMs === Infinity || entry.endMs > this.now()) ? entry : undefined
  }

  #changed({ key: record, kind, cause, before }: RecordChange): void {
    const bytes = kind === 'removed' ? before?.get(KEY) : this.#replica.attribute(record, KEY)
    if (bytes === undefined) return
    const key = decodeText(bytes)
    const entry = this.#entries.get(key)
    if (kind === 'removed') return this.#removed(key, entry, record, cause)
    if (entry === undefined) return this.#show(key, record, cause)
    if (entry.winner === record) return this.#rewritten(key, entry, cause)
    const winner = this.#later(entry.winner, record)
    const loser = winner === record ? entry.winner : record
    entry.losers = (entry.losers ?? new Set<RecordKey>()).add(loser)
    if (this.#endOf(winner) !== Infinity || this.#endOf(loser) !== Infinity) this.#plan(loser, winner)
    if (winner === record) this.#show(key, record, cause)
  }

  #rewritten(key: string, { isOver }: Entry, cause: Cause): void {
    if (this.#order.delete(key)) this.#order.add(key)
    if (!isOver) this.#listener.changed(key, cause)
  }

  #removed(key: string, entry: Entry | undefined, record: RecordKey, cause: Cause): void {
    this.#own.delete(record)
    this.#others.delete(record)
    if (entry?.losers?.delete(record) === true && entry.losers.size === 0) entry.losers = undefined
    if (entry?.winner !== record) return
    if (entry.losers?.size)
      return this.#show(
        key,
        [...entry.losers].reduce((a, b) => this.#later(a, b)),
        cause,
      )
    this.#entries.delete(key)
    if (this.#hide(key, entry)) this.#listener.changed(key, cause)
  }

  #show(key: string, winner: RecordKey, cause: Cause): void {
    const old = this.#entries.get(key)
    const wasShown = old !== undefined && this.#hide(key, old)
    const endMs = this.#endOf(winner)
    const isOver = endMs !== Infinity && endMs <= this.now()
    old?.losers?.delete(winner)
    this.#entries.set(key, { winner, losers: old?.losers, endMs, isOver })
    if (isOver) this.#plan(winner, winner)
    else {
      this.#size++
      this.#ends.add(key, endMs)
      if (this.#maxSize !== Infinity) this.#order.add(key)
    }
    if (wasShown || !isOver) this.#listener.changed(key, cause)
  }

  /** Returns whether it was shown. */
  #hide(key: string, entry: Entry): boolean {
    if (entry.isOver) return false
    entry.isOver = true
    this.#size--
    this.#ends.delete(key, entry.endMs)
    this.#order.delete(key)
    return true
  }

  #hideEnded(): void {
    for (const key of this.#ends.take(this.now())) {
      const entry = this.#entries.get(key) as Entry
      this.#hide(key, entry)
      this.#plan(entry.winner, entry.winner)
      this.#listener.changed(key, 'local')
    }
  }

  #plan(record: RecordKey, winner: RecordKey): void {
    const [queue, waitMs] =
      creationDot(winner).origin === this.#replica.origin ? [this.#own, OWN_MS] : [this.#others, OTHERS_MS]
    if (!queue.has(record)) queue.set(record, this.#clock.monotonic() + waitMs)
  }

  #tick(): void {
    this.#hideEnded()
    // An idle iterator would keep every old table of its Set alive.
    this.#oldest = undefined
    if (!this.#replica.ready || !this.scope.fresh) return
    // A surplus that is new may come from a member whose eviction is on its way.
    this.#evict(Math.min(this.#surplus, this.#size - this.#maxSize, REMOVALS_PER_TICK))
    this.#surplus = this.#size - this.#maxSize
    const nowMs = this.#clock.monotonic()
    for (const queue of [this.#own, this.#others]) {
      let left = REMOVALS_PER_TICK
      for (const [record, atMs] of queue) {
        if (atMs > nowMs || left-- === 0) break
        queue.delete(record)
        this.#removeOutdated(record)
      }
    }
  }

  #removeOutdated(record: RecordKey): void {
    const {
      winner,
      losers = [],
      isOver,
    } = this.#entries.get(decodeText(this.#replica.attribute(record, KEY) as Uint8Array)) as Entry
    for (const one of record !== winner ? [record] : isOver ? [...losers, winner] : []) {
      // Another member may just be writing to a record without an end.
      if (this.#endOf(one) === Infinity) this.#replica.expire(one)
      else this.#replica.invalidate(one)
    }
  }

  #evict(count: number): void {
    for (let left = count; left > 0 && this.#order.size > 0; left--) {
      this.#oldest ??= this.#order.values()
      this.delete(this.#oldest.next().value)
    }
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

/** Finds the keys whose time is over. */
class EndTimes {
  readonly #slots = new Map<number, Map<string, number>>()
  /** No earlier slot has a key. */
  #first = Infinity

  add(key: string, endMs: number): void {
    if (endMs === Infinity) return
    const slot = Math.floor(endMs / SLOT_MS)
    this.#first = Math.min(this.#first, slot)
    this.#slots.set(slot, (this.#slots.get(slot) ?? new Map()).set(key, endMs))
  }

  delete(key: string, endMs: number): void {
    const slot = Math.floor(endMs / SLOT_MS)
    const keys = this.#slots.get(slot)
    if (keys?.delete(key) === true && keys.size === 0) this.#slots.delete(slot)
  }

  /** Removes and yields them one by one. */
  *take(nowMs: number): Generator<string> {
    const first = this.#first
    const last = Math.floor(nowMs / SLOT_MS)
    if (first > last) return
    this.#first = last
    const due =
      last - first < this.#slots.size
        ? Array.from({ length: last - first + 1 }, (_, more) => first + more)
        : [...this.#slots.keys()].filter(slot => slot <= last)
    for (const slot of due) {
      for (const [key, endMs] of this.#slots.get(slot) ?? []) {
        if (endMs > nowMs) continue
        this.delete(key, endMs)
        yield key
      }
    }
  }
}
