import { Buffer } from 'node:buffer'
import type { MemberStorage, RecordKeeper } from '../replication/record-keeper.js'
import type { Clock, Timer } from '../runtime/runtime.js'
import { sleep } from '../runtime/waiting.js'
import { DiskScope, HEADERS, type ScopeDisk } from './disk-scope.js'
import { Housekeeping, type HousekeepingLimits } from './housekeeping.js'
import { type KeptChange, type KeptFile, KeptFileError } from './kept-file.js'

/** Version of the format. A file with a higher one is left alone. */
const FORMAT = 1
/** Its value is the format, and how often the file was opened. So a member notices if another process had it meanwhile. */
const FILE_KEY = 'file'
/** How often a file that cannot be used is tried again. */
const RETRY_MS = 5_000
/** How long a start waits for a predecessor that still has the file. */
const PREDECESSOR_MS = 5_000
const LOOK_MS = 100
const HOUSEKEEPING_MS = 50
/** The file is never older than this, and than this part of the age at which it counts as old. */
const WRITE_EVERY_MS = 60_000
const WRITES_PER_AGE = 20
const TOLD_MAX = 100
const WAITING_MAX = 1_000_000

/** The options of the storage, without the place. */
export interface DiskOptions extends HousekeepingLimits {
  readonly syncMs: number
  readonly awaitMembersMs: number
  readonly startupClearAfterMs: number
}

/** What a {@link Disk} works with. */
export interface DiskParts {
  readonly clock: Clock
  readonly options: DiskOptions
  /** See {@link ScopeDisk}. Default 1,000,000. Tests set a low one, so that they reach it. */
  readonly waitingMax?: number
  /** Rejects with a KeptFileError. */
  open(): Promise<KeptFile>
  /** Puts a damaged file out of the way. Returns its new name. */
  setAside(): Promise<string>
  /** Something that an operator should know. */
  tell(text: string): void
}

/**
 * Keeps what a member holds in one file. Writes what has changed every `syncMs`. If the file cannot be used, the member works
 * without it, and it is tried again from time to time.
 */
export class Disk implements MemberStorage, ScopeDisk {
  readonly kept: Set<string> = new Set()
  readonly clock: Clock
  readonly options: DiskOptions
  readonly waitingMax: number
  readonly housekeeping: Housekeeping
  readonly #parts: DiskParts
  readonly #scopes = new Map<string, DiskScope>()
  /** Scopes whose records must be deleted. */
  readonly #dropped = new Set<string>()
  #opened: Promise<KeptFile | undefined> | undefined
  #file: KeptFile | undefined
  #openings = 0
  #timer: Timer | undefined
  #housekeeping: Timer | undefined
  #writing: Promise<boolean> | undefined
  #isClosed = false
  /** The problem that was told last. Empty once the file can be written again. */
  #problem = ''
  /** What `tell` has told. */
  readonly #told = new Set<string>()

