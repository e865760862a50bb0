import { Buffer } from 'node:buffer'
import { mkdirSync, readdirSync, readFileSync, renameSync, rmSync, statSync } from 'node:fs'
import path from 'node:path'
import { JOURNALS, PRIVATE } from '../level-folder.js'
import { decodeEntries, type JournalContent, MARKER_BYTES } from './journal-format.js'

const OPEN = '.open'
const SEALED = '.sealed'
const REMOVED = '.removed'
const JOURNAL_NAME = /^[\da-f]{16}\.(open|sealed)$/

/**
 * The subfolder with the journals of a `persist` folder. A file is named after its marker. The holder of the lock seals a file by
 * renaming it, which tells its writer to begin a new one. So nobody needs to know whether the writer is still running.
 *
 * All methods are synchronous, because no request may be served in between, and throw the errors of the file system.
 */
export class JournalFolder {
  readonly path: string

  constructor(root: string, name: string = JOURNALS) {
    this.path = path.join(root, name)
  }

  make(): void {
    mkdirSync(this.path, { recursive: true, mode: PRIVATE })
  }

  /** The path of a file that is not sealed yet. */
  fileOf(marker: Buffer): string {
    return path.join(this.path, marker.toString('hex') + OPEN)
  }

  /** The size of all journals together. */
  bytes(): number {
    const sizeOf = (name: string): number => statSync(path.join(this.path, name), { throwIfNoEntry: false })?.size ?? 0
    return this.#names().reduce((sum, name) => sum + sizeOf(name), 0)
  }

  /** Seals all journals, and returns the names of all sealed ones. Everything that was confirmed before is in these. */
  seal(): string[] {
    return this.#names().map(name => {
      if (name.endsWith(SEALED)) return name
      const sealed = name.replace(OPEN, SEALED)
      try {
        renameSync(path.join(this.path, name), path.join(this.path, sealed))
        return sealed
      } catch (error) {
        // A full disk may have no room for the new name. The file can still be read.
        if (isFull(error)) return name
        throw error
      }
    })
  }

  read(name: string): JournalContent {
    const marker = Buffer.from(name.slice(0, 2 * MARKER_BYTES), 'hex')
    return decodeEntries(marker, readFileSync(path.join(this.path, name)))
  }

  /** Whether the file is sealed. Its writer repeats any later append in a new file. */
  isSealed(name: string): boolean {
    return name.endsWith(SEALED)
  }

  remove(name: string): void {
    const file = path.join(this.path, name)
    if (process.platform === 'win32') this.#removeRenamed(file)
    rmSync(file, { force: true })
  }

  /** With Node 20 on Windows, a removed file keeps its name until its writer closes it, and each access to it fails meanwhile. */
  #removeRenamed(file: string): void {
    ignoringErrors(() => renameSync(file, file + REMOVED))
    // This includes what a crash has left behind.
    for (const name of namesIn(this.path))
      if (name.endsWith(REMOVED)) ignoringErrors(() => rmSync(path.join(this.path, name)))
  }

  #names(): string[] {
    return namesIn(this.path).filter(name => JOURNAL_NAME.test(name))
  }
}

function ignoringErrors(work: () => void): void {
  try {
    work()
  } catch {
    // The file is missing, or waits for its writer.
  }
}

/** Whether an error of Node.js or LevelDB says that the disk or the quota is full. */
export function isFull(error: unknown): boolean {
  return error instanceof Error && /no space left|quota exceeded|not enough space|disk is full/i.test(error.message)
}

/** The names in a folder. None if it is missing. */
export function namesIn(folder: string): string[] {
  try {
    return readdirSync(folder)
  } catch (error) {
    if (isMissing(error)) return []
    throw error
  }
}

/** Whether an error says that a file is missing. */
export function isMissing(error: unknown): boolean {
  return (error as NodeJS.ErrnoException).code === 'ENOENT'
}
