import { Buffer } from 'node:buffer'
import { readdir, realpath, rm, stat, writeFile } from 'node:fs/promises'
import path from 'node:path'
import { crc32 } from 'node:zlib'
import type { ClassicLevel } from 'classic-level'
import { kindOf, messageOf } from './files/file-errors.js'
import { type FileStatus, isSameFile } from './files/file-system.js'
import { CAN_SYNC } from './files/node-files.js'
import { checkDatabase, DATA_NAME, missingFile, NEW_LOG_MARK } from './level-check.js'
import { databaseFolder, makeFolder } from './level-folder.js'
import { loadLevel, openLevel } from './level-package.js'
import { type FileChange, type FileProblem, type PersistedFile, PersistedFileError } from './persisted-file.js'

/** Each value begins with the CRC-32 of its key and itself, because LevelDB does not check what it reads. */
const CHECKSUM_BYTES = 4
/** How many entries one step of reading brings, and how many bytes LevelDB reads ahead for it. */
const READ_ENTRIES = 500
const READ_BYTES = 1_048_576
/** LevelDB maps each open table into memory, where it counts for the process. This is its minimum: 64 tables of about 2 MiB. */
const FEW_OPEN_FILES = { maxOpenFiles: 74 }
/** LevelDB deletes a file of this name when it opens, so a crash leaves nothing behind. */
const PROBE_NAME = '000000.dbtmp'
const SPARE_BYTES = 65_536
/** A change without an effect. */
const NOTHING: FileChange = ['~', undefined]

/** The folders that are open in this process. A second attempt to lock one would release the lock of the first. */
const opened = new Set<string>()

const PROBLEMS: Readonly<Record<string, FileProblem>> = { LEVEL_LOCKED: 'in use', LEVEL_CORRUPTION: 'damaged' }

interface Place {
  /** The real path of the option `path`. */
  readonly root: string
  /** The lock file as the next start will look for it, with links unresolved, and what was there at the opening. */
  readonly lock: string
  readonly locked: FileStatus | undefined
  filesChanged(): void
}

/** A folder with a database of LevelDB. */
export class LevelFile implements PersistedFile {
  readonly isRolledBack: boolean
  readonly #level: ClassicLevel<string, Buffer>
  readonly #place: Place
  /** Why a write failed. LevelDB would append the next one to half a record, where it cannot be read back. */
  #failure: PersistedFileError | undefined
  #closed: Promise<void> | undefined
  /** The listing of the folder when it was last verified. The manifest can be large, so it is read only after a change. */
  #verified: string | undefined
  /** Whether the next write must remove {@link NEW_LOG_MARK}. */
  #isLogNew = true

  private constructor(level: ClassicLevel<string, Buffer>, place: Place, isRolledBack: boolean) {
    this.#level = level
    this.#place = place
    this.isRolledBack = isRolledBack
  }

  /**
   * Makes the folder if it is missing.
   *
   * @param isOnlyScanned - single keys are hardly ever read
   * @param filesChanged - called now and then if the database may have new files
   * @throws {PersistedFileError}
   */
  static async open(where: string, isOnlyScanned = false, filesChanged: () => void = () => {}): Promise<LevelFile> {
    const root = await attempt(() => makeFolder(where).then(() => realpath(where)))
    if (opened.has(root)) throw new PersistedFileError('in use', 'It is open already')
    opened.add(root)
    try {
      const folder = await databaseFolder(root)
      const isRolledBack = await checkDatabase(folder)
      const Level = await loadLevel()
      await markNewLog(folder)
      const level = new Level<string, Buffer>(folder, {
        keyEncoding: 'utf8',
        valueEncoding: 'buffer',
        ...(isOnlyScanned && FEW_OPEN_FILES),
      })
      await openLevel(level)
      const lock = path.resolve(where, path.relative(root, folder), 'LOCK')
      return new LevelFile(level, { root, lock, locked: await statusOf(lock), filesChanged }, isRolledBack)
    } catch (error) {
      opened.delete(root)
      throw problemOf(error)
    } finally {
      filesChanged()
    }
  }

