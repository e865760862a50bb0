import type { Clock } from '../base/runtime/runtime.js'
import type { OtherHosts } from './other-hosts.js'
import type { PersistedCopy } from './repair/persisted-copy.js'

/** Persists the records of one scope, so that they outlive the process. */
export interface RecordPersistence {
  /**
   * Puts the records of an earlier process into the copy, and then persists what changes there. The copy hears nothing from other
   * members until the promise resolves. Never rejects.
   */
  open(copy: PersistedCopy): Promise<void>
  /** Resolves with true when everything that the copy has now is persisted, or with false if that is not possible at present. */
  stored(): Promise<boolean>
  /** Stops persisting this scope, because the member does not own it any more. */
  drop(): void
}

/** Writes an image for the next start, and gives it up when `hasTime` returns false. Never rejects. */
export type ImageWrite = (hasTime: () => boolean) => Promise<void>

/** Where one member persists its records, for example on its disk. */
export interface MemberStorage {
  /** Names of the scopes that an earlier process has persisted, except those dropped since. Known once the first scope is open. */
  readonly persisted: ReadonlySet<string>
  /** Why changes cannot be persisted at present. Undefined: they can. */
  readonly problem?: string | undefined
  /** What else has gone wrong lately, such as a slow write. @internal */
  readonly health?: { readonly problem: string | undefined }
  /** Whether the records of an earlier process are still being read. */
  readonly isReading?: boolean
  /** Whether this process has the lock of a `persist` folder, and has found no records in it. @internal */
  readonly isNewFolder?: boolean
  /** Set by `close`, if the copy has a last image that is of use to the next start. @internal */
  readonly writeImage?: ImageWrite | undefined
  /** As `RecordPersistence.stored`, for all scopes. @internal */
  stored(): Promise<boolean>
  /** `hosts`: only for the scope that all members have. The storage asks them whether its records are outdated. */
  scope(name: string, hosts?: OtherHosts): RecordPersistence
  /** Warns if one of these scopes has records, because this member will not open them. Never rejects. */
  reportUnused(names: readonly string[]): Promise<void>
  /**
   * Persists the last changes, and stops. Never rejects. `isStoredByHolder`: asks the process that has a shared folder's lock.
   * `spentMs`: how long the member has been leaving.
   */
  close(isStoredByHolder?: () => Promise<boolean>, spentMs?: number): Promise<void>
}

/** Where members persist their sessions in addition to their memory. Pass it as `sessions.storage`. */
export interface SessionStorage {
  /** For `createCluster`. @internal */
  open(clock: Clock): MemberStorage
  /** Rejects with an InvalidOptionError. A client does not call it, and so needs no access to the folder. @internal */
  checkFolder?(): Promise<void>
}
