import { Buffer } from 'node:buffer'
import path from 'node:path'
import type { Timer } from '../../../../base/runtime/runtime.js'
import { inTime } from '../../../../base/runtime/time-limit.js'
import type { StorageHost, StoredTable, TableStorage } from '../../../../state/sync/table-storage.js'
import { attempt } from '../files/file-errors.js'
import { contentOf, type FileSystem, namesIn, syncFolderNow, withFile } from '../files/file-system.js'
import { OLD_TABLES, TABLES } from '../level-folder.js'
import { setTablesAside } from './old-tables.js'
import { TableFiles } from './table-files.js'
import { TableOnDisk, type TableOnDiskDeps } from './table-on-disk.js'

/** A process that has a table open writes the time to this file in the table's folder. */
const USED = 'used'
const USED_EVERY_MS = 60_000
/** So long after its start, the holder warns of tables that no process has opened. */
const UNUSED_AFTER_MS = 3 * USED_EVERY_MS
/** A table that is opened late still gives the other hosts this long to open it too. */
const AWAIT_MIN_MS = 1_000
/** A disk that needs longer for the last syncs hangs. */
const LAST_SYNCS_MS = 30_000

interface TablesDeps extends Omit<TableOnDiskDeps, 'name' | 'files' | 'awaitUntilMs' | 'used' | 'lastSyncs'> {
  /** The folder of `persist`. */
  readonly root: string
  readonly fs: FileSystem
  readonly awaitMembersMs: number
}

/** The maps and counters in a `persist` folder. Each has a subfolder, which only the processes that have it open read and write. */
export class Tables implements TableStorage {
  readonly #deps: TablesDeps
  readonly #root: string
  /** The wait for other hosts overlaps with that of the sessions. */
  readonly #awaitUntilMs: number
  readonly #lastSyncs = new Set<Promise<void>>()
  #timer: Timer | undefined

  constructor(deps: TablesDeps) {
    this.#deps = deps
    this.#root = path.join(deps.root, TABLES)
    this.#awaitUntilMs = deps.clock.monotonic() + deps.awaitMembersMs
  }

  open(name: string, host: StorageHost): StoredTable {
    const { clock, awaitMembersMs, fs } = this.#deps
    const files = new TableFiles(fs, this.#root, folderNameOf(name))
    const awaitUntilMs = Math.max(this.#awaitUntilMs, clock.monotonic() + Math.min(AWAIT_MIN_MS, awaitMembersMs))
    let usedAtMs = -Infinity
    const used = (): void => {
      if (clock.monotonic() < usedAtMs + USED_EVERY_MS) return
      // The folder is missing until the first write.
      attempt(() => {
        withFile(fs, path.join(files.journals.path, USED), 'w', fd => fs.write(fd, Buffer.from(`${clock.wall()}`), 0))
        usedAtMs = clock.monotonic()
      })
    }
    return new TableOnDisk({ ...this.#deps, name, files, awaitUntilMs, used, lastSyncs: this.#lastSyncs }, host)
  }

  async whenSynced(): Promise<void> {
    const { clock, health } = this.#deps
    // It must not poll, because no timer keeps a member's process alive once its sockets are closed.
    await inTime(clock, Promise.all(this.#lastSyncs), LAST_SYNCS_MS)
    if (this.#lastSyncs.size === 0) return
    health.warn(
      `It has not synced the journals within ${LAST_SYNCS_MS / 1_000} s. A power loss can lose the last changes`,
    )
  }

  warnIfStored(name: string): void {
    const folder = folderNameOf(name)
    if (attempt(() => this.#deps.fs.stat(path.join(this.#root, folder))) === undefined) return
    const risk = `It has ${name}, but this process opens that without the option persist, so keys that it deletes can return later`
    this.#deps.health.warn(`${risk}. Pass persist: true, or delete ${path.join(TABLES, folder)} once no process does`)
  }

  /**
   * The holder calls it when it has read the database. Unless that was last written together with the tables, keys may have been
   * deleted since, and would come back. Throws the errors of the file system.
   */
  adopt(areValid: boolean): void {
    const { clock, fs, root, health } = this.#deps
    this.#timer ??= clock.setTimer(UNUSED_AFTER_MS, () => attempt(() => this.#warnOfUnused()))
    // Now, so that no process of another user makes it.
    attempt(() => {
      if (fs.stat(this.#root) !== undefined) return
      fs.makeFolder(this.#root)
      syncFolderNow(fs, root)
    })
    if (areValid) return
    // The tables that are open here must be stored again.
    this.#deps.watch.count++
    const moved = setTablesAside(this.#deps)
    if (moved.length === 0) return
    const why = 'its database was too old, missing, damaged, or written by an earlier release'
    health.warn(
      `The stored keys of ${moved.map(nameOf).join(', ')} are set aside in ${OLD_TABLES}, because ${why}. Running members store ` +
        'theirs again. Otherwise see "Restoring old maps" in lib/docs/backends/disk.md. Those steps can undo deletes',
    )
  }

  close(): void {
    this.#timer?.cancel()
  }

  #warnOfUnused(): void {
    const { clock, fs, health } = this.#deps
    for (const folder of namesIn(fs, this.#root)) {
      const usedAtMs = Number(attempt(() => String(contentOf(fs, path.join(this.#root, folder, USED)))) ?? 0)
      if (clock.wall() - usedAtMs <= UNUSED_AFTER_MS - USED_EVERY_MS) continue
      const remedy = `If it is not needed any more, delete ${path.join(TABLES, folder)}`
      health.warn(
        `It has ${nameOf(folder)}, which no process of this host has opened with the option persist. ${remedy}`,
      )
    }
  }
}

/** Some file systems ignore the case of letters, or refuse a colon. */
function folderNameOf(name: string): string {
  return name.replace(':', '=').replace(/[^\da-z_=-]/g, character => `%${character.charCodeAt(0).toString(16)}`)
}

function nameOf(folder: string): string {
  return folder.replace(/%([\da-f]{2})/g, (_, code) => String.fromCharCode(Number.parseInt(code, 16))).replace('=', ':')
}
