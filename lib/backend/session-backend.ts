import type { RecordKey } from '../replication/model/record-key.js'
import type { RecordChange, RecordStore } from '../replication/model/record-store.js'
import type { Dot } from '../replication/model/stamp.js'
import type { HandOverReport } from '../replication/repair/hand-over.js'
import type { Freshness } from '../replication/repair/stall-fence.js'
import type { ScopeStats } from '../replication/replica-scope.js'
import type { StoredReceipt } from '../replication/stored-writes.js'

/**
 * The result of bringing a record here. `here`: it is in the store. `gone`, `none`: there is no such record. `stale`: no
 * member that can know has answered, and the store still has an old state of the record. `old`: the same, but it can be
 * changed, because changes are merged later. `busy`: there is not even an old state.
 */
export type LoadOutcome = 'here' | 'gone' | 'none' | 'stale' | 'old' | 'busy'

/** Adds a listener for every change of a store. Returns a function that removes it. */
export type OnChange = (listener: (change: RecordChange) => void) => () => void

/** Where a member keeps its records: as a copy of all of them, or only of some. */
export interface SessionBackend {
  readonly store: RecordStore
  readonly freshness: Freshness
  /**
   * Resolves when everything is here that this member should have. Rejects with an InvalidOptionError if it must not stay,
   * because its options differ from those of the other members.
   */
  readonly ready: Promise<void>
  readonly onChange: OnChange
  /**
   * Brings a record here, by the text that decides where it lies. `seen`: writes that the client knows of. Undefined if
   * there is nothing to wait for. While this method is missing, all records are here.
   */
  readonly load: ((text: string, seen: readonly Dot[]) => Promise<LoadOutcome> | undefined) | undefined
  /** Only if the records are kept for longer than the members live. */
  readonly stored?: StoredReceipt | undefined
  /** Changes a random id so that it leads to the right members. `key`: the record that gets it, if it is stored. */
  placedId(id: string, key: RecordKey | undefined): string
  /** From now on this member learns when the record ends, wherever it lies. */
  watch(key: RecordKey): void
  stats(): ScopeStats
  /** Waits until other members have everything that only this member has, for `timeoutMs` at most. Never rejects. */
  handOver(timeoutMs: number, signal?: AbortSignal): Promise<HandOverReport>
  /** Resolves when the last changes are kept, if they are kept anywhere else. */
  close(): Promise<void> | void
}

/** Passes each change on to any number of listeners. */
export class ChangeListeners {
  readonly #all = new Set<(change: RecordChange) => void>()
  readonly add: OnChange = listener => {
    this.#all.add(listener)
    return () => this.#all.delete(listener)
  }
  readonly tell = (change: RecordChange): void => {
    for (const listener of this.#all) listener(change)
  }
}
