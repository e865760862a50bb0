import { Buffer } from 'node:buffer'
import { SmallMap } from '../../base/collections/small-map.js'
import { SessionOvertakenError } from '../../base/errors.js'
import { refuseUnknown } from '../../base/options.js'
import type { SendReceipt } from '../../channel/topic.js'
import type { DeltaWrites } from '../../replication/model/delta.js'
import type { RecordKey } from '../../replication/model/record-key.js'
import type { IssuedDelta, RecordStore } from '../../replication/model/record-store.js'
import type { Freshness } from '../../replication/repair/stall-fence.js'
import type { StoredReceipt } from '../../replication/stored-writes.js'
import type { AckLatency } from './ack-latency.js'
import { isAttribute } from './attribute-scope.js'
import { COMMIT_NAMES, type CommitOptions, checkOverride, type DeltaManagerOptions } from './delta-manager-options.js'
import { debug, traceCommit } from './diagnostics.js'
import type { IdHistory } from './ids/id-history.js'
import { LargeAttributes } from './large-attributes.js'
import { COOKIE } from './library-cookie.js'
import type { LocalAttributes } from './local-attributes.js'
import type { LocalRule } from './local-rule.js'
import type { Logouts } from './logouts.js'
import type { MergeStrategy } from './merge-strategy.js'
import { type Merged, mergedBy, unlessOvertaken, wholeView } from './merged-writes.js'
import { PRINCIPAL } from './principal.js'
import { type PendingReceipt, Receipts } from './receipts.js'
import { type IdChange, PUBLIC_ID, type Session } from './session.js'
import type { SessionCodec } from './session-codec.js'
import type { SessionCounters } from './session-counters.js'
import type { SessionDirectory } from './session-directory.js'
import type { EndTerms } from './session-invalidation.js'
import { CONTINUED, type InvalidateOptions, invalidationWrites, WHY } from './session-invalidation.js'
import type { SessionRoom } from './session-room.js'
import { userOf } from './session-signals.js'
import { unavailable } from './temporary.js'

interface SessionWriterDeps {
  readonly store: RecordStore
  readonly freshness: Freshness
  readonly codec: SessionCodec
  readonly options: Required<DeltaManagerOptions>
  readonly copiesMax: number | undefined
  readonly stored: StoredReceipt | undefined
  readonly logouts: Logouts
  readonly room: SessionRoom | undefined
  readonly history: IdHistory
  /** See `ReceiptDeps`. */
  readonly needsCopies: boolean
  readonly latency: AckLatency | undefined
  readonly directory: SessionDirectory
  readonly count: SessionCounters
  /** Selects the values that are not replicated. Undefined: all are. */
  readonly rule: LocalRule | undefined
  readonly local: LocalAttributes
  /** Whether a record that the store still has is known to have timed out. */
  readonly isOver: (session: Session, key: RecordKey) => boolean
  /** Whether a session that the store does not have may go on at its owners. */
  readonly isEvicted: (session: Session) => boolean
  /** Throws an InvalidStateError if the manager is stopped. */
  readonly checkStarted: () => void
}

/** Writes the changes of sessions to the store: commits, new ids and invalidations. */
export class SessionWriter {
  readonly #deps: SessionWriterDeps
  readonly #large: LargeAttributes
  readonly #receipts: Receipts<Session>

