import { Buffer } from 'node:buffer'
import type { Random } from '../../../base/runtime/runtime.js'
import { attempt } from '../files/file-errors.js'
import { type FileStatus, isSameFile } from '../files/file-system.js'
import type { JournalFolder } from './journal-folder.js'
import { encodeEntry, MARKER_BYTES } from './journal-format.js'

/** One journal that this process has begun. */
export class JournalFile {
  /** False if it ends with a part of an entry, which would look like damage once another entry follows. */
  isIntact = true
  readonly #folder: JournalFolder
  readonly #marker: Buffer
  readonly #path: string
  readonly #fd: number
  /** What was first found under its name. */
  #status: FileStatus | undefined
  #bytes = 0
  #syncedBytes = 0
  #syncing: Promise<unknown> | undefined

  /** Throws the errors of the file system. */
  constructor(folder: JournalFolder, random: Random) {
    this.#folder = folder
    this.#marker = Buffer.from(random.bytes(MARKER_BYTES))
    this.#path = folder.fileOf(this.#marker)
    folder.make()
    this.#fd = folder.fs.open(this.#path, 'wx')
  }

  /** Only while it is `open` will a reader find all its entries. Throws the errors of the file system. */
  get state(): 'open' | 'sealed' | 'replaced' {
    const status = this.#folder.fs.stat(this.#path)
    if (status === undefined) return 'sealed'
    this.#status ??= status
    return isSameFile(status, this.#status) ? 'open' : 'replaced'
  }

  /** Returns the size of the entry. Throws the errors of the file system. */
  append(pieces: readonly Uint8Array[]): number {
    const { fs } = this.#folder
    const entry = encodeEntry(this.#marker, pieces)
    try {
      fs.write(this.#fd, entry, this.#bytes)
    } catch (error) {
      this.isIntact = false
      attempt(() => {
        fs.truncate(this.#fd, this.#bytes)
        this.isIntact = true
      })
      throw error
    }
    this.#bytes += entry.length
    return entry.length
  }

  get isSynced(): boolean {
    return this.#syncedBytes === this.#bytes
  }

  /** Resolves as `FileSystem.sync` does. Only one runs at a time, so that a slow disk does not occupy all threads. */
  sync(): Promise<unknown> {
    this.#syncing ??= this.#sync().finally(() => (this.#syncing = undefined))
    return this.#syncing
  }

  /** As `sync`, but it also covers the entries that a running sync has missed. */
  async syncAll(): Promise<unknown> {
    return (await this.#syncing) || (!this.isSynced && (await this.sync()))
  }

  close(): void {
    if (this.#syncing === undefined) attempt(() => this.#folder.fs.close(this.#fd))
    else void this.#syncing.then(() => this.close())
  }

  async #sync(): Promise<unknown> {
    const bytes = this.#bytes
    const error = (await this.#folder.fs.sync(this.#fd)) || (this.#syncedBytes === 0 && (await this.#folder.sync()))
    if (!error) this.#syncedBytes = bytes
    return error
  }
}
