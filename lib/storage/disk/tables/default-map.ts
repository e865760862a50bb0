import type { Buffer } from 'node:buffer'
import { isEarlierServer, type StorageHost, type StoredTable } from '../../../state/sync/table-storage.js'
import { type TableAccess, TableOnDisk, type TableOnDiskDeps } from './table-on-disk.js'

/**
 * Persists a map that has no option `persist`. Release 0.9.0 keeps such a map only in memory, so files could miss its deletes, and
 * bring the keys back after a restart. Beside a server of that release, the map is therefore not stored, and its files count as outdated.
 */
export class DefaultMap implements StoredTable {
  readonly #deps: TableOnDiskDeps
  readonly #host: StorageHost
  readonly #setAside: () => void
  /** Undefined while the map is not stored. */
  #stored: TableOnDisk | undefined
  #hasChecked = false
  #isClosed = false

  /** `setAside` takes the files away, and throws the errors of the file system. */
  constructor(deps: TableOnDiskDeps, host: StorageHost, setAside: () => void) {
    this.#deps = { ...deps, access: () => this.#checked(deps.access()) }
    this.#host = host
    this.#setAside = setAside
    if (this.#mayStore) this.#stored = new TableOnDisk(this.#deps, host)
  }

  get folder(): string | undefined {
    return this.#stored?.folder
  }

  get isReading(): boolean {
    return this.#stored?.isReading === true
  }

  get isWaiting(): boolean {
    return this.#stored?.isWaiting === true
  }

  get isUnread(): boolean {
    return this.#stored?.isUnread === true
  }

  get hasUnstored(): boolean {
    return this.#stored?.hasUnstored === true
  }

  awaitsFolders(): boolean {
    return this.#stored?.awaitsFolders() === true
  }

  append(rows: Buffer, isUrgent: boolean): boolean {
    return this.#stored?.append(rows, isUrgent) ?? true
  }

  changed(): void {
    this.#stored?.changed()
  }

  readAgain(): void {
    this.#stored?.readAgain()
  }

  tick(): void {
    this.#follow()
    this.#stored?.tick()
  }

  flush(): boolean | undefined {
    this.#follow()
    if (this.#stored !== undefined) return this.#stored.flush()
    // The last earlier server has just left, and its lock is changing hands.
    return this.#mayStore && this.#deps.access() === 'pending' ? false : undefined
  }

  close(): void {
    this.#follow()
    this.#isClosed = true
    this.#stored?.close()
  }

  get #mayStore(): boolean {
    return !this.#host.peers.members.values().some(isEarlierServer)
  }

  #follow(): void {
    const mayStore = this.#mayStore
    if (this.#isClosed || mayStore === (this.#stored !== undefined)) return
    const read = (): void => {
      this.#host.read()
      // Peers rely on what each process has said about its folder.
      this.#host.peers.askSome(() => true, 0)
    }
    if (!mayStore) {
      this.#stored?.close()
      this.#stored = undefined
      this.#hasChecked = false
      this.#deps.use.markOutdated()
      read()
    } else if (this.#deps.access() === 'usable') this.#stored = new TableOnDisk(this.#deps, { ...this.#host, read })
  }

  /** The holder marks outdated files before it allows their use. */
  #checked(access: TableAccess): TableAccess {
    if (access !== 'usable' || this.#hasChecked) return access
    try {
      if (this.#deps.use.isOutdated) this.#setAside()
    } catch {
      return 'unusable'
    }
    this.#hasChecked = true
    return access
  }
}
