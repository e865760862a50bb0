import { Buffer } from 'node:buffer'
import { SessionUnavailableError } from '../errors.js'
import type { RecordKeeper } from '../replication/record-keeper.js'
import type { KeptCopy } from '../replication/repair/kept-copy.js'
import type { Clock } from '../runtime/runtime.js'
import type { Housekeeping } from './housekeeping.js'
import { type KeptChange, type KeptFile, KeptFileError } from './kept-file.js'

/** The header begins with the group's time when it was made. */
const TIME_BYTES = 8
/** Bytes, and records, that are written in one go. Requests wait while they are collected. */
const WRITE_BYTES = 262_144
const WRITE_RECORDS = 100

/** What a scope needs of the disk of its member. */
export interface ScopeDisk {
  readonly clock: Clock
  readonly options: { readonly awaitMembersMs: number; readonly startupClearAfterMs: number }
  /** If more changes than this wait for a file that cannot be written, all records are written again instead. */
  readonly waitingMax: number
  readonly housekeeping: Housekeeping
  /** Undefined while the file cannot be used. */
  readonly file: KeptFile | undefined
  /** Names of the scopes that the file had at the start. */
  readonly kept: ReadonlySet<string>
  /** Opens the file, if that was not done yet. Undefined if it cannot be used. Never rejects. */
  opened(): Promise<KeptFile | undefined>
  stored(): Promise<boolean>
  /** Deletes a scope. */
  drop(name: string): void
  /** The file could not be read. */
  failed(error: unknown): Promise<void>
  /** Something that an operator should know. */
  readonly tell: (text: string) => void
}

/** Keeps the copy of one scope in the file of its member. */
export class DiskScope implements RecordKeeper {
  /** The copy, once what was kept of it is back. */
  copy: KeptCopy | undefined
  readonly #disk: ScopeDisk
  readonly #name: string
  /** All keys of this scope begin with it. */
  readonly #records: string
  /** Records that the file does not have as they are now. */
  #altered = new Set<string>()
  /** Altered records that the write under way has not written yet. Undefined: it writes all records. */
  #unwritten: Set<string> | undefined = new Set()
  /** Whether the file has all other records. */
  #isWhole = false
  /** Whether `#altered` was forgotten, so that the file may have records that have ended. */
  #hasForgotten = false
  /** Whether the file has a header since the last write began. */
  #isWritten = false
  #writtenAtMs = 0
  /** Of the members in the last header. The next process awaits their disks, so the list must not be old. */
  #membersHash = 0

  constructor(disk: ScopeDisk, name: string) {
    this.#disk = disk
    this.#name = name
    this.#records = `${name}/`
  }

