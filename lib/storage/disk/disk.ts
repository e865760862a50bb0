import { Buffer } from 'node:buffer'
import type { Clock, Timer } from '../../base/runtime/runtime.js'
import { JITTER_MS, Scheduler } from '../../base/runtime/scheduler.js'
import { sleep } from '../../base/runtime/time-limit.js'
import type { OtherHosts } from '../../replication/other-hosts.js'
import type { ImageWrite, MemberStorage, RecordPersistence } from '../../replication/record-persistence.js'
import { isRecordEntry } from '../../replication/repair/persisted-copy.js'
import { DiskHealth } from './disk-health.js'
import { DiskScope, type ScopeDisk } from './disk-scope.js'
import { messageOf } from './files/file-errors.js'
import { type FolderPolicy, OWN_FOLDER, PREDECESSOR_MS } from './folder-policy.js'
import { Housekeeping, type HousekeepingLimits } from './housekeeping.js'
import { type FileProblem, type PersistedFile, PersistedFileError } from './persisted-file.js'
import { HEADERS, type ScopeHeader } from './scope-header.js'
import { SizeLimit } from './size-limit.js'

/** Version of the format. A file with a higher one is left alone. */
const FORMAT = 1
/** Its value is the format, and how often the file was opened. So a member notices if another process had it meanwhile. */
const FILE_KEY = 'file'
/** How often a file that cannot be used is tried again. */
const RETRY_MS = 5_000
/** How often it checks that nobody has deleted the file. */
const VERIFY_MS = 1_000
/** How often a locked file is tried again. */
export const POLL_MS = 100
/** If an attempt to get the lock takes longer, it has found the file unlocked, and has been checking it for damage. */
const LOCKED_ATTEMPT_MS = 1_000
const HOUSEKEEPING_MS = 50
/** The size is checked this often. After a compaction the pause is some times as long as that took. */
const SIZE_MS = 1_000
const SIZE_PAUSE_FACTOR = 4
/** The file is written at least this often, and at least `WRITES_PER_AGE` times within `startupClearAfterMs`. */
const WRITE_EVERY_MS = 60_000
const WRITES_PER_AGE = 20
const WAITING_MAX = 1_000_000

/** The options of the storage, without the path. */
export interface DiskOptions extends HousekeepingLimits {
  readonly syncMs: number
  readonly maxBytes: number
  readonly awaitMembersMs: number
  readonly startupClearAfterMs: number
}

/** What a {@link Disk} runs on. */
export interface DiskDeps {
  readonly clock: Clock
  readonly options: DiskOptions
  /** See {@link ScopeDisk}. Default 1,000,000. Tests set a low one, so that they reach it. */
  readonly waitingMax?: number
  /** Rejects with a PersistedFileError. */
  open(): Promise<PersistedFile>
  /** Puts a damaged file out of the way. Returns its new name. */
  setAside(): Promise<string>
  /** Opens an empty file for sessions that are set aside. It replaces the last one. Default: they are not kept. */
  readonly openOld?: () => Promise<PersistedFile>
  warn(text: string): void
}

/**
 * Persists a member's records in one file. Writes what has changed every `syncMs`. If the file cannot be used, the member works
 * without it, and it is tried again from time to time. What it has is then merged into the copies.
 */
export class Disk implements MemberStorage, ScopeDisk {
  readonly persisted: Set<string> = new Set()
  readonly clock: Clock
  readonly options: DiskOptions
  readonly waitingMax: number
  readonly housekeeping: Housekeeping
  readonly health: DiskHealth
  readonly policy: FolderPolicy
  readonly warn: (text: string) => void
  readonly openOld: ScopeDisk['openOld']
  file: PersistedFile | undefined
  isClosed = false
  hadPeers = false
  wasDamaged = false
  openings = 0
  writeImage: ImageWrite | undefined
  readonly #deps: DiskDeps
  readonly #scopes = new Map<string, DiskScope>()
  /** Scopes whose records must be deleted. */
  readonly #dropped = new Set<string>()
  #opened: Promise<void> | undefined
  #verifyAtMs = 0
  #triedAtMs = 0
  /** Why the file cannot be written, since when, and when it is tried again. It may still be readable. */
  #trouble: { readonly problem: FileProblem; readonly sinceMs: number; readonly retryAtMs: number } | undefined
  #settingAside: Promise<void> | undefined
  readonly #timers = new Set<Timer>()
  #writing: Promise<boolean> | undefined
  /** Whether no write is running or planned. */
  #isIdle = false
  /** Whether the last write of `close` is over. */
  #hasEnded = false
  /** The problem that was reported last. Undefined once the file can be written again. */
  #problem: { readonly kind: FileProblem; readonly why: string } | undefined

