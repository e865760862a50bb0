import type { PersistedCopy } from '../../replication/repair/persisted-copy.js'
import type { ImageFile } from './image-file.js'
import type { ScopeHeader } from './scope-header.js'

/** How long a stop waits for a process that still has the database, and how long one may have it without a warning. */
export const PREDECESSOR_MS = 5_000

/** How far a process has got with the database. */
export interface DatabaseState {
  readonly isOpen: boolean
  /** Whether the copy has everything that the database has. */
  readonly isRead: boolean
  /** Whether a problem with the database was reported, and is not over. */
  readonly hasProblem: boolean
}

/** What a `Disk` must know about the other users of its folder: other processes, and files beside the database. */
export interface FolderPolicy {
  /** How long a start waits for the lock. */
  readonly startWaitMs: number
  /** What to report if an unexpected process has the lock. */
  readonly lockedByStranger: string
  /** Whether the folder has journals. Then a member that stops may leave its last changes to the process with the lock. */
  readonly hasJournals: boolean
  readonly image?: ImageFile
  /** Whether another process is known to have the lock, and to write for this one. */
  readonly isWrittenByPeer: boolean
  /** How long a stop waits for the lock, if the member has been leaving for `spentMs`. */
  stopWaitMs(spentMs: number): number
  /** `isReloading`: another process of this server runs. */
  mayBeLockedByPeer(isReloading: boolean): boolean
  /** Called before a copy is restored. */
  begin(copy: PersistedCopy, state: () => DatabaseState): void
  /** Called when the copy has the database with this header. `inFile` may be an emptied one. @throws {PersistedFileError} */
  adopt(copy: PersistedCopy, header: ScopeHeader | undefined, inFile: ScopeHeader | undefined): void
  /** Called when the database is a new one, or another process has written it. */
  release(): void
  /** Called before each write. If it returns a function, a header must be written, and that function is called afterwards. */
  beforeWrite(isLast: boolean): (() => void) | undefined
  /** Called about once a second. */
  check(): void
  close(): void
}

/** The folder of `diskStorage`. Only in a reload does another process have it, and that one stops after this one has started. */
export const OWN_FOLDER: FolderPolicy = {
  startWaitMs: 300,
  lockedByStranger: 'Another process uses it',
  hasJournals: false,
  isWrittenByPeer: false,
  stopWaitMs: () => PREDECESSOR_MS,
  mayBeLockedByPeer: isReloading => isReloading,
  begin() {},
  adopt() {},
  release() {},
  beforeWrite: () => undefined,
  check() {},
  close() {},
}
