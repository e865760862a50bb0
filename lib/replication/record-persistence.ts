import type { Clock } from '../base/runtime/runtime.js'
import type { PersistedCopy } from './repair/persisted-copy.js'

/** Keeps the records of one scope for longer than the process lives. */
export interface RecordPersistence {
  /**
   * Puts the records of an earlier process into the copy, and then keeps what changes there. The copy hears nothing from other
   * members until the promise resolves. Never rejects.
   */
  open(copy: PersistedCopy): Promise<void>
  /** Resolves when everything is kept that the copy has now: true. False if that is not possible at present. */
  stored(): Promise<boolean>
  /** Keeps this scope no more, because the member does not hold it any more. */
  drop(): void
}

/** What one member keeps, for example on its disk. */
export interface MemberStorage {
  /** Names of the scopes that an earlier process has kept, without those dropped since. They are known when the first one is open. */
  readonly persisted: ReadonlySet<string>
  /** Why changes cannot be kept at present. Undefined: they can. */
  readonly problem?: string | undefined
  /** Whether the records of an earlier process are still being read. */
  readonly isReading?: boolean
  scope(name: string): RecordPersistence
  /** Warns if one of these scopes has records, because this member will not open them. Never rejects. */
  reportUnused?(names: readonly string[]): Promise<void>
  /** Keeps the last changes, and then no more. Never rejects. */
  close(): Promise<void>
}

/** Where members keep their sessions in addition to their memory. Pass it as `sessions.storage`. */
export interface SessionStorage {
  /** For `createCluster`. */
  open(clock: Clock): MemberStorage
}