  constructor(parts: DiskParts) {
    this.#parts = parts
    this.clock = parts.clock
    this.options = parts.options
    this.waitingMax = parts.waitingMax ?? WAITING_MAX
    this.housekeeping = new Housekeeping(parts.options, {
      scopes: () => this.#scopes.values(),
      bytes: async () => (await this.#file?.bytes()) ?? 0,
      tell: parts.tell,
    })
  }

  get file(): KeptFile | undefined {
    return this.#file
  }

  /** Tells the same only once, because each scope may meet the same problem. */
  readonly tell = (text: string): void => {
    if (this.#told.has(text) || this.#told.size === TOLD_MAX) return
    this.#told.add(text)
    this.#parts.tell(text)
  }

  scope(name: string): RecordKeeper {
    const scope = new DiskScope(this, name)
    this.#scopes.set(name, scope)
    return scope
  }

  opened(): Promise<KeptFile | undefined> {
    this.#opened ??= this.#open()
    return this.#opened
  }

  async stored(): Promise<boolean> {
    // The write under way may have begun before the last change.
    await this.#writing
    return await this.#write()
  }

  drop(name: string): void {
    this.#scopes.delete(name)
    this.kept.delete(name)
    this.#dropped.add(name)
  }

  async close(): Promise<void> {
    await this.#opened
    await this.stored()
    this.#isClosed = true
    this.#timer?.cancel()
    this.#housekeeping?.cancel()
    await this.#leaveFile()
  }

  async #open(): Promise<KeptFile | undefined> {
    const untilMs = this.clock.monotonic() + PREDECESSOR_MS
    for (;;) {
      try {
        const file = await this.#openFile()
        for await (const some of file.entries(HEADERS)) for (const [key] of some) this.kept.add(key.slice(1))
        this.#file = file
        break
      } catch (error) {
        const isBusy = error instanceof KeptFileError && error.problem === 'in use'
        if (!isBusy || this.#isClosed || this.clock.monotonic() >= untilMs) {
          await this.failed(error)
          break
        }
      }
      await sleep(this.clock, LOOK_MS)
    }
    this.#schedule(this.options.syncMs)
    if (this.housekeeping.isNeeded) this.#keepHouse()
    return this.#file
  }

  async #openFile(): Promise<KeptFile> {
    const file = await this.#parts.open()
    try {
      const [format = 0, openings = 0] = String((await file.get(FILE_KEY)) ?? '')
        .split(' ')
        .map(Number)
      if (format > FORMAT) {
        throw new KeptFileError('newer', `It has format ${format}, and this release knows up to ${FORMAT}`)
      }
      if (openings !== this.#openings) for (const scope of this.#scopes.values()) scope.begin()
      this.#openings = openings + 1
      await file.write([[FILE_KEY, Buffer.from(`${FORMAT} ${this.#openings}`)]])
      return file
    } catch (error) {
      await file.close()
      throw error
    }
  }

  #schedule(afterMs: number): void {
    if (!this.#isClosed) this.#timer = this.clock.setTimer(afterMs, () => void this.#tick())
  }

  async #tick(): Promise<void> {
    if (this.#file === undefined) await this.#reopen()
    const isKept = await this.#write()
    this.#schedule(isKept ? this.options.syncMs : RETRY_MS)
  }

  /** Does not wait for writes, which can take seconds. */
  #keepHouse(): void {
    if (this.#isClosed) return
    this.#housekeeping = this.clock.setTimer(HOUSEKEEPING_MS, async () => {
      if (this.#file !== undefined) {
        await this.housekeeping.tick(this.clock.monotonic()).catch(error => this.failed(error))
      }
      this.#keepHouse()
    })
  }

  /** Opens the file after a problem. */
  async #reopen(): Promise<void> {
    try {
      this.#file = await this.#openFile()
    } catch (error) {
      await this.failed(error)
    }
  }

  /** Writes what has changed. Only one write runs at a time. */
  #write(): Promise<boolean> {
    this.#writing ??= this.#writeNow().finally(() => {
      this.#writing = undefined
    })
    return this.#writing
  }

  async #writeNow(): Promise<boolean> {
    const file = this.#file
    if (file === undefined) return false
    const { startupClearAfterMs } = this.options
    try {
      for (const name of this.#dropped) {
        await file.write([[HEADERS + name, undefined]])
        await file.clear(`${name}/`)
        this.#dropped.delete(name)
      }
      const now = this.clock.monotonic()
      const olderThanMs = Math.min(WRITE_EVERY_MS, startupClearAfterMs / WRITES_PER_AGE)
      const due = [...this.#scopes.values()].filter(scope => scope.isDue(now, olderThanMs))
      const headers: KeptChange[] = []
      for (const scope of due) {
        const header = await scope.write(file)
        if (header !== undefined) headers.push(header)
      }
      if (headers.length > 0) await file.write(headers)
      for (const scope of due) scope.written(now)
      this.#problem = ''
      return true
    } catch (error) {
      await this.failed(error)
      return false
    }
  }

  async failed(error: unknown): Promise<void> {
    const { tell, setAside } = this.#parts
    const problem = error instanceof KeptFileError ? error.problem : 'unusable'
    const why = error instanceof Error ? error.message : String(error)
    await this.#leaveFile()
    if (problem === 'damaged') {
      for (const scope of this.#scopes.values()) scope.begin()
      const aside = await setAside().catch(() => undefined)
      tell(`It is damaged (${why}). ${aside === undefined ? '' : `It is now ${aside}. `}This member starts a new one`)
    } else if (this.#problem !== problem) {
      this.#problem = problem
      const reason = problem === 'in use' ? 'Another process uses it' : why
      tell(`${reason}. Until that changes, this member keeps its sessions in memory alone`)
    }
  }

  async #leaveFile(): Promise<void> {
    const file = this.#file
    this.#file = undefined
    await file?.close().catch(() => {})
  }
}
