import type { Buffer } from 'node:buffer'
import { SessionUnavailableError } from '../../base/errors.js'
import { forEachInTurns, PER_TURN, sortedInTurns } from '../../base/runtime/in-turns.js'
import type { OtherHosts } from '../../replication/other-hosts.js'
import type { ImageWrite, RecordPersistence } from '../../replication/record-persistence.js'
import { isRecordEntry, type PersistedCopy } from '../../replication/repair/persisted-copy.js'
import { messageOf } from './files/file-errors.js'
import type { FolderPolicy } from './folder-policy.js'
import { FolderReturn, type ReturnDisk, TOO_OLD } from './folder-return.js'
import type { Housekeeping } from './housekeeping.js'
import { type FileChange, type PersistedFile, PersistedFileError } from './persisted-file.js'
import { decodeHeader, encodeHeader, HEADERS, isEmptied, isOld, type ScopeHeader } from './scope-header.js'

/** Bytes, and records, that are written in one go. Requests wait while they are collected. */
const WRITE_BYTES = 262_144
const WRITE_RECORDS = 100

/** What a scope needs of the disk of its member. */
export interface ScopeDisk extends ReturnDisk {
  /** If more changes than this wait for a file that cannot be written, all records are written again instead. */
  readonly waitingMax: number
  readonly housekeeping: Housekeeping
  /** Undefined while the file cannot be read. */
  readonly file: PersistedFile | undefined
  /** Why it cannot be written, once that was reported. */
  readonly problem: string | undefined
  readonly policy: FolderPolicy
  /** Names of the scopes that the file had when it was opened. */
  readonly persisted: ReadonlySet<string>
  /** See {@link ScopeHeader}. */
  hadPeers: boolean
  /** How often the file was opened, by any process. */
  readonly openings: number
  /** Whether this process has found a file damaged. */
  readonly wasDamaged: boolean
  /** Opens the file, if that was not done yet. Never rejects. */
  opened(): Promise<void>
  stored(): Promise<boolean>
  /** A scope has something to write. */
  changed(): void
  /** Forgets a scope. Its records are deleted only if they were read, because nobody else may have them. */
  drop(name: string, wasRead: boolean): void
  failed(error: unknown, file: PersistedFile): Promise<void>
  readonly warn: (text: string) => void
}

/** Persists the copy of one scope in the file of its member. */
export class DiskScope implements RecordPersistence {
  /** The copy, once it is restored from the file. */
  copy: PersistedCopy | undefined
  /** Whether this process could read the file at its start, and no write of records to it had been completed. */
  wasEmpty = false
  readonly #disk: ScopeDisk
  readonly #name: string
  /** All keys of this scope begin with it. */
  readonly #records: string
  /** Undefined for a partition. */
  readonly #return: FolderReturn | undefined
  /** Records that the file does not have as they are now. */
  #altered = new Set<string>()
  /** Altered records that the write under way has not written yet. Undefined: it writes all records. */
  #unwritten: Set<string> | undefined = new Set()
  /** Whether the file has all other records, and no ended ones. If not, the next write is for all records. */
  #isInSync = false
  /** Whether the copy has everything that the file has. Until then nothing is written. */
  #isRead = false
  #isDropped = false
  /** While a merge looks for the records that the file lacks: those found so far, and those that have changed meanwhile. */
  #lacking: Set<string> | undefined
  /** The header in the file, or an earlier one. */
  #header: ScopeHeader | undefined
  /** Whether the file has a header since the last write began. */
  #isWritten = false
  #writtenAtMs = 0
  /** Of the members in the last header. The next process awaits their disks, so the list must not be old. */
  #membersHash = 0

  constructor(disk: ScopeDisk, name: string, hosts?: OtherHosts) {
    this.#disk = disk
    this.#return = hosts && new FolderReturn(disk, hosts, name)
    this.#name = name
    this.#records = `${name}/`
  }

