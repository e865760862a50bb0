import { Buffer } from 'node:buffer'
import { COPIES_RULE, RECEIPT_TIMEOUT_RULE } from '../channel/receipt-rules.js'
import type { SendReceipt } from '../channel/topic.js'
import { SmallMap } from '../collections/small-map.js'
import { TextIndex } from '../collections/text-index.js'
import { Emitter } from '../emitter.js'
import { ProtocolError } from '../errors.js'
import { oneOf, type RulesOf, resolve } from '../options.js'
import { decodeText, encodeText } from '../wire/text.js'
import { decodeValue, encodeValue } from '../wire/value-codec.js'
import type { DeltaWrites } from './model/delta.js'
import type { ReplicaOptionsInput } from './model/options.js'
import type { RecordKey } from './model/record-key.js'
import type { RecordChange, WriteOptions } from './model/record-store.js'
import { compareStamps } from './model/stamp.js'
import type { HandOverReport } from './repair/hand-over.js'
import { ReplicaScope, type ScopeEnvironment, type ScopeStats } from './replica-scope.js'

const KEY = '\u0000key'
const VALUE = 'value'

/** Events of a map. The cause is `remote` if another member made the change. */
export interface ReplicatedMapEvents<V> {
  /** `get` now returns another value. */
  set: [key: string, value: V, cause: 'local' | 'remote']
  /** The key was removed. */
  delete: [key: string, cause: 'local' | 'remote']
  /** Emitted once, when the copy is complete. */
  ready: []
  /**
   * A listener threw, or a value arrived that cannot be decoded (a ProtocolError; checked only if `set` has a
   * listener). The map itself has changed as intended. Without a listener for this event, the error is only counted.
   */
  listenerError: [error: unknown]
}

/** The figures of the scope, and the number of unreadable values. */
export interface ReplicatedMapStats extends ScopeStats {
  /** How often a read or a `set` event met a value that cannot be decoded. */
  readonly undecodable: number
}

/** How many members must confirm a `setAcked`, and what. */
export interface AckOptions {
  /** What each member confirms: that it received the value, or that it applied it. Default: `applied`. */
  readonly ack?: 'received' | 'applied'
  /** How many other members must confirm. `all`: all that are present, and at least one. Default: 1. */
  readonly copies?: number | 'all'
  /** Milliseconds until the receipt says `unknown`. Default: 1,000. */
  readonly timeoutMs?: number
}

const ACK_RULES: RulesOf<Required<AckOptions>> = {
  ack: oneOf('applied', 'received', 'applied'),
  copies: COPIES_RULE,
  timeoutMs: RECEIPT_TIMEOUT_RULE,
}

/**
 * A map of which every member holds a whole copy (Tribes: ReplicatedMap). Reads and writes are local and take effect at
 * once. If members write the same key, the later write wins on all members. If a key is deleted, values that the
 * deleting member had seen do not come back.
 *
 * Values can be everything that structured clone supports. Each read decodes a new value.
 *
 * A value may be unreadable because another version or a fault wrote it. Reads do not throw then: `get` returns
 * undefined, `entries` skips the key, and `undecodable` counts it. `has`, `keys` and `size` include the key, so that
 * `set` or `delete` can repair it.
 */
export class ReplicatedMap<V> extends Emitter<ReplicatedMapEvents<V>> {
  readonly #scope: ReplicaScope
  readonly #index = new TextIndex()
  #listenerErrors = 0
  #undecodable = 0

