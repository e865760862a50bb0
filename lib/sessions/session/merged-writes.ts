import { SmallMap } from '../../base/collections/small-map.js'
import { InvalidStateError, SessionOvertakenError } from '../../base/errors.js'
import type { DeltaWrites } from '../../replication/model/delta.js'
import { isAttribute } from './attribute-scope.js'
import type { MergeFunction } from './merge-strategy.js'
import type { Session } from './session.js'
import type { SessionCodec } from './session-codec.js'
import { sameBytes } from './session-delta.js'
import { temporary } from './temporary.js'

/** What a commit writes after merging. */
export interface Merged {
  readonly writes: DeltaWrites
  /** The values returned by the merge function, by stored name. */
  readonly values?: ReadonlyMap<string, unknown>
}

/** For `last-write`: if the view changed any attribute, writes all its attributes and removes all others. */
export function wholeView(session: Session, writes: DeltaWrites, current: Iterable<string>): Merged {
  const { pendingDelta: delta } = session
  const { scope } = delta
  if (![...writes.keys()].some(name => scope.name(name) !== undefined)) return { writes }
  const all = new SmallMap(writes)
  for (const stored of delta.stored()) {
    const bytes = delta.base(stored)
    if (scope.name(stored) !== undefined && bytes !== undefined && !all.has(stored)) all.set(stored, bytes)
  }
  for (const stored of current) if (scope.name(stored) !== undefined && !all.has(stored)) all.set(stored, undefined)
  return { writes: all }
}

/** Calls the merge function for each attribute that another request changed after the view was opened. */
export function mergedBy(
  merge: MergeFunction,
  session: Session,
  writes: DeltaWrites,
  current: (stored: string) => Uint8Array | undefined,
  codec: SessionCodec,
): Merged {
  const { pendingDelta: delta } = session
  const values = new Map<string, unknown>()
  const all = new SmallMap(writes)
  const decode = (bytes: Uint8Array | undefined): unknown => (bytes === undefined ? undefined : codec.decode(bytes))
  for (const [stored, mine] of writes) {
    const name = delta.scope.name(stored)
    const [base, theirs] = [delta.base(stored), current(stored)]
    if (name === undefined || sameBytes(base, theirs) || delta.kept?.has(stored) === true) continue
    if (sameBytes(mine, base)) {
      // The view did not change it. It is only in the list because `detect` lists everything.
      all.delete(stored)
      continue
    }
    const value = merge(name, { base: decode(base), mine: decode(mine), theirs: decode(theirs) })
    if (value instanceof Promise) throw new InvalidStateError('a merged value', 'a promise')
    values.set(stored, value)
    all.set(stored, value === undefined ? undefined : delta.encoded(stored, value))
  }
  return { writes: all, values }
}

/**
 * Returns the attributes that a commit can write if the process was paused after the view was opened. Other members may have
 * written during the pause. The stamps of this commit are later, so it would wrongly replace their values.
 *
 * @param current - returns the present value of an attribute. Undefined if this member does not know the present values
 * @throws {SessionOvertakenError} if another member has changed an attribute that this view changed. Also if this member cannot
 *   tell whether one has
 */
export function unlessOvertaken(
  session: Session,
  writes: DeltaWrites,
  current: ((stored: string) => Uint8Array | undefined) | undefined,
): DeltaWrites {
  const { pendingDelta: delta } = session
  // Equal values count as a conflict too: if two requests both count from 5 to 6, one of them is lost.
  const isNewer = (name: string): boolean => !current || !sameBytes(current(name), delta.base(name))
  const newer = [...writes.keys()].filter(name => isAttribute(name) && isNewer(name))
  if (newer.length === 0) return writes
  const names = newer.filter(name => !sameBytes(writes.get(name), delta.base(name)))
  if (names.length > 0) throw temporary(new SessionOvertakenError(session.id, delta.scope.names(names)))
  // The view did not change the others. They are only in the list because `detect` lists everything.
  return new SmallMap([...writes].filter(([name]) => !newer.includes(name)))
}