  async open(copy: KeptCopy): Promise<void> {
    copy.readWith(key => this.#read(copy, key))
    const file = await this.#disk.opened()
    if (file !== undefined && this.#disk.kept.has(this.#name)) {
      try {
        await this.#restore(copy, file)
      } catch (error) {
        copy.giveUp()
        const why = error instanceof Error ? error.message : String(error)
        await this.#disk.failed(error instanceof KeptFileError ? error : new KeptFileError('damaged', why, error))
      }
    }
    this.copy = copy
    copy.watch(key => this.#note(key))
  }

  stored(): Promise<boolean> {
    return this.#disk.stored()
  }

  drop(): void {
    this.copy = undefined
    this.#disk.drop(this.#name)
  }

  /** The file is a new one. */
  begin(): void {
    this.#isWhole = false
    this.#isWritten = false
    this.#altered.clear()
  }

  /** Whether the file has this record as it is in memory. */
  has(key: string): boolean {
    if (!this.#isWhole || this.#hasForgotten) return false
    return !this.#altered.has(key) && this.#unwritten?.has(key) === false
  }

  /** `olderThanMs`: writes also if nothing has changed for so long, so that the file does not look old. */
  isDue(nowMs: number, olderThanMs: number): boolean {
    if (this.copy === undefined) return false
    const isBehind = this.#altered.size > 0 || this.#hasForgotten || !this.#isWhole || !this.#isWritten
    return isBehind || this.copy.membersHash !== this.#membersHash || nowMs - this.#writtenAtMs >= olderThanMs
  }

  /**
   * Writes the records that have changed. Returns the header, which must be written after them: it claims to have everything
   * that the copy had before. Then call `written`.
   */
  async write(file: KeptFile): Promise<KeptChange | undefined> {
    const { copy } = this
    if (copy === undefined) return undefined
    const altered = this.#altered
    this.#altered = new Set()
    this.#isWritten = false
    const header = headerOf(copy)
    this.#membersHash = copy.membersHash
    const isFirst = !this.#isWhole
    const hasForgotten = this.#hasForgotten
    this.#hasForgotten = false
    const isForAll = isFirst || hasForgotten
    this.#unwritten = isForAll ? undefined : altered
    // Changes are noted from now on, also those of records that are written in the meantime.
    this.#isWhole = true
    try {
      if (isFirst) await file.clear(this.#records)
      if (hasForgotten) await this.#deleteEnded(file, copy)
      for (const changes of this.#changesOf(isForAll ? copy.keys() : [...altered], copy)) {
        await file.write(changes)
        for (const [key] of changes) altered.delete(this.#keyOf(key))
      }
      return [headerKey(this.#name), header]
    } catch (error) {
      this.#isWhole = !isFirst
      this.#hasForgotten ||= hasForgotten
      for (const key of altered) this.#note(key)
      throw error
    } finally {
      this.#unwritten = new Set()
    }
  }

  /** The header is in the file. */
  written(nowMs: number): void {
    this.#writtenAtMs = nowMs
    this.#isWritten = true
  }

  async #restore(copy: KeptCopy, file: KeptFile): Promise<void> {
    const { options, tell } = this.#disk
    const header = await file.get(headerKey(this.#name))
    if (header === undefined) return
    if (copy.clusterTime() - header.readDoubleLE() > options.startupClearAfterMs) {
      tell('It was last written too long ago (startupClearAfterMs), so this member starts without it')
      return
    }
    const names = copy.restore(header.subarray(TIME_BYTES))
    for await (const some of file.entries(this.#records)) {
      for (const [, entry] of some) copy.restoreEntry(entry)
      this.#disk.housekeeping.restored(
        copy,
        some.map(([key]) => this.#keyOf(key)),
      )
    }
    this.#isWhole = true
    copy.restored(names, options.awaitMembersMs, missing => {
      tell(`This member starts without ${missing.join(', ')}. Sessions that ended there can show until they are back`)
    })
  }

  /** Reads a record that rests in the file. */
  #read(copy: KeptCopy, key: string): Buffer {
    const { file, tell, clock } = this.#disk
    if (file === undefined) throw new SessionUnavailableError()
    try {
      const entry = file.read(this.#records + key)
      if (entry !== undefined) return entry
    } catch (error) {
      tell(`A session cannot be read (${error instanceof Error ? error.message : error})`)
    }
    clock.soon(() => copy.recover(key))
    throw new SessionUnavailableError()
  }

  #note(key: string): void {
    if (!this.#isWhole) return
    this.#altered.add(key)
    if (this.#altered.size <= this.#disk.waitingMax) return
    this.#hasForgotten = true
    this.#altered.clear()
  }

  /** What must be written for these keys, in pieces. Each piece has the records as they are when it is asked for. */
  *#changesOf(keys: Iterable<string>, copy: KeptCopy): Iterable<KeptChange[]> {
    let changes: KeptChange[] = []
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

  async #deleteEnded(file: KeptFile, copy: KeptCopy): Promise<void> {
    for await (const some of file.entries(this.#records)) {
      const ended = some.filter(([key]) => !copy.has(this.#keyOf(key)))
      if (ended.length > 0) await file.write(ended.map(([key]) => [key, undefined]))
    }
  }

  #keyOf(inFile: string): string {
    return inFile.slice(this.#records.length)
  }
}

/** `lost`: the record rests, and cannot be read any more. Another member is asked for it. */
function entryOf(copy: KeptCopy, key: string): Uint8Array | undefined | 'lost' {
  try {
    return copy.entry(key)
  } catch (error) {
    if (error instanceof SessionUnavailableError) return 'lost'
    throw error
  }
}

/** Before the name of a scope, the key of its header. */
export const HEADERS = '='

function headerKey(scope: string): string {
  return HEADERS + scope
}

function headerOf(copy: KeptCopy): Buffer {
  const time = Buffer.alloc(TIME_BYTES)
  time.writeDoubleLE(copy.clusterTime())
  return Buffer.concat([time, copy.header()])
}