  constructor(deps: DiskDeps, health: DiskHealth = new DiskHealth(deps), policy: FolderPolicy = OWN_FOLDER) {
    this.#deps = deps
    this.clock = deps.clock
    this.options = deps.options
    this.health = health
    this.policy = policy
    this.warn = health.warn
    this.openOld = deps.openOld
    this.waitingMax = deps.waitingMax ?? WAITING_MAX
    this.housekeeping = new Housekeeping(deps.options, () => this.#scopes.values())
  }

  get problem(): string | undefined {
    return this.#problem?.why
  }

  get isReading(): boolean {
    return [...this.#scopes.values()].some(({ copy }) => copy === undefined)
  }

  get isNewFolder(): boolean {
    return this.policy.hasJournals && [...this.#scopes.values()].some(({ wasEmpty }) => wasEmpty)
  }

  scope(name: string, hosts?: OtherHosts): RecordPersistence {
    const scope = new DiskScope(this, name, hosts)
    this.#scopes.set(name, scope)
    return scope
  }

  opened(): Promise<void> {
    this.#opened ??= this.#open()
    return this.#opened
  }

  async stored(): Promise<boolean> {
    // The write under way may have begun before the last change.
    await this.#writing
    return await this.#write()
  }

  changed(): void {
    if (this.#trouble === undefined) this.#resume(this.options.syncMs)
  }

  drop(name: string, wasRead: boolean): void {
    this.#scopes.delete(name)
    if (!wasRead) return
    this.persisted.delete(name)
    // In a reload it goes to the next process, which has no other disk.
    if (!this.#isReloading()) this.#dropped.add(name)
  }

  async reportUnused(names: readonly string[]): Promise<void> {
    try {
      for (const name of names) {
        for await (const some of this.file?.entries(`${name}/`) ?? []) {
          if (!some.some(([, entry]) => isRecordEntry(entry))) continue
          return this.warn(
            'It has sessions that this member does not use, because sessions.manager or sessions.partitions has changed. ' +
              'To get them back, start with the earlier values',
          )
        }
      }
    } catch {
      // The member works without these records, so it need not be able to read them.
    }
  }

  async close(isStoredByHolder?: () => Promise<boolean>, spentMs = 0): Promise<void> {
    if (this.isClosed) return
    this.isClosed = true
    for (const timer of this.#timers) timer.cancel()
    let isStored = await this.stored()
    if (this.#trouble?.problem === 'replaced') isStored = await this.stored()
    await this.#whileInUse(this.policy.stopWaitMs(spentMs), async () => {
      isStored ||= (this.policy.hasJournals && (await isStoredByHolder?.())) || (await this.stored())
      return isStored
    })
    if (!isStored && this.#trouble?.problem === 'in use')
      this.warn('This member stops, and leaves the writing to the process that uses it')
    else if (!isStored) this.warn('This member stops, and could not write its last changes')
    this.#hasEnded = true
    // Another process of the host may have asked for a write meanwhile.
    await this.#writing
    if (this.file !== undefined) for (const scope of this.#scopes.values()) this.writeImage ??= scope.createImage()
    this.#scopes.clear()
    this.policy.close()
    await this.#leaveFile()
  }

  /** `file`: the one that has failed. If it is closed by now, that was the reason. */
  async failed(error: unknown, file: PersistedFile | undefined): Promise<void> {
    if (file !== this.file) return
    const problem = error instanceof PersistedFileError ? error.problem : 'unusable'
    const why = messageOf(error)
    const now = this.clock.monotonic()
    const isNew = this.#trouble?.problem !== problem
    const unlockedMs = Math.max(0, now - this.#triedAtMs - LOCKED_ATTEMPT_MS)
    const sinceMs = isNew ? now : this.#trouble!.sinceMs + unlockedMs
    const isBrief = problem === 'in use' || problem === 'replaced' || (problem === 'damaged' && isNew)
    this.#trouble = { problem, sinceMs, retryAtMs: isBrief ? now : now + RETRY_MS }
    if (problem === 'damaged') {
      this.wasDamaged = true
      this.#settingAside = this.#setAside(why)
      await this.#settingAside
    } else if (problem === 'replaced') {
      this.health.replaced()
      // A copy has the same count, although it lacks the last writes.
      this.openings = -1
      await this.#leaveFile()
    } else if (problem !== 'in use') this.#warn(problem, why)
    else if (this.policy.mayBeLockedByPeer(this.#isReloading())) this.#trouble = { ...this.#trouble, sinceMs: now }
    else if (now - sinceMs >= PREDECESSOR_MS) this.#warn(problem, this.policy.lockedByStranger)
  }

  async #open(): Promise<void> {
    const { clock, options, housekeeping, warn } = this
    await this.#whileInUse(this.policy.startWaitMs, () => this.#acquire())
    if (this.#trouble?.problem === 'damaged') await this.#acquire()
    if (this.isClosed) return
    const run = (): void => {
      this.policy.check()
      this.#resume(0)
    }
    this.#timers.add(Scheduler.of(clock).add({ tickMs: POLL_MS, sleepMs: VERIFY_MS, isBusy: () => false, run }))
    this.#repeat(Math.min(options.syncMs, POLL_MS), this.#sync)
    if (housekeeping.isNeeded) {
      this.#repeat(HOUSEKEEPING_MS, () => {
        if (this.file !== undefined) housekeeping.tick(clock.monotonic())
        return HOUSEKEEPING_MS
      })
    }
    const { maxBytes } = options
    if (maxBytes === 0) return
    const limit = new SizeLimit({ clock, maxBytes, scopes: this.#scopes, stored: () => this.stored(), warn })
    this.#repeat(SIZE_MS, async () => {
      const [file, sinceMs] = [this.file, clock.monotonic()]
      if (file !== undefined) await limit.enforce(file).catch(error => this.failed(error, file))
      return Math.max(SIZE_MS, SIZE_PAUSE_FACTOR * (clock.monotonic() - sinceMs))
    })
  }

  /** Writes what has changed. Returns the pause before the next time, or undefined if only a change or the scheduler needs one. */
  readonly #sync = async (): Promise<number | undefined> => {
    const { syncMs } = this.options
    const isWritten = await this.#write()
    const isDone = isWritten
      ? syncMs <= VERIFY_MS && ![...this.#scopes.values()].some(scope => scope.hasChanges)
      : this.#trouble?.problem === 'in use' && this.policy.isWrittenByPeer
    this.#isIdle = isDone
    return isDone ? undefined : isWritten ? syncMs : POLL_MS
  }

  #resume(afterMs: number): void {
    if (!this.#isIdle) return
    this.#isIdle = false
    if (afterMs > 0) this.#repeat(afterMs, this.#sync)
    else void this.#sync().then(pauseMs => this.#repeat(pauseMs, this.#sync))
  }

  /** Repeats some work until the disk closes. The work returns the pause before the next time, if there is one. */
  #repeat(afterMs: number | undefined, work: () => number | Promise<number | undefined>): void {
    if (this.isClosed || afterMs === undefined) return
    const timer = this.clock.setTimer(afterMs, async () => {
      this.#timers.delete(timer)
      this.#repeat(await work(), work)
    })
    this.#timers.add(timer)
  }

  /** Also ends if `attempt` resolves with true. */
  async #whileInUse(forMs: number, attempt: () => Promise<unknown>): Promise<void> {
    const untilMs = this.clock.monotonic() + forMs
    while (!(await attempt()) && this.#trouble?.problem === 'in use' && this.clock.monotonic() < untilMs)
      await sleep(this.clock, POLL_MS)
  }

  /** Opens the file, or makes it writable again. Ends the trouble if that works. */
  async #acquire(): Promise<void> {
    await this.#settingAside
    this.#triedAtMs = this.clock.monotonic()
    const known = this.file
    let file = known
    try {
      const hasRoom = await known?.resume().catch(async error => {
        await this.#leaveFile()
        throw error
      })
      if (hasRoom === false) throw new PersistedFileError('unusable', 'It cannot be written')
      file ??= await this.#deps.open()
      await this.#adopt(file)
      if (known !== this.file) return
      this.file = file
      this.#trouble = undefined
    } catch (error) {
      if (file !== known) await file?.close().catch(() => {})
      await this.failed(error, this.file)
    }
  }

  async #adopt(file: PersistedFile): Promise<void> {
    const [format = 0, openings = 0] = String((await file.get(FILE_KEY)) ?? '')
      .split(' ')
      .map(Number)
    if (format > FORMAT) {
      throw new PersistedFileError('newer', `It has format ${format}, and this release knows up to ${FORMAT}`)
    }
    const isRolledBack = file !== this.file && file.isRolledBack === true
    if (isRolledBack)
      this.warn('Its last writes are incomplete or damaged. This member uses what was written before them')
    if (openings !== this.openings || isRolledBack) {
      for (const scope of this.#scopes.values()) scope.begin()
      this.policy.release()
      this.#dropped.clear()
    }
    const names: string[] = []
    for await (const some of file.entries(HEADERS)) names.push(...some.map(([key]) => key.slice(HEADERS.length)))
    await file.write([[FILE_KEY, Buffer.from(`${FORMAT} ${openings + 1}`)]])
    this.openings = openings + 1
    for (const name of names) if (!this.#dropped.has(name)) this.persisted.add(name)
  }

  #write(): Promise<boolean> {
    this.#writing ??= this.#writeNow().finally(() => {
      this.#writing = undefined
    })
    return this.#writing
  }

  async #writeNow(): Promise<boolean> {
    if (this.#hasEnded) return false
    await this.opened()
    await this.#retry()
    const file = this.file
    if (file === undefined || this.#trouble !== undefined) return false
    const { startupClearAfterMs } = this.options
    try {
      if (this.isClosed || this.clock.monotonic() >= this.#verifyAtMs) {
        this.#verifyAtMs = this.clock.monotonic() + VERIFY_MS - JITTER_MS
        await file.verify?.()
      }
      for (const name of this.#dropped) {
        await file.write([[HEADERS + name, undefined]])
        await file.clear(`${name}/`)
        this.#dropped.delete(name)
      }
      const now = this.clock.monotonic()
      const afterHeader = this.policy.beforeWrite(this.isClosed)
      const olderThanMs = afterHeader ? 0 : Math.min(WRITE_EVERY_MS, startupClearAfterMs / WRITES_PER_AGE)
      const due = [...this.#scopes.values()].filter(scope => scope.isDue(now, olderThanMs))
      const headers: [DiskScope, ScopeHeader][] = []
      for (const scope of due) {
        const header = await scope.write(file)
        if (header !== undefined) headers.push([scope, header])
      }
      if (headers.length > 0)
        await this.health.watch(file.write(headers.map(([scope, header]) => scope.headerChange(header))))
      for (const [scope, header] of headers) scope.written(header, now)
      if (headers.length > 0) afterHeader?.()
      this.#problem = undefined
      return true
    } catch (error) {
      await this.failed(error, file)
      return false
    }
  }

  async #retry(): Promise<void> {
    if (this.#trouble === undefined) return
    const now = this.clock.monotonic()
    let { retryAtMs } = this.#trouble
    // While a peer writes for this member, all is well, and the lock need not be polled.
    if (this.#trouble.problem === 'in use' && this.policy.isWrittenByPeer) {
      this.#trouble = { ...this.#trouble, sinceMs: now }
      this.#problem = undefined
      retryAtMs = this.#triedAtMs + RETRY_MS
    }
    // Reading the database takes much longer than an image, so a process that has started takes the lock instead.
    const yields =
      this.#trouble.problem === 'in use' && [...this.#scopes.values()].some(({ copy }) => copy?.awaitsImage)
    if (this.isClosed || (now >= retryAtMs && !yields)) await this.#acquire()
  }

  /** Whether another process of this server runs. It is expected to have the file. */
  #isReloading(): boolean {
    return [...this.#scopes.values()].some(({ copy }) => copy?.awaited.present.own.length)
  }

  #warn(problem: FileProblem, why: string): void {
    if (this.#problem?.kind === problem) return
    this.#problem = { kind: problem, why }
    this.#deps.warn(`${why}. Until that changes, this member keeps its sessions in memory alone`)
  }

  async #setAside(why: string): Promise<void> {
    await this.#leaveFile()
    try {
      const aside = await this.#deps.setAside()
      this.#deps.warn(`It is damaged (${why}). It is now ${aside}. This member starts a new one`)
    } catch {
      this.#warn('damaged', `It is damaged (${why}), and cannot be moved away`)
    }
  }

  async #leaveFile(): Promise<void> {
    const file = this.file
    this.file = undefined
    this.persisted.clear()
    await file?.close().catch(() => {})
  }
}