  async get(key: string): Promise<Buffer | undefined> {
    const value = await attempt(() => this.#level.get(key))
    return value && checked(key, value)
  }

  read(key: string): Buffer | undefined {
    try {
      const value = this.#level.getSync(key)
      return value && checked(key, value)
    } catch (error) {
      throw problemOf(error)
    }
  }

  async *entries(prefix: string): AsyncIterable<[string, Buffer][]> {
    const iterator = await attempt(async () =>
      this.#level.iterator({ ...rangeOf(prefix), highWaterMarkBytes: READ_BYTES }),
    )
    try {
      for (;;) {
        const some = await attempt(() => iterator.nextv(READ_ENTRIES))
        if (some.length === 0) return
        yield some.map(([key, value]) => [key, checked(key, value)])
      }
    } finally {
      await iterator.close()
    }
  }

  async write(changes: readonly FileChange[]): Promise<void> {
    if (this.#failure !== undefined) throw this.#failure
    const batch = this.#level.batch()
    for (const [key, value] of changes) {
      if (value === undefined) batch.del(key)
      else batch.put(key, withChecksum(key, value))
    }
    await this.#change(() => batch.write({ sync: true }))
    if (!this.#isLogNew || changes.length === 0) return
    this.#isLogNew = false
    await rm(path.join(this.#level.location, NEW_LOG_MARK)).catch(() => {})
  }

  async clear(prefix: string): Promise<void> {
    await this.#change(() => this.#level.clear(rangeOf(prefix)))
  }

  bytes(): Promise<number> {
    return attempt(() => this.#bytesOf(DATA_NAME))
  }

  async compact(): Promise<void> {
    // The first pass may only turn the log into a table, with all its garbage. A key in both passes makes LevelDB rewrite it.
    for (let pass = 0; pass < 2; pass++) {
      await this.write([NOTHING])
      await this.#withNewLog(() => this.#level.compactRange('', '\uffff'))
    }
    // Only a write reports a failed compaction.
    await this.write([NOTHING])
  }

  async resume(): Promise<boolean> {
    if (this.#failure === undefined) return true
    await this.verify()
    if (!(await this.#hasRoomToOpen())) return false
    await attempt(() => this.#level.close())
    if (this.#closed !== undefined) return false
    await this.#withNewLog(() => openLevel(this.#level, { createIfMissing: false }))
    this.#failure = undefined
    return true
  }

  async verify(): Promise<void> {
    const { location } = this.#level
    const { lock, locked, filesChanged } = this.#place
    const found = await stat(lock).then(status => (isSameFile(status, locked ?? status) ? 'same' : 'copy'), kindOf)
    if (found === 'copy') throw new PersistedFileError('replaced', 'It was replaced')
    filesChanged()
    let missing: string | undefined
    try {
      const listing = (await readdir(location)).join()
      if (listing !== this.#verified) missing = await missingFile(location)
      if (missing === undefined) this.#verified = listing
    } catch (error) {
      // Other errors, such as too many open files, prove nothing.
      if (kindOf(error) === 'missing') missing = 'The database'
    }
    if (missing !== undefined) throw new PersistedFileError('damaged', `${missing} is missing`)
    // The database is intact, but a link leads elsewhere now.
    if (found === 'missing') throw new PersistedFileError('replaced', 'It was replaced')
  }

  close(): Promise<void> {
    this.#closed ??= this.#level.close().finally(() => {
      opened.delete(this.#place.root)
      this.#place.filesChanged()
    })
    return this.#closed
  }

  async #withNewLog(work: () => Promise<void>): Promise<void> {
    await markNewLog(this.#level.location)
    this.#isLogNew = true
    await attempt(work)
  }

  /** To open, LevelDB copies its logs into tables, and writes a new manifest. */
  async #hasRoomToOpen(): Promise<boolean> {
    const probe = path.join(this.#level.location, PROBE_NAME)
    try {
      const bytes = Math.ceil(1.25 * (await this.#bytesOf(/^MANIFEST-|\.log$/))) + SPARE_BYTES
      await writeFile(probe, Buffer.alloc(bytes, 1), { flush: CAN_SYNC })
      return true
    } catch {
      return false
    } finally {
      await rm(probe).catch(() => {})
    }
  }

  async #bytesOf(pattern: RegExp): Promise<number> {
    const { location } = this.#level
    let bytes = 0
    for (const name of await readdir(location)) {
      // A compaction may have deleted it meanwhile.
      if (pattern.test(name)) bytes += (await statusOf(path.join(location, name)))?.size ?? 0
    }
    return bytes
  }

  async #change(work: () => Promise<void>): Promise<void> {
    try {
      await work()
    } catch (error) {
      this.#failure = problemOf(error)
      throw this.#failure
    }
  }
}

async function attempt<T>(work: () => Promise<T>): Promise<T> {
  try {
    return await work()
  } catch (error) {
    throw problemOf(error)
  }
}

function statusOf(file: string): Promise<FileStatus | undefined> {
  return stat(file).catch(() => undefined)
}

/** A failure is ignored, because it costs at most a needless warning. */
function markNewLog(folder: string): Promise<void> {
  return writeFile(path.join(folder, NEW_LOG_MARK), '').catch(() => {})
}

function rangeOf(prefix: string): { gte: string; lt: string } {
  return { gte: prefix, lt: `${prefix}\uffff` }
}

function problemOf(error: unknown): PersistedFileError {
  if (error instanceof PersistedFileError) return error
  // LevelDB's own error is the cause of one that only says that the database is not open.
  const cause = error instanceof Error && error.cause instanceof Error ? error.cause : error
  const code = (cause as { code?: string }).code ?? ''
  return new PersistedFileError(PROBLEMS[code] ?? 'unusable', messageOf(cause), cause)
}

function withChecksum(key: string, value: Uint8Array): Buffer {
  const bytes = Buffer.allocUnsafe(CHECKSUM_BYTES + value.length)
  bytes.set(value, CHECKSUM_BYTES)
  bytes.writeUInt32LE(crc32(value, crc32(key)))
  return bytes
}

function checked(key: string, bytes: Buffer): Buffer {
  const value = bytes.subarray(CHECKSUM_BYTES)
  if (bytes.length < CHECKSUM_BYTES || bytes.readUInt32LE() !== crc32(value, crc32(key))) {
    throw new PersistedFileError('damaged', 'A checksum is wrong')
  }
  return value
}
