import { type ReadonlySmallMap, SmallMap } from '../../base/collections/small-map.js'
import type { MemberId } from '../../channel/membership/member.js'
import type { RecordKey } from './record-key.js'
import type { AccessStamp, Stamp } from './stamp.js'

/** What a delta does. `renew` writes nothing: it objects to an expiry. */
export type DeltaKind = 'create' | 'write' | 'renew' | 'invalidate' | 'expire'

/** For each origin, the number of the last delta that a record contains. */
export type Context = readonly (readonly [origin: MemberId, seq: number])[]

/** The number of an origin's last delta in a context, or 0 if there is none. */
export function lastOf(context: Context, origin: MemberId): number {
  for (const dot of context) if (dot[0] === origin) return dot[1]
  return 0
}

/** The attributes that one delta writes. Code that runs for every write reads them by place, which is faster. */
export type DeltaWrites = ReadonlySmallMap<Uint8Array | undefined>

/** One write to one record. It is merged whole or not at all, and all its attributes get its stamp. */
export interface Delta {
  readonly kind: DeltaKind
  readonly key: RecordKey
  /** When it was written, by which origin, and under which number. */
  readonly stamp: Stamp
  /** The context of the record before the write. The delta is merged only into a record that contains all of it. */
  readonly deps: Context
  readonly writes: DeltaWrites
  /** Only with `expire`: the last access that the expiry knew of. A later access shows the record again. */
  readonly limit?: AccessStamp
  /** Only with `renew`, which is no access itself: how long before its stamp the record was last accessed. */
  readonly idleMs?: number
  /**
   * If true, the memory of the values is used again after the call, so code that keeps a value must copy it. This is so
   * for received deltas.
   */
  readonly isLent?: boolean
}

/** An attribute as members store it. A removed attribute keeps its stamp and has no value. */
export interface AttributeState {
  readonly stamp: Stamp
  readonly value?: Uint8Array | undefined
}

/** A whole record, as it is sent to another member. It can be an expired one. */
export interface RecordSnapshot {
  readonly key: RecordKey
  readonly attributes: readonly (readonly [name: string, state: AttributeState])[]
  readonly context: Context
  readonly access: AccessStamp
  /** Time since the last access, in milliseconds, by the monotonic clock of the sender. */
  readonly ageMs: number
  /** The last access that an expiry has judged as too old, or NEVER if there was no expiry. */
  readonly limit: AccessStamp
}

/** The context of a record that contains no delta. */
export const NO_CONTEXT: Context = []

/** For a delta that writes no attribute. */
export const NO_WRITES: DeltaWrites = new SmallMap()