  /** @throws {InvalidOptionError} */
  constructor(env: Omit<ScopeEnvironment, 'limits' | 'outbox'>, options: ReplicaOptionsInput = {}) {
    super()
    this.#scope = new ReplicaScope({ ...env, isOptional: true }, options, {
      onChange: change => this.#changed(change),
      onReady: () => this.#guarded(() => this.emit('ready')),
    })
  }

  /** Fulfilled once the copy is complete. Never rejected; stays pending if the map is closed before. */
  get ready(): Promise<void> {
    return this.#scope.ready
  }

  /** Number of keys, including those with an unreadable value. */
  get size(): number {
    return this.#index.textCount
  }

  /** Whether the map has this key. Its value may be unreadable. */
  has(key: string): boolean {
    return this.#index.count(key) > 0
  }

  /** The value, or undefined if the key is missing or its value is unreadable. */
  get(key: string): V | undefined {
    return this.#read(this.#winner(key))?.value
  }

  /**
   * All keys. Their order differs between members. If the map changes during the loop, the loop may or may not show the
   * change.
   */
  keys(): IterableIterator<string> {
    return this.#index.texts()
  }

  /** All keys and values, without unreadable ones. */
  *entries(): IterableIterator<[string, V]> {
    for (const key of this.#index.texts()) {
      const found = this.#read(this.#winner(key))
      if (found !== undefined) yield [key, found.value]
    }
  }

  [Symbol.iterator](): IterableIterator<[string, V]> {
    return this.entries()
  }

  /**
   * Stores a value here at once and sends it to the other members. If members write the same key at the same time, the
   * later write wins. After `close`, only this copy changes.
   *
   * @throws {MessageTooLargeError} if the key or the encoded value is larger than 1 MiB; nothing has changed then
   * @throws {Error} if the value cannot be encoded, such as a symbol (a function arrives as undefined)
   */
  set(key: string, value: V): void {
    this.#set(key, value, {})
  }

  /**
   * Stores a value like `set`, and tells how many members confirmed it. If the receipt says `short` or `unknown`, the
   * value is stored all the same, and is still sent to members that lack it (not after `close`).
   *
   * Rejects with the errors of `set`, or with an InvalidOptionError; nothing has changed then.
   */
  setAcked(key: string, value: V, options: AckOptions = {}): Promise<SendReceipt> {
    return new Promise(fulfil => {
      this.#set(key, value, { ...resolve(ACK_RULES, options), settled: fulfil })
    })
  }

  /**
   * Removes a key here and on all other members. Returns false if the key was not here.
   *
   * A concurrent `set` of another member is lost if it replaced a value seen here. It stays if it created the key anew.
   * After `close`, only this copy changes.
   */
  delete(key: string): boolean {
    const winner = this.#winner(key)
    if (winner === undefined) return false
    // The winner goes last, so that no older value shows in between.
    const others = this.#index.keys(key).filter(record => record !== winner)
    for (const record of [...others, winner]) this.#scope.replica.invalidate(record)
    return true
  }

  /** Waits until the other members have this copy. `Cluster.drain` calls it. */
  handOver(timeoutMs: number, signal?: AbortSignal): Promise<HandOverReport> {
    return this.#scope.handOver(timeoutMs, signal)
  }

  /** Sends pending writes. Returns whether they have arrived. For `Cluster.leave`, which calls it until they have. */
  flush(): boolean {
    return this.#scope.replica.handOver.flush()
  }

  /** The current figures. Counters are for this member only, and start when the map is opened. */
  stats(): ReplicatedMapStats {
    const stats = this.#scope.stats()
    return {
      ...stats,
      listenerErrors: stats.listenerErrors + this.#listenerErrors,
      undecodable: this.#undecodable,
    }
  }

  /**
   * Sends and receives nothing more. Reads still work, and the other members keep the map. `Cluster.leave` calls it.
   */
  close(): void {
    this.#scope.close()
  }

  /**
   * Members that create a key at the same time make one record each. These stay until the key is deleted: a removal wins against
   * every write, and another member may just be writing to the record that has lost here.
   */
  #set(key: string, value: V, options: WriteOptions): void {
    const { replica } = this.#scope
    const writes = new SmallMap([[VALUE, encodeValue(value)]])
    const winner = this.#winner(key)
    if (winner === undefined) {
      const created: DeltaWrites = new SmallMap([[KEY, encodeText(key)], ...writes])
      replica.create(created, options)
    } else replica.write(winner, writes, options)
  }

  /** If several records have this key, the one whose value was written last. It is the same on all members. */
  #winner(key: string): RecordKey | undefined {
    const { replica } = this.#scope
    const [first, ...others] = this.#index.keys(key)
    let winner = first
    for (const record of others) {
      const stamp = replica.stamp(record, VALUE)
      const best = replica.stamp(winner as RecordKey, VALUE)
      if (stamp !== undefined && (best === undefined || compareStamps(stamp, best) > 0)) winner = record
    }
    return winner
  }

  /** The value of a record, wrapped in an object because the value may be undefined. */
  #read(record: RecordKey | undefined, failed?: (error: ProtocolError) => void): { readonly value: V } | undefined {
    const bytes = record === undefined ? undefined : this.#scope.replica.attribute(record, VALUE)
    if (bytes === undefined) return undefined
    try {
      return { value: decodeValue(bytes) as V }
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error
      this.#undecodable++
      failed?.(error)
      return undefined
    }
  }

  #changed(change: RecordChange): void {
    const before = this.#file(change)
    const text = this.#index.text(change.key) ?? before
    if (text === undefined) return
    const winner = this.#winner(text)
    if (winner === undefined) {
      this.#guarded(() => this.emit('delete', text, change.cause))
      return
    }
    const lostToAnother = change.kind === 'removed' && change.before !== undefined && !this.#wasWinner(change, winner)
    if (lostToAnother || (change.kind !== 'removed' && winner !== change.key)) return
    this.#emitSet(text, winner, change.cause)
  }

  /** Updates the index of keys. Returns the key that the record had before. */
  #file({ key, kind, names }: RecordChange): string | undefined {
    if (kind === 'removed') return this.#index.file(key, undefined)
    if (!names.includes(KEY)) return this.#index.text(key)
    const bytes = this.#scope.replica.attribute(key, KEY)
    return this.#index.file(key, bytes === undefined ? undefined : decodeText(bytes))
  }

  /** Whether the removal of a record changed the value that `get` returns. */
  #wasWinner(change: RecordChange, winner: RecordKey): boolean {
    const before = change.before?.get(VALUE)
    const now = this.#scope.replica.attribute(winner, VALUE)
    return before !== undefined && now !== undefined && Buffer.compare(before, now) !== 0 && change.cause === 'remote'
  }

  #emitSet(key: string, record: RecordKey, cause: 'local' | 'remote'): void {
    if (this.listenerCount('set') === 0) return
    this.#guarded(() => {
      const found = this.#read(record, error => this.emit('listenerError', error))
      if (found !== undefined) this.emit('set', key, found.value, cause)
    })
  }

  /** Runs listeners. They are called during a merge, so an error must not escape. */
  #guarded(run: () => void): void {
    try {
      run()
    } catch (error) {
      this.#listenerErrors++
      try {
        this.emit('listenerError', error)
      } catch {
        this.#listenerErrors++
      }
    }
  }
}
