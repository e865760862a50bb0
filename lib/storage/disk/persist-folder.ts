import path from 'node:path'
import type { Random } from '../../base/runtime/runtime.js'
import { JITTER_MS } from '../../base/runtime/scheduler.js'
import type { PersistedCopy } from '../../replication/repair/persisted-copy.js'
import type { FolderAccess, SharedFolder } from '../../replication/repair/shared-folder.js'
import type { WithTables } from '../../state/sync/table-storage.js'
import { Disk, type DiskDeps } from './disk.js'
import { DiskHealth } from './disk-health.js'
import { attempt, messageOf } from './files/file-errors.js'
import { type FileSystem, namesIn } from './files/file-system.js'
import { ReplacementWatch } from './files/replacement-watch.js'
import type { DatabaseState, FolderPolicy } from './folder-policy.js'
import { ImageFile } from './image-file.js'
import { JournalFolder } from './journal/journal-folder.js'
import { Journals } from './journal/journals.js'
import { Reserve } from './journal/reserve.js'
import { IDENTITY, isStorageName } from './level-folder.js'
import { PersistedFileError } from './persisted-file.js'
import type { ScopeHeader } from './scope-header.js'
import type { TableAccess } from './tables/table-on-disk.js'
import { Tables } from './tables/tables.js'

/** How long a member that leaves asks the holder. Its journal has what that process does not take. */
const HOLDER_MS = 3_000
/** How often the holder merges the journals, so that they stay short. */
const JOURNALS_MS = 1_000
const LOCKED_BY_STRANGER =
  'A process that is no reachable member uses it. Stop that process (on Linux, lslocks shows its pid), ' +
  'or run "tribeline doctor" to see why it is not found'

interface PersistFolderDeps extends DiskDeps {
  readonly root: string
  readonly fs: FileSystem
  readonly random: Random
  /** Tests set low ones; see `JournalWriter` and `Reserve`. */
  readonly journalBytesMax?: number | undefined
  readonly reserveBytes?: number
  /** Undefined until it could be read. */
  folderId(): string | undefined
}

/** The storage of one process in a `persist` folder. */
export function openPersistFolder(deps: PersistFolderDeps): Disk & WithTables {
  const health = new DiskHealth(deps)
  const folder = new PersistFolder({ ...deps, fs: health.timed(deps.fs) }, health)
  return Object.assign(new Disk(deps, health, folder), { tables: folder.tables })
}

/**
 * The rules for a folder that the processes of a host share. Each appends to its own journal, and reads and writes the tables. The one
 * with the lock, the holder, writes the database for all, and decides whether the journals and tables still belong to it.
 */
class PersistFolder implements FolderPolicy {
  readonly startWaitMs = 0
  readonly lockedByStranger = LOCKED_BY_STRANGER
  readonly hasJournals = true
  readonly tables: Tables
  readonly image: ImageFile
  readonly #deps: PersistFolderDeps
  readonly #health: DiskHealth
  readonly #journals: Journals
  readonly #watch: ReplacementWatch
  /** Both are set when the folder's only scope opens. */
  #members: SharedFolder | undefined
  #state: (() => DatabaseState) | undefined
  #mergeAtMs = 0

  constructor(deps: PersistFolderDeps, health: DiskHealth) {
    const { root, fs, clock, random, options, folderId, journalBytesMax: bytesMax } = deps
    const folder = new JournalFolder(fs, root)
    const shared = { clock, random, health, bytesMax, reserve: new Reserve(folder, random, deps.reserveBytes) }
    const hasHolder = (): boolean => this.#members?.isHolder === true || this.isWrittenByPeer
    this.#deps = deps
    this.#health = health
    this.image = new ImageFile(folder, clock)
    this.#watch = new ReplacementWatch(fs, path.join(root, IDENTITY), () => health.replaced())
    this.#journals = new Journals({ ...shared, folder, hasHolder, keepMs: options.startupClearAfterMs })
    this.tables = new Tables({
      ...shared,
      ...options,
      root,
      fs,
      folderId,
      watch: this.#watch,
      access: () => this.#tableAccess,
      isHeldByPeer: () => this.isWrittenByPeer,
    })
  }

  get isWrittenByPeer(): boolean {
    return this.#members?.holder !== undefined
  }

  stopWaitMs(spentMs: number): number {
    return HOLDER_MS - spentMs
  }

  mayBeLockedByPeer(): boolean {
    return this.#members?.mayBeHeldByPeer === true
  }

  begin({ folder }: PersistedCopy, state: () => DatabaseState): void {
    const { fs, root, folderId, options } = this.#deps
    const isEmpty = attempt(() => namesIn(fs, root).every(name => name === IDENTITY || !isStorageName(name))) === true
    const access = (): FolderAccess => {
      const { isOpen, isRead, hasProblem } = state()
      return {
        id: folderId(),
        isEmpty,
        isHolder: isOpen,
        hasCheckedTables: isOpen && isRead,
        isPending: !isRead && !hasProblem,
      }
    }
    this.#members = folder
    this.#state = state
    this.check()
    folder.begin(access, options.awaitMembersMs, {
      append: (delta, isLogout) => this.#journals.append(delta, isLogout),
      mergeJournals: () => void (state().isOpen && this.#journals.merge()),
      cloned: name =>
        this.#health.warn(
          `${name} has a copy of this folder, so neither host waits for the other's sessions after a stop. ` +
            `Stop the processes of one host, delete the file ${IDENTITY} in its folder, and start them again`,
        ),
    })
  }

  adopt(copy: PersistedCopy, header: ScopeHeader | undefined, inFile: ScopeHeader | undefined): void {
    this.image.remove()
    try {
      this.tables.adopt(inFile?.hasJournals === true, inFile?.earlierWriter)
      this.#journals.adopt(copy.journaled, header)
    } catch (error) {
      // The database is intact, so it must not be put aside.
      throw new PersistedFileError('unusable', `Old journals or tables cannot be removed (${messageOf(error)})`, error)
    }
  }

  release(): void {
    this.#journals.release()
  }

  /** The next header makes the merged journals unnecessary. */
  beforeWrite(isLast: boolean): (() => void) | undefined {
    const nowMs = this.#deps.clock.monotonic()
    if (isLast || nowMs >= this.#mergeAtMs) {
      this.#mergeAtMs = nowMs + JOURNALS_MS - JITTER_MS
      this.#journals.merge()
    }
    const { merged } = this.#journals
    return merged.length === 0 ? undefined : () => this.#journals.remove(merged)
  }

  check(): void {
    this.#watch.check()
    // The database may need its room.
    if (this.#state?.().hasProblem === true) this.image.remove()
  }

  close(): void {
    this.#journals.close()
    this.tables.close()
    this.#watch.close()
  }

  get #tableAccess(): TableAccess {
    if (this.#members?.hasCheckedTables === true) return 'usable'
    const holder = this.#members?.holder?.folder
    if (!holder) return this.#state?.().hasProblem === true ? 'unusable' : 'pending'
    return holder.hasCheckedTables ? 'usable' : 'pending'
  }
}