  constructor(deps: SessionWriterDeps) {
    const { options, count, directory } = deps
    this.#deps = deps
    const emit = (receipt: SendReceipt, session: Session, isLost: boolean): void => {
      count.shortfalls++
      if (debug.enabled) debugShortfall(receipt, isLost)
      if (isLost) session.wrote(undefined, 0)
      directory.emitter.emit('shortfall', { id: session.id, receipt })
    }
    this.#receipts = new Receipts(options, emit, deps)
    this.#large = new LargeAttributes(options.warnAttributeBytes, event => {
      count.largeAttributes++
      directory.emitter.emit('largeAttribute', event)
    })
  }

  commit(session: Session, options: CommitOptions): Promise<SendReceipt> | undefined {
    refuseUnknown(options, COMMIT_NAMES)
    if (session.isInvalidated) return undefined
    if (session.isReadOnly) return this.#unchanged()
    checkOverride('detect', options.detect)
    checkOverride('merge', options.merge)
    const { key } = session
    if (key === undefined) return this.#commitNew(session, options)
    return this.#commit(session, key, options)
  }

  invalidate(session: Session, options: InvalidateOptions, terms: EndTerms): Promise<SendReceipt> | undefined {
    refuseUnknown(options, COMMIT_NAMES)
    const { key } = session
    if (key === undefined) return undefined
    const hadUser = session.principal !== undefined || session.reserved(WHY) !== undefined
    const why = options.why ?? (hadUser ? 'logout' : undefined)
    const told = invalidationWrites(why)
    const { directory, logouts, store } = this.#deps
    const last = session.endKind === 'continued' ? new Map([...(told ?? []), [CONTINUED, Uint8Array.of(1)]]) : told
    const send = this.#sending(session, options)
    // Other records with the same id are hidden behind this one. They must end too, or one of them would appear now.
    const rivals = directory.index.shows(key)
      ? directory.index.claimants(session.id).filter(other => other !== key)
      : []
    for (const rival of rivals) store.invalidate(rival)
    const write = (): Promise<SendReceipt> | undefined => this.#sent(session, store.invalidate(key, send, last), send)
    return logouts.endSession(session, why, terms, send, write)
  }

  changeId(session: Session, { id, writes }: IdChange, options: CommitOptions): Promise<SendReceipt> | undefined {
    refuseUnknown(options, COMMIT_NAMES)
    const { key } = session
    if (key === undefined || writes.size === 0) {
      session.renamed(id)
      return undefined
    }
    const send = this.#sending(session, options)
    const receipt = this.#sent(session, this.#deps.store.write(key, writes, send), send)
    this.#deps.history.renames(session, id)
    session.renamed(id)
    return receipt
  }

  discard(session: Session): void {
    const names = [...session.pendingDelta.stored()].filter(isAttribute)
    if (names.length > 0) this.#discarded(session, names)
  }

  #commitNew(session: Session, options: CommitOptions): Promise<SendReceipt> | undefined {
    const { pendingDelta: delta } = session
    const writes = delta.writes(options.detect ?? this.#deps.options.detect)
    const isEmpty = delta.kept === undefined && !hasData(writes)
    if (options.storeEmpty !== true && isEmpty) return this.#unchanged()
    const all: DeltaWrites = new SmallMap([...writes, [PUBLIC_ID, Buffer.from(session.id)] as const])
    const send = this.#sending(session, options)
    if (!session.isSuccessor) this.#deps.room?.claim(session.id, all)
    const issued = this.#deps.store.create(all, send)
    this.#stored(session, issued.key, all)
    this.#large.check(writes, delta.scope)
    return this.#sent(session, issued, send)
  }

  #commit(session: Session, key: RecordKey, options: CommitOptions): Promise<SendReceipt> | undefined {
    const { pendingDelta: delta } = session
    const { freshness, local, options: defaults, store } = this.#deps
    const merge = options.merge ?? defaults.merge
    const detect = options.detect ?? defaults.detect
    const hasPaused = session.epoch !== freshness.epoch
    const overtakable = hasPaused || store.isOld?.(key) === true
    const isPlain = merge === 'attribute' && !overtakable
    const pending = delta.writes(detect)
    const merged: Merged = isPlain ? { writes: pending } : this.#merged(session, key, pending, merge, overtakable)
    const { writes } = merged
    if (writes.size === 0) {
      if (delta.kept !== undefined && !store.has(key)) return this.#discarded(session, delta.kept.keys())
      if (delta.kept !== undefined || local.size > 0) this.#stored(session, key, writes)
      return this.#unchanged()
    }
    const send = this.#sending(session, options)
    if (this.#deps.isOver(session, key)) return this.#discarded(session, writes.keys())
    if (writes.get(WHY) === undefined) return this.#write(session, key, merged, send)
    return this.#deps.logouts.removeUser(session, send, () => this.#write(session, key, merged, send))
  }

  #write(
    session: Session,
    key: RecordKey,
    { writes, values }: Merged,
    send: PendingReceipt<Session>,
  ): Promise<SendReceipt> | undefined {
    const { pendingDelta: delta } = session
    const { store } = this.#deps
    const issued = store.write(key, writes, send)
    if (issued === undefined) return this.#sent(session, issued, send) ?? this.#discarded(session, writes.keys())
    const former = writes.has(PRINCIPAL) ? userOf(delta.base(PRINCIPAL)) : undefined
    if (former !== undefined && former !== userOf(writes.get(PRINCIPAL))) this.#deps.history.userLeft(key, former)
    if (values !== undefined) for (const [stored, value] of values) delta.adopt(stored, value)
    this.#stored(session, key, writes)
    this.#large.check(writes, delta.scope)
    return this.#sent(session, issued, send, writes.has(COOKIE) && !hasData(writes))
  }

  /** Applies the merge strategy: returns what to write, considering what other requests have written. */
  #merged(session: Session, key: RecordKey, pending: DeltaWrites, merge: MergeStrategy, overtakable: boolean): Merged {
    const { codec, count, store } = this.#deps
    if (!store.has(key)) return { writes: pending }
    const current = (stored: string): Uint8Array | undefined => store.attribute(key, stored)
    let writes = pending
    // A merge function needs the current values. Without them, nothing can be merged.
    const isOld = store.isOld?.(key) === true
    if (overtakable && (typeof merge !== 'function' || isOld)) {
      try {
        writes = unlessOvertaken(session, pending, isOld ? undefined : current)
      } catch (error) {
        if (error instanceof SessionOvertakenError) count.overtaken++
        throw error
      }
    }
    if (typeof merge === 'function') {
      const merged = mergedBy(merge, session, writes, current, codec)
      count.merged += merged.values?.size ?? 0
      return merged
    }
    return merge === 'last-write' ? wholeView(session, writes, store.attributes(key)?.keys() ?? []) : { writes }
  }

  /** The store has the changes. From now on the view compares with them. */
  #stored(session: Session, key: RecordKey, writes: DeltaWrites): void {
    const { local, rule } = this.#deps
    const { pendingDelta: delta } = session
    session.stored(key)
    if (rule === undefined) return delta.rebase(writes)
    if (delta.kept !== undefined) local.keep(key, delta.kept)
    local.drop(key, delta.unkept())
    delta.rebase(writes, local.of(key))
  }

  /** Reports changes that are not written, because the session has ended or the client has another one now. */
  #discarded(session: Session, stored: Iterable<string>): undefined {
    const { count, directory } = this.#deps
    count.discarded++
    debug('changes discarded: the session has ended, or the client has another one')
    const names = session.pendingDelta.scope.names(stored)
    directory.emitter.emit('discarded', { id: session.id, names })
  }

  #unchanged(): undefined {
    this.#deps.count.unchanged++
  }

  #sending(session: Session, options: CommitOptions): PendingReceipt<Session> {
    // After the member has left, a write would reach no other member and be lost. The caller must learn that.
    this.#deps.checkStarted()
    return this.#receipts.of(session, options)
  }

  /** Returns the promise for the caller. Undefined if the store wrote nothing, because the session has ended. */
  #sent(
    session: Session,
    issued: IssuedDelta | undefined,
    send: PendingReceipt<Session>,
    isTouch = false,
  ): Promise<SendReceipt> | undefined {
    if (issued === undefined) return this.#deps.isEvicted(session) ? traceCommit(unavailable(), 0) : undefined
    session.wrote(issued.dot, issued.bytes, isTouch)
    this.#deps.count.committed++
    if (debug.enabled) debug('write of %d bytes sent (ack: %s, copies: %s)', issued.bytes, send.ack, send.copies)
    return traceCommit(send.promise(), issued.bytes)
  }
}

function hasData(writes: DeltaWrites): boolean {
  return writes.has(PRINCIPAL) || [...writes.keys()].some(isAttribute)
}

function debugShortfall({ applied, wanted, faulty }: SendReceipt, isLost: boolean): void {
  const faults = faulty.map(({ member, reason }) => `${member.name}: ${reason}`)
  debug('write %s: applied by %d of %d members %j', isLost ? 'failed' : 'has too few copies', applied, wanted, faults)
}
