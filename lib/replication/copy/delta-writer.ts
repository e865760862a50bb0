import { SmallMap } from '../../base/collections/small-map.js'
import type { MemberId } from '../../channel/membership/member.js'
import { frames } from '../../channel/wire/frame-space.js'
import { encodeDelta } from '../messages/delta-codec.js'
import { bytesOf } from '../messages/fragments.js'
import { type Delta, type DeltaKind, type DeltaWrites, NO_CONTEXT, NO_WRITES } from '../model/delta.js'
import type { RecordKey } from '../model/record-key.js'
import type { AttributeWrites, IssuedDelta, WriteOptions } from '../model/record-store.js'
import { type AccessStamp, dotText } from '../model/stamp.js'
import { checkLimits } from '../records/limits.js'
import { journalDelta } from './journaling.js'
import type { LocalCopy } from './local-copy.js'
import type { Merger } from './merger.js'

/** Makes this member's own deltas: stamps and encodes each one, journals and sends it, and merges it into the local copy. */
export class DeltaWriter {
  readonly #copy: LocalCopy
  readonly #merger: Merger
  #firstOrigin: (() => MemberId) | undefined

  constructor(copy: LocalCopy, merger: Merger) {
    this.#copy = copy
    this.#merger = merger
    this.#firstOrigin = copy.env.firstOrigin
  }

  /** @throws {MessageTooLargeError} */
  create(writes: AttributeWrites, send?: WriteOptions): IssuedDelta {
    const all = SmallMap.of(writes)
    checkLimits(all, undefined)
    this.#copy.records.pack()
    return this.#issue('create', dotText({ origin: this.#origin(), seq: this.#copy.issued + 1 }), all, send)
  }

  /** Returns undefined if the record is not here or has expired. @throws {MessageTooLargeError} */
  write(key: RecordKey, writes: AttributeWrites, send?: WriteOptions): IssuedDelta | undefined {
    this.#copy.records.pack()
    const record = this.#copy.visible(key)
    if (record === undefined) return undefined
    const all = SmallMap.of(writes)
    checkLimits(all, record)
    return this.#issue('write', key, all, send)
  }

  /** Removes a record for good, whether this member holds it or not. */
  invalidate(key: RecordKey, last: AttributeWrites = NO_WRITES, send?: WriteOptions): IssuedDelta {
    return this.#issue('invalidate', key, SmallMap.of(last), send)
  }

  /** Expires a record. The expiry covers all accesses up to `expiredUpTo`; a later access shows the record again. */
  expire(key: RecordKey, expiredUpTo: AccessStamp): void {
    this.#copy.counters.expired++
    this.#issue('expire', key, NO_WRITES, {}, { limit: expiredUpTo })
  }

  /** Objects to an expiry, because this member knows a later access, which was `idleMs` ago. */
  renew(key: RecordKey, idleMs: number): void {
    this.#copy.counters.renewed++
    this.#issue('renew', key, NO_WRITES, {}, { idleMs })
  }

  #origin(): MemberId {
    if (this.#firstOrigin !== undefined) {
      this.#copy.origin = this.#firstOrigin()
      this.#firstOrigin = undefined
    }
    return this.#copy.origin
  }

  #issue(
    kind: DeltaKind,
    key: RecordKey,
    writes: DeltaWrites,
    options: WriteOptions = {},
    more?: Pick<Delta, 'limit' | 'idleMs'>,
  ): IssuedDelta {
    const { env, clock, records } = this.#copy
    // First, because a failed read of the disk must not use up a number.
    const isOnlyRead = kind === 'invalidate' && !records.isPassivated(key)
    const deps = (isOnlyRead ? records.recordView(key) : records.get(key))?.context ?? NO_CONTEXT
    const stamp = clock.stamp(env.clusterTime(), this.#origin(), ++this.#copy.issued)
    const delta: Delta =
      more === undefined ? { kind, key, stamp, deps, writes } : { kind, key, stamp, deps, writes, ...more }
    const encoded = encodeDelta(delta, env.room, options.ack)
    const { logout } = this.#copy
    if (!journalDelta(this.#copy, delta, encoded) && logout) logout.isJournaled = false
    frames.pinCount++
    try {
      // Send before merging: a delta that a local listener writes in response must be sent after this one.
      env.send('all', { kind: 'delta', delta, encoded }, options, options.settled)
    } finally {
      this.#merger.apply(delta, 'local', encoded)
      frames.pinCount--
    }
    return { key, dot: stamp, stamp, bytes: bytesOf(encoded) }
  }
}
