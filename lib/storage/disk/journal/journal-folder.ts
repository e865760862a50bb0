import { Buffer } from 'node:buffer'
import path from 'node:path'
import { attempt, kindOf } from '../files/file-errors.js'
import { contentOf, type FileSystem, namesIn, syncFolder, syncFolderNow } from '../files/file-system.js'
import { JOURNALS } from '../level-folder.js'
import { decodeEntries, type JournalContent, MARKER_BYTES } from './journal-format.js'

const OPEN = '.open'
const SEALED = '.sealed'
const REMOVED = '.removed'
const JOURNAL_NAME = /^[\da-f]{16}\.(open|sealed)$/

/**
 * The subfolder with the journals of a `persist` folder. A file is named after its marker. The holder of the lock seals a file by
 * renaming it, which tells its writer to begin a new one. So nobody needs to know whether the writer is still running.
 *
 * All methods but `sync` are synchronous, because no request may be served in between, and throw the errors of the file system.
 */
export class JournalFolder {
  readonly fs: FileSystem
  readonly path: string

  constructor(fs: FileSystem, root: string, name: string = JOURNALS) {
    this.fs = fs
    this.path = path.join(root, name)
  }

  make(): void {
    this.fs.makeFolder(this.path)
  }

  /** Makes the folder and the names in it survive a power loss. Resolves as `FileSystem.sync` does. */
  async sync(): Promise<unknown> {
    return (await syncFolder(this.fs, this.path)) ?? (await syncFolder(this.fs, path.dirname(this.path)))
  }

  syncNow(): void {
    for (const folder of [this.path, path.dirname(this.path)]) syncFolderNow(this.fs, folder)
  }

  /** The path of a file that is not sealed yet. */
  fileOf(marker: Buffer): string {
    return path.join(this.path, marker.toString('hex') + OPEN)
  }

  /** The size of all journals together. */
  bytes(): number {
    const sizeOf = (name: string): number => this.fs.stat(path.join(this.path, name))?.size ?? 0
    return this.#names().reduce((sum, name) => sum + sizeOf(name), 0)
  }

  /** Seals all journals, and returns the names of all sealed ones. Everything that was confirmed before is in these. */
  seal(): string[] {
    return this.#names().map(name => {
      if (name.endsWith(SEALED)) return name
      const sealed = name.replace(OPEN, SEALED)
      try {
        this.fs.rename(path.join(this.path, name), path.join(this.path, sealed))
        return sealed
      } catch (error) {
        // A full disk may have no room for the new name. The file can still be read.
        if (kindOf(error) === 'full') return name
        throw error
      }
    })
  }

  read(name: string): JournalContent {
    const marker = Buffer.from(name.slice(0, 2 * MARKER_BYTES), 'hex')
    return decodeEntries(marker, contentOf(this.fs, path.join(this.path, name)))
  }

  /** Whether the file is sealed. Its writer repeats any later append in a new file. */
  isSealed(name: string): boolean {
    return name.endsWith(SEALED)
  }

  remove(name: string): void {
    const file = path.join(this.path, name)
    if (process.platform === 'win32') this.#removeRenamed(file)
    this.fs.remove(file)
  }

  /** On Windows, a removed file can keep its name until its writer closes it, and each access to it fails meanwhile. */
  #removeRenamed(file: string): void {
    attempt(() => this.fs.rename(file, file + REMOVED))
    // This includes what a crash has left behind.
    for (const name of namesIn(this.fs, this.path))
      if (name.endsWith(REMOVED)) attempt(() => this.fs.remove(path.join(this.path, name)))
  }

  #names(): string[] {
    return namesIn(this.fs, this.path).filter(name => JOURNAL_NAME.test(name))
  }
}
