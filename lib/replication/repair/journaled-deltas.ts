import { ProtocolError, SessionUnavailableError } from '../../base/errors.js'
import { FieldReader } from '../../channel/wire/protobuf-reader.js'
import type { LocalCopy } from '../copy/local-copy.js'
import type { Merger } from '../copy/merger.js'
import { decodeMessage, isDelta } from '../messages/message-codec.js'
import { OnDisk } from '../messages/messages.js'
import type { Delta } from '../model/delta.js'
import type { SeenSet } from '../model/seen-set.js'
import { compareStamps } from '../model/stamp.js'

/** What is left of some journals after a merge. */
interface MergeResult {
  /** Entries that build on changes which this copy lacks. Another host may still bring these. */
  readonly waiting: readonly Uint8Array[]
  /** How many entries are no deltas. */
  readonly unreadable: number
}

/** Connects a copy with the journals of its folder. Each entry is a delta as it was sent, so it has its original dot and stamp. */
export class JournaledDeltas {
  readonly #copy: LocalCopy
  readonly #merger: Merger

  constructor(copy: LocalCopy, merger: Merger) {
    this.#copy = copy
    this.#merger = merger
  }

  /** Whether this member has no journal, and a database of the group may have the records. A logout must then wait for the databases. */
  get needsDatabase(): boolean {
    return this.#copy.journal === undefined && this.#copy.onDisk === OnDisk.any
  }

  /** Runs a logout, whose deltas may use the room that is reserved for logouts. Without a journal, it counts as journaled. */
  asLogout<T>(logOut: () => T): { readonly result: T; readonly isJournaled: boolean } {
    const copy = this.#copy
    const outer = copy.logout
    const logout = outer ?? { isJournaled: true }
    copy.logout = logout
    try {
      return { result: logOut(), isJournaled: logout.isJournaled }
    } finally {
      copy.logout = outer
    }
  }

  /** The entries that end a record. */
  logoutsIn(entries: Iterable<Uint8Array>): Uint8Array[] {
    return [...entries].filter(entry => deltaOf(entry)?.kind === 'invalidate')
  }

  /** An entry that is older than `keepMs` and cannot be merged is given up. */
  merge(entries: Iterable<Uint8Array>, keepMs: number): MergeResult {
    const copy = this.#copy
    const unseen: [Delta, Uint8Array][] = []
    let unreadable = 0
    for (const entry of entries) {
      const delta = deltaOf(entry, copy.seen)
      if (delta === undefined) unreadable++
      else if (delta !== null) unseen.push([delta, entry])
    }
    // A delta has a later stamp than those it builds on, whichever journal has them.
    unseen.sort(([a], [b]) => compareStamps(a.stamp, b.stamp))
    const waiting: Uint8Array[] = []
    for (const [delta, entry] of unseen) {
      const ageMs = Math.max(0, copy.env.clusterTime() - delta.stamp.wallMs)
      if (!this.#apply(delta, entry, ageMs) && ageMs < keepMs) waiting.push(entry)
    }
    return { waiting, unreadable }
  }

  #apply(delta: Delta, entry: Uint8Array, ageMs: number): boolean {
    const copy = this.#copy
    copy.clock.trust(delta.stamp.wallMs)
    try {
      return this.#merger.apply(delta, 'remote', [entry], ageMs) === 'done'
    } catch (error) {
      // The record is passivated, and cannot be read at present.
      if (error instanceof SessionUnavailableError) return false
      throw error
    } finally {
      copy.records.pack()
    }
  }
}

/** Null: the delta is in `seen`, as nearly all are. Only its dot is read then. */
function deltaOf(entry: Uint8Array, seen?: SeenSet): Delta | null | undefined {
  try {
    if (!isDelta(entry)) return undefined
    // After the kind of the message, the delta begins with its own kind, unless that is 0, then its origin and its number.
    const reader = new FieldReader(entry, 2)
    const end = reader.next(entry.length) && reader.nested()
    while (reader.next(end) === 1) reader.skip()
    if (seen?.has(reader.id(), reader.next(end) && reader.uint53())) return null
    const message = decodeMessage(entry)
    return message.kind === 'delta' ? message.delta : undefined
  } catch (error) {
    if (error instanceof ProtocolError) return undefined
    throw error
  }
}
