import { Buffer } from 'node:buffer'
import path from 'node:path'
import type { Random } from '../../../base/runtime/runtime.js'
import { attempt, kindOf } from '../files/file-errors.js'
import { contentOf, type FileSystem, namesIn } from '../files/file-system.js'
import { JournalFolder } from '../journal/journal-folder.js'
import { decodeEntries, encodeEntry, type JournalContent, MARKER_BYTES } from '../journal/journal-format.js'
import type { Job } from './job-runner.js'

const SNAPSHOT = '.snapshot'
const UNFINISHED = '.unfinished'
type Ending = '' | typeof SNAPSHOT | typeof UNFINISHED
const FILE_NAME = /^[\da-f]{16}\.(snapshot|unfinished|open|sealed)$/
/** So many bytes are read in one turn of the event loop, unless an entry is larger. */
const READ_BYTES = 131_072
/** How often the files are listed again, because another process has replaced some meanwhile. */
const LISTINGS_MAX = 8

/** A file that is open for reading. Another process may remove it meanwhile without harm. */
export interface OpenFile {
  readonly name: string
  readonly isSnapshot: boolean
  readonly fs: FileSystem
  readonly fd: number
}

/**
 * The files of one table: snapshots of all its rows, and the journals with the writes since. Both have the format of a journal. They
 * can be merged in any order and any number of times, so processes need no lock. All methods throw the errors of the file system.
 */
export class TableFiles {
  readonly journals: JournalFolder

  constructor(fs: FileSystem, root: string, folderName: string) {
    this.journals = new JournalFolder(fs, root, folderName)
  }

  /** The size of the files with this ending, or of all. */
  bytes(ending: Ending = ''): number {
    return this.#sizes(ending).reduce((sum, size) => sum + size, 0)
  }

  /** What a snapshot takes that has not replaced the other files yet. */
  pendingBytes(): number {
    const [, ...further] = this.#sizes(SNAPSHOT).sort((a, b) => a - b)
    return [...further, ...this.#sizes(UNFINISHED)].reduce((sum, size) => sum + size, 0)
  }

  /** Removes those files, and returns whether there was one. Snapshots go first, because they have the oldest values. */
  remove(ending: Ending = ''): boolean {
    const names = this.#names(ending).sort((a, b) => Number(b.endsWith(SNAPSHOT)) - Number(a.endsWith(SNAPSHOT)))
    for (const name of names) this.journals.remove(name)
    if (names.length > 0) this.journals.syncNow()
    return names.length > 0
  }

  /** Opens all files of one moment, the snapshots first. Close them with {@link closeAll}. */
  openAll(): OpenFile[] {
    const { fs } = this.journals
    for (let listing = 1; ; listing++) {
      const files: OpenFile[] = []
      try {
        for (const name of this.#names().filter(one => !one.endsWith(UNFINISHED) && !this.#isForeignAndEmpty(one)))
          files.push({ name, isSnapshot: name.endsWith(SNAPSHOT), fs, fd: fs.open(this.#pathOf(name), 'r') })
        return files.sort((a, b) => Number(b.isSnapshot) - Number(a.isSnapshot))
      } catch (error) {
        closeAll(files)
        if (kindOf(error) !== 'missing' || listing === LISTINGS_MAX) throw error
      }
    }
  }

  /**
   * Writes a snapshot, and then removes the files that it replaces. It yields after each entry, and yields a promise that must settle
   * before it goes on.
   */
  *replace(replaced: readonly OpenFile[], entries: Iterable<Uint8Array>, random: Random): Job {
    const { fs } = this.journals
    const marker = Buffer.from(random.bytes(MARKER_BYTES))
    const name = marker.toString('hex')
    const abandoned = this.#names(UNFINISHED)
    this.journals.make()
    const fd = fs.open(this.#pathOf(name + UNFINISHED), 'wx')
    try {
      for (const entry of entries) {
        fs.write(fd, encodeEntry(marker, [entry]), fs.sizeOf(fd))
        yield
      }
      const error = yield fs.sync(fd)
      if (error) throw error
      fs.rename(this.#pathOf(name + UNFINISHED), this.#pathOf(name + SNAPSHOT))
    } finally {
      fs.close(fd)
      this.journals.remove(name + UNFINISHED)
    }
    // Otherwise a power loss could keep the removals, and lose the new name.
    const error = yield this.journals.sync()
    if (error) throw error
    // The writer of a journal that is not sealed may still append to it.
    const done = replaced.filter(file => file.isSnapshot || this.journals.isSealed(file.name))
    for (const old of [...done.map(file => file.name), ...abandoned]) this.journals.remove(old)
  }

  /** Root gives a new file to the folder's owner before it writes to it. */
  #isForeignAndEmpty(name: string): boolean {
    const [{ fs }, file] = [this.journals, this.#pathOf(name)]
    return fs.stat(file)?.size === 0 && attempt(() => contentOf(fs, file)) === undefined
  }

  #pathOf(name: string): string {
    return path.join(this.journals.path, name)
  }

  #sizes(ending: Ending): number[] {
    return this.#names(ending).map(name => this.journals.fs.stat(this.#pathOf(name))?.size ?? 0)
  }

  #names(ending: Ending = ''): string[] {
    return namesIn(this.journals.fs, this.journals.path).filter(name => FILE_NAME.test(name) && name.endsWith(ending))
  }
}

/** Reads the entries of a file, some at a time. */
export function* entriesIn({ name, fs, fd }: OpenFile): Iterable<JournalContent> {
  const marker = Buffer.from(name.slice(0, 2 * MARKER_BYTES), 'hex')
  const size = fs.sizeOf(fd)
  for (let at = 0, length = READ_BYTES; at < size;) {
    const memory = Buffer.allocUnsafeSlow(Math.min(length, size - at))
    const bytes = memory.subarray(0, fs.read(fd, memory, at))
    const content = decodeEntries(marker, bytes)
    const last = content.entries.at(-1)
    if (at + memory.length === size) return yield content
    if (last !== undefined) {
      yield content
      at += last.byteOffset + last.length
    }
    length = last === undefined ? 2 * length : READ_BYTES
  }
}

/** Closes the files of `openAll`. */
export function closeAll(files: readonly OpenFile[]): void {
  for (const { fs, fd } of files) fs.close(fd)
}
