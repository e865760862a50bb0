import { existsSync, fsync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import type { Clock, Random, Timer } from '../../../../base/runtime/runtime.js'
import type { StorageHost, StoredTable, TableStorage } from '../../../../state/sync/table-storage.js'
import { namesIn } from '../journal/journal-folder.js'
import type { Reserve } from '../journal/reserve.js'
import { PRIVATE_FILE, TABLES } from '../level-folder.js'
import { type Sync, TableFiles } from './table-files.js'
import { type TableAccess, TableOnDisk } from './table-on-disk.js'

/** A process that has a table open writes the time to this file in the table's folder. */
const USED = 'used'
const USED_EVERY_MS = 60_000
/** So long after its start, the holder warns of tables that no process has opened. */
const UNUSED_AFTER_MS = 3 * USED_EVERY_MS
/** A table that is opened late still gives the other hosts this long to open it too. */
const AWAIT_MIN_MS = 1_000

/** Where the tables of a `persist` folder are. */
export interface TablePlace {
  /** The folder of `persist`. */
  readonly root: string
  /** Default: `fsync`. A simulation cannot wait for the real one. */
  readonly sync?: Sync
}

interface TablesDeps extends TablePlace {
  readonly clock: Clock
  readonly random: Random
  readonly reserve: Reserve
  readonly awaitMembersMs: number
  folderId(): string | undefined
  access(): TableAccess
  warn(text: string): void
}

/** The maps and counters in a `persist` folder. Each has a subfolder, which only the processes that have it open read and write. */
export class Tables implements TableStorage {
  readonly #deps: TablesDeps
  readonly #root: string
  /** The wait for other hosts overlaps with that of the sessions. */
  readonly #awaitUntilMs: number
  #timer: Timer | undefined

  constructor(deps: TablesDeps) {
    this.#deps = deps
    this.#root = path.join(deps.root, TABLES)
    this.#awaitUntilMs = deps.clock.monotonic() + deps.awaitMembersMs
  }

  open(name: string, host: StorageHost): StoredTable {
    const { clock, awaitMembersMs, sync = syncFile } = this.#deps
    const files = new TableFiles(this.#root, folderNameOf(name))
    const awaitUntilMs = Math.max(this.#awaitUntilMs, clock.monotonic() + Math.min(AWAIT_MIN_MS, awaitMembersMs))
    let usedAtMs = -Infinity
    const used = (): void => {
      if (clock.monotonic() < usedAtMs + USED_EVERY_MS) return
      // The folder is missing until the first write.
      const write = (): void =>
        writeFileSync(path.join(files.journals.path, USED), `${clock.wall()}`, { mode: PRIVATE_FILE })
      if (succeeds(write)) usedAtMs = clock.monotonic()
    }
    return new TableOnDisk({ ...this.#deps, name, files, sync, awaitUntilMs, used }, host)
  }

  warnIfStored(name: string): void {
    const folder = folderNameOf(name)
    if (!existsSync(path.join(this.#root, folder))) return
    const risk = `It has ${name}, but this process opens that without the option persist, so keys that it deletes can return later`
    this.#deps.warn(`${risk}. Pass persist: true, or delete ${path.join(TABLES, folder)} once no process does`)
  }

  /**
   * The holder calls it when it has read the database. Unless that was last written together with the tables, keys may have been
   * deleted since, and would come back. Throws the errors of the file system.
   */
  adopt(areValid: boolean): void {
    const { clock, warn } = this.#deps
    this.#timer ??= clock.setTimer(UNUSED_AFTER_MS, () => succeeds(() => this.#warnOfUnused()))
    if (areValid) return
    const stored = namesIn(this.#root)
    rmSync(this.#root, { recursive: true, force: true, maxRetries: 3 })
    if (stored.length === 0) return
    const why = 'an earlier release has used the folder since, or its database was missing, too old or damaged'
    warn(
      `The stored keys of ${stored.map(nameOf).join(', ')} are discarded, because ${why}. Running members store theirs again`,
    )
  }

  close(): void {
    this.#timer?.cancel()
  }

  #warnOfUnused(): void {
    const { clock, warn } = this.#deps
    for (const folder of namesIn(this.#root)) {
      let usedAtMs = 0
      succeeds(() => (usedAtMs = Number(readFileSync(path.join(this.#root, folder, USED), 'utf8'))))
      if (clock.wall() - usedAtMs <= UNUSED_AFTER_MS - USED_EVERY_MS) continue
      const remedy = `If it is not needed any more, delete ${path.join(TABLES, folder)}`
      warn(`It has ${nameOf(folder)}, which no process of this host has opened with the option persist. ${remedy}`)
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

function syncFile(fd: number): Promise<unknown> {
  return new Promise(resolve => fsync(fd, resolve))
}

function succeeds(work: () => unknown): boolean {
  try {
    work()
    return true
  } catch {
    return false
  }
}