  async open(copy: PersistedCopy): Promise<void> {
    copy.readWith(key => this.#read(copy, key))
    await this.#disk.opened()
    const { file, policy } = this.#disk
    policy.begin(copy, () => ({
      isOpen: this.#disk.file !== undefined,
      isRead: this.#isRead,
      hasProblem: this.#disk.problem !== undefined,
    }))
    copy.watch(this.#note, this.#noteAll, this.#disk.housekeeping.isNeeded)
    if (file !== undefined) {
      try {
        this.#isRead = (await this.#restore(copy, file).finally(() => this.#return?.read())) && file === this.#disk.file
      } catch (error) {
        this.#isInSync = false
        copy.giveUp()
        await this.#disk.failed(asFileError(error), file)
      }
    }
    this.wasEmpty = this.#isRead && (!this.#disk.persisted.has(this.#name) || this.#header?.records === 0)
    if (this.#isRead) copy.noteDisk()
    copy.awaited.lacksOwnDisk = !this.#isRead
    copy.awaited.hasLostOwnDisk = this.#disk.wasDamaged
    this.copy = copy
    // Journals are worthless without such a header, so nothing may be confirmed before it is written.
    const lacksHeader = this.#header?.hasJournals !== true || isEmptied(this.#header)
    if (policy.hasJournals && this.#isRead && lacksHeader) await this.stored()
  }

  stored(): Promise<boolean> {
    return this.#disk.stored()
  }

  drop(): void {
    this.copy = undefined
    this.#isDropped = true
    this.#disk.drop(this.#name, this.#isRead)
  }

  /** The file is a new one, or another process has written it. */
  begin(): void {
    this.#isRead = false
    this.#isInSync = false
    this.#isWritten = false
    this.#altered.clear()
  }

  /** Whether the file has this record as it is in memory. */
  has(key: string): boolean {
    if (!this.#isInSync || !this.#isRead) return false
    return !this.#altered.has(key) && this.#unwritten?.has(key) === false
  }

  get hasChanges(): boolean {
    const isBehind = this.#altered.size > 0 || !this.#isRead || !this.#isInSync || !this.#isWritten
    const stayed = this.#return?.fields.stayed
    const hasLeft = stayed !== undefined && stayed !== this.#header?.stayed
    return isBehind || hasLeft || this.copy?.membersHash !== this.#membersHash
  }

  /** `olderThanMs`: writes also if nothing has changed for so long, so that the file does not look old. */
  isDue(nowMs: number, olderThanMs: number): boolean {
    return this.copy !== undefined && (this.hasChanges || nowMs - this.#writtenAtMs >= olderThanMs)
  }

  /**
   * Writes the records that have changed. Returns the header, which must be written after them: it claims to have everything
   * that the copy had before. Then call `written`.
   */
  async write(file: PersistedFile): Promise<ScopeHeader | undefined> {
    const { copy } = this
    if (copy === undefined) return undefined
    if (!this.#isRead)
      await this.#merge(copy, file)
        .catch(error => Promise.reject(asFileError(error)))
        .finally(() => this.#return?.read())
    if (this.#isDropped || !this.#isRead) return undefined
    const altered = this.#altered
    this.#altered = new Set()
    this.#isWritten = false
    const header = this.#headerOf(copy)
    let records = copy.records.size
    this.#membersHash = copy.membersHash
    const isForAll = !this.#isInSync
    this.#unwritten = isForAll ? undefined : altered
    // Changes are noted from now on, also those of records that are written in the meantime.
    this.#isInSync = true
    try {
      if (isForAll) await this.#deleteEnded(file, copy)
      // LevelDB need not compact what arrives in order, which halves the cost of a large write.
      const keys = isForAll ? await sortedInTurns(this.#disk.clock, copy.keys()) : [...altered]
      for (const changes of this.#changesOf(keys, copy)) {
        await this.#disk.health.watch(this.#apply(changes, file))
        for (const [key] of changes) altered.delete(this.#keyOf(key))
      }
      if (this.#isDropped) return undefined
      // Records that have ended since the header was made may not be in the file.
      for (const key of this.#altered) if (!copy.records.has(key)) records--
      return { ...header, records: this.#isInSync ? Math.max(0, records) : 0 }
    } catch (error) {
      if (isForAll) this.#isInSync = false
      for (const key of altered) this.#note(key)
      throw error
    } finally {
      this.#unwritten = new Set()
    }
  }

  headerChange(header: ScopeHeader | undefined): FileChange {
    return [HEADERS + this.#name, header && encodeHeader(header)]
  }

  written(header: ScopeHeader, nowMs: number): void {
    this.#header = header
    this.#writtenAtMs = nowMs
    this.#isWritten = true
  }

  /** Call it after the last write. An image is of no use if most of its records have changed or ended since. */
  createImage(): ImageWrite | undefined {
    const [{ copy, hasChanges }, { policy, openings }] = [this, this.#disk]
    if (!copy?.lastImage || hasChanges || 2 * copy.lastImage.altered.size > copy.records.size) return undefined
    return policy.image?.create(stateOf(copy, openings + 1, decodeHeader(encodeHeader(this.#header!))), copy.lastImage)
  }

  #headerOf(copy: PersistedCopy): Omit<ScopeHeader, 'records'> {
    const disk = this.#disk
    disk.hadPeers ||= copy.awaited.hasMetOthers
    const hadPeers = disk.hadPeers || copy.awaited.hasRunningPredecessor
    const { hasJournals } = disk.policy
    const { newerHosts } = copy.awaited
    return { atMs: copy.clusterTime(), copy: copy.header(), hadPeers, hasJournals, newerHosts, ...this.#return?.fields }
  }

  /** Fills the copy before it has heard of other members. Returns false if the disk was closed before that was allowed. */
  async #restore(copy: PersistedCopy, file: PersistedFile): Promise<boolean> {
    const header = await this.#readHeader(copy, file)
    if (header === 'undecided') return false
    if (header === undefined) {
      this.#adopt(copy, header)
      return true
    }
    const names = copy.restore(header.copy)
    const { housekeeping, policy, openings } = this.#disk
    const altered = await policy.image?.load(stateOf(copy, openings, header), copy.restoreImage())
    if (altered !== undefined) for (const key of altered) copy.replaceEntry(key, file.read(this.#records + key))
    else
      await this.#readEntries(file, header, some => {
        for (const [key, entry] of some) this.#restoreEntry(copy, header, key, entry)
        if (!housekeeping.isNeeded) return
        const unaltered = some.map(([key]) => key).filter(key => !this.#altered.has(key))
        housekeeping.restored(copy, unaltered)
      })
    if (this.#isDropped) return true
    this.#isInSync = true
    copy.claim()
    this.#adopt(copy, header)
    this.#start(copy, names)
    return true
  }

  /** The maps can outlast the sessions, so they depend on the header in the file, which may be an emptied one. */
  #adopt(copy: PersistedCopy, header: ScopeHeader | undefined): void {
    this.#disk.policy.adopt(copy, header, this.#header)
  }

  #start(copy: PersistedCopy, awaited: readonly string[]): void {
    const { options, warn } = this.#disk
    copy.restored(awaited, options.awaitMembersMs, missing => {
      warn(`This member starts without ${missing.join(', ')}. Sessions that ended there can show until they are back`)
    })
  }

  /** Adds the file to a copy that has run without it. */
  async #merge(copy: PersistedCopy, file: PersistedFile): Promise<void> {
    this.#isInSync = false
    const header = await this.#readHeader(copy, file)
    if (header === 'undecided') return
    if (header !== undefined) await this.#mergeEntries(copy, file, header)
    this.#adopt(copy, header)
    // The holder has ended before this member got its sessions.
    if (header !== undefined && copy.folder.delaysStart) this.#start(copy, copy.awaitedIn(header.copy))
    this.#isRead = true
    copy.noteDisk()
    copy.awaited.lacksOwnDisk = false
  }

  /** After a change of holder, nearly all records are equal on both sides. Only the others are merged, and noted to be written. */
  async #mergeEntries(copy: PersistedCopy, file: PersistedFile, header: ScopeHeader): Promise<void> {
    const finish = copy.merge(header.copy)
    const found = new Set<string>()
    // The entries of an earlier release may be torn, so they are all written again.
    this.#isInSync = header.records !== undefined
    await this.#readEntries(file, header, some => {
      for (const [key, entry] of some) {
        found.add(key)
        if (copy.hasAsIn(key, entry)) continue
        this.#restoreEntry(copy, header, key, entry)
        this.#note(key)
      }
    })
    const lacking = new Set<string>()
    this.#lacking = lacking
    await forEachInTurns(this.#disk.clock, copy.keys(), PER_TURN.keys, key => {
      if (!found.has(key)) lacking.add(key)
    })
    this.#lacking = undefined
    if (this.#isDropped) return
    finish(found, lacking)
    for (const key of lacking) if (!found.has(key)) this.#note(key)
  }

  /** Undefined if the file has no records of this scope that can be used. `undecided`: the disk was closed meanwhile. */
  async #readHeader(copy: PersistedCopy, file: PersistedFile): Promise<ScopeHeader | 'undecided' | undefined> {
    const disk = this.#disk
    this.#header = undefined
    const bytes = disk.persisted.has(this.#name) ? await file.get(HEADERS + this.#name) : undefined
    if (bytes === undefined) return undefined
    const found = decodeHeader(bytes)
    disk.hadPeers ||= found.hadPeers
    const header = this.#return === undefined ? found : await this.#return.decide(copy, file, found)
    if (header === undefined) return 'undecided'
    if (isOld(header, copy.clusterTime(), disk.options)) {
      if (this.#return === undefined) disk.warn(TOO_OLD)
      return undefined
    }
    this.#header = header
    return isEmptied(header) ? undefined : header
  }

  /** Reads all entries, some at a time. Rejects if a record is missing, because the header would make a logout of that. */
  async #readEntries(
    file: PersistedFile,
    header: ScopeHeader,
    read: (some: readonly (readonly [key: string, entry: Buffer])[]) => void,
  ): Promise<void> {
    let missing = header.records ?? 0
    for await (const some of file.entries(this.#records)) {
      if (this.#isDropped) return
      for (const [, entry] of some) if (isRecordEntry(entry)) missing--
      read(some.map(([key, entry]) => [this.#keyOf(key), entry]))
    }
    if (missing > 0) throw new PersistedFileError('damaged', 'Records are missing')
  }

  #restoreEntry(copy: PersistedCopy, header: ScopeHeader, key: string, entry: Buffer): void {
    if (header.records !== undefined || !copy.restoreTorn(entry)) return copy.restoreEntry(entry)
    this.#altered.add(key)
    this.#disk.warn(
      'An earlier release has damaged values of 8 KiB and more. Sessions lack them, unless another member has them',
    )
  }

  /** A write that removes records also lowers their count in the header, so that the count is true after a crash. */
  #apply(changes: readonly FileChange[], file: PersistedFile): Promise<void> {
    const removed = changes.filter(([, entry]) => entry === undefined || !isRecordEntry(entry)).length
    // The copy of a dropped scope was emptied, and its records have not ended.
    if (this.#isDropped) return Promise.resolve()
    if (removed === 0) return file.write(changes)
    const header = this.#header
    if (header?.records !== undefined) this.#header = { ...header, records: Math.max(0, header.records - removed) }
    return file.write([...changes, this.headerChange(this.#header)])
  }

  /** Reads a passivated record from the file. */
  #read(copy: PersistedCopy, key: string): Buffer {
    const { file, warn, clock } = this.#disk
    if (file === undefined) throw new SessionUnavailableError()
    try {
      const entry = file.read(this.#records + key)
      if (entry !== undefined) return entry
    } catch (error) {
      warn(`A session cannot be read (${messageOf(error)})`)
      // The next read may work.
      if (asFileError(error).problem !== 'damaged') throw new SessionUnavailableError()
    }
    clock.soon(() => copy.recover(key))
    throw new SessionUnavailableError()
  }

  readonly #note = (key: string): void => {
    this.#disk.changed()
    this.#lacking?.add(key)
    if (!this.#isInSync) return
    this.#altered.add(key)
    if (this.#altered.size > this.#disk.waitingMax) this.#noteAll()
  }

  readonly #noteAll = (): void => {
    this.#disk.changed()
    this.#isInSync = false
    this.#altered.clear()
  };

  /** What must be written for these keys, in pieces. Each piece has the records as they are when it is asked for. */
  *#changesOf(keys: Iterable<string>, copy: PersistedCopy): Iterable<FileChange[]> {
    let changes: FileChange[] = []
    let bytes = 0
    for (const key of keys) {
      const entry = entryOf(copy, key)
      if (entry === 'lost') continue
      changes.push([this.#records + key, entry])
      bytes += entry?.length ?? 0
      if (changes.length < WRITE_RECORDS && bytes < WRITE_BYTES) continue
      yield changes
      changes = []
      bytes = 0
    }
    if (changes.length > 0) yield changes
  }

  async #deleteEnded(file: PersistedFile, copy: PersistedCopy): Promise<void> {
    for await (const some of file.entries(this.#records)) {
      const ended = some.filter(
        ([key]) => !copy.records.has(this.#keyOf(key)) && copy.entry(this.#keyOf(key)) === undefined,
      )
      const deletions = ended.map(([key]): FileChange => [key, undefined])
      if (deletions.length > 0) await this.#apply(deletions, file)
    }
  }

  #keyOf(inFile: string): string {
    return inFile.slice(this.#records.length)
  }
}

/** Names the state for which an image is valid. Every release counts its opening before it writes a record. */
function stateOf({ image }: PersistedCopy, openings: number, { copy }: ScopeHeader): string {
  return [image.layout, openings, ...copy].join()
}

/** `lost`: the record is passivated and cannot be read. Its entry stays as it is. */
function entryOf(copy: PersistedCopy, key: string): Uint8Array | undefined | 'lost' {
  try {
    return copy.entry(key)
  } catch (error) {
    if (error instanceof SessionUnavailableError) return 'lost'
    throw error
  }
}

/** An error that does not come from the disk means that its bytes make no sense. */
function asFileError(error: unknown): PersistedFileError {
  if (error instanceof PersistedFileError) return error
  const problem = error instanceof SessionUnavailableError ? 'unusable' : 'damaged'
  return new PersistedFileError(problem, messageOf(error), error)
}
