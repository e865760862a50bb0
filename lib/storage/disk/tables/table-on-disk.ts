import type { Buffer } from 'node:buffer'
import { JITTER_MS, SLEEP_MS } from '../../../base/runtime/scheduler.js'
import type { StorageHost, StoredTable } from '../../../state/sync/table-storage.js'
import { encodeTableMessage } from '../../../state/table/messages.js'
import { Donation } from '../../../state/table/transfer.js'
import type { Failure } from '../disk-health.js'
import { attempt, kindOf, reasonOf } from '../files/file-errors.js'
import type { ReplacementWatch } from '../files/replacement-watch.js'
import { type JournalDeps, JournalWriter } from '../journal/journal-writer.js'
import { type Job, JobRunner } from './job-runner.js'
import { mergeFile } from './merge-file.js'
import { closeAll, type OpenFile, type TableFiles } from './table-files.js'
import { NO_ROOM, type RoomPurpose, type TableRoom } from './table-room.js'
import { TableShare } from './table-share.js'
import type { TableUse } from './table-use.js'

/** The longest time until the journal is synced, and the size of the files is checked. */
const CHECK_MS = 1_000
/** How often files that cannot be used are tried again. */
const RETRY_MS = 5_000
/** How long a start waits for a holder that is still reading the folder. */
const PENDING_MS = 20_000
/** Each process leaves a journal. With more files than this, a start writes a snapshot at once, because it may not last long. */
const FILES_MAX = 64
/** After a snapshot, the pause is so many times as long as it took. */
const PAUSE_FACTOR = 5

/**
 * Whether this process may read the tables. The holder of the lock checks first whether they are still valid, which is `pending`.
 */
export type TableAccess = 'usable' | 'pending' | 'unusable'

/** What a {@link TableOnDisk} runs on. */
export interface TableOnDiskDeps extends JournalDeps {
  readonly name: string
  readonly files: TableFiles
  readonly use: TableUse
  readonly room: TableRoom
  readonly watch: ReplacementWatch
  /** See `JournalWriterDeps.lastSyncs`. */
  readonly lastSyncs: Set<Promise<void>>
  /** Until this monotonic time, a start waits for the folders of other hosts. */
  readonly awaitUntilMs: number
  folderId(): string | undefined
  access(): TableAccess
}

/** Persists one table. Each process reads all files and appends to its own journal. The oldest one of the host writes the snapshots. */
export class TableOnDisk implements StoredTable {
  readonly #deps: TableOnDiskDeps
  readonly #host: StorageHost
  readonly #writer: JournalWriter
  readonly #jobs: JobRunner
  readonly #failure: Failure
  readonly #share: TableShare
  /** Undefined unless the files should be read: until when the table waits for that. */
  #readByMs: number | undefined
  #isReading = true
  /** Whether the table has what the files had. Only then may it replace them. */
  #isRead = false
  /** Whether the table has changes that no file has. */
  #isBehind = false
  /** The same for changes that should be in this process's journal. The other processes rely on that, so this one must store them. */
  #hasUnstored: boolean
  /** Whether the running snapshot has such changes. */
  #isStoring = false
  #isFlushing = false
  #hasFailed = false
  /** Whether a write has failed for lack of room since the last snapshot. A quota shows only that way. */
  #hasMetFullDisk = false
  #replacements: number
  /** The other folders that the snapshots name. */
  #folders: readonly string[] = []
  /** Those that they named at the start, until they are back. */
  #unmetFolders: readonly string[] | undefined
  #checkAtMs = 0
  #workAtMs = 0

  constructor(deps: TableOnDiskDeps, host: StorageHost) {
    const { clock, files, name, health, watch } = deps
    const lost = (): void => void (this.#hasUnstored = true)
    this.#deps = deps
    this.#host = host
    this.#writer = new JournalWriter({
      ...deps,
      folder: files.journals,
      title: `The journal of ${name}`,
      lost,
      extraBytes: () => this.#share.journalBytes,
    })
    this.#hasUnstored = !host.table.seen.isEmpty
    this.#failure = health.failure()
    this.#share = new TableShare(deps, host, this.#failure)
    this.#replacements = watch.count
    this.#jobs = new JobRunner(clock, error => this.#jobFailed(error))
    this.#readByMs = clock.monotonic() + PENDING_MS
    clock.soon(() => this.tick())
  }

  get folder(): string | undefined {
    return this.#isRead ? this.#deps.folderId() : undefined
  }

  get isReading(): boolean {
    return this.#isReading
  }

  get isWaiting(): boolean {
    return this.#readByMs !== undefined && this.#isReading
  }

  get isUnread(): boolean {
    return !this.#isRead
  }

  get hasUnstored(): boolean {
    return this.#hasUnstored || this.#isStoring
  }

  get isFull(): boolean {
    return this.#hasMetFullDisk || this.#share.isFull
  }

  awaitsFolders(): boolean {
    const { clock, awaitUntilMs, name, health } = this.#deps
    const present = this.#otherFolders()
    if (this.#folders.every(id => present.includes(id))) return false
    if (clock.monotonic() < awaitUntilMs) return true
    health.warn(
      `${name} starts without the folder of another host. Keys that were deleted there can show until it is back`,
    )
    return false
  }

  append(rows: Buffer, isUrgent: boolean): boolean {
    const mayWrite = this.#share.mayAppend(rows.length, isUrgent)
    const isWritten = mayWrite && this.#writer.append([encodeTableMessage({ kind: 'writes', rows })], isUrgent)
    if (!isWritten && this.#host.isCache()) this.#share.giveUpFiles()
    else if (!isWritten) {
      this.#hasUnstored = true
      this.#hasMetFullDisk ||= mayWrite && this.#writer.hasMetFullDisk
    }
    if (this.#isRead) this.#deps.use.note()
    // It may do so too if nobody could check the folder.
    return isWritten && (this.#isRead || this.#deps.access() !== 'unusable')
  }

  changed(): void {
    this.#isBehind = true
    this.#checkAtMs = 0
  }

  readAgain(): void {
    if (!this.#isRead) return
    this.#readByMs = Infinity
    this.#isReading = true
    this.#workAtMs = 0
    this.#deps.clock.soon(() => this.tick())
  }

  tick(): void {
    const nowMs = this.#deps.clock.monotonic()
    if (this.#jobs.isClosed) return
    const isCheckDue = nowMs >= this.#checkAtMs
    if (isCheckDue) this.#check(nowMs)
    if (this.#jobs.isRunning || nowMs < this.#workAtMs) return
    if (this.#readByMs !== undefined) this.#tryToRead(nowMs)
    else if (isCheckDue && !this.#share.isInMemory && (this.#hasUnstored || this.#isOldest()))
      this.#jobs.start(this.#compactIfDue())
  }

  flush(): boolean | undefined {
    // A failure from before the shutdown may be over.
    this.#hasFailed &&= this.#isFlushing || !this.#isRead
    this.#isFlushing = true
    if (this.#hasFailed) return undefined
    this.#deps.watch.check()
    this.#noticeReplacement()
    this.#checkRoom()
    if (this.#share.isInMemory) return undefined
    const isBehind = this.#isBehind || this.#hasUnstored
    // The holder has just ended, and this process may be the next one.
    if (!this.#isRead) return isBehind && ['pending', 'usable'].includes(this.#deps.access()) ? false : undefined
    if (this.#jobs.isRunning) return false
    if (!isBehind && !(this.#isOldest() && this.#namesWrongFolders())) return true
    this.#jobs.start(this.#compact())
    return false
  }

  close(): void {
    this.#jobs.isClosed = true
    this.#writer.close()
  }

  #check(nowMs: number): void {
    // Any tick can be followed by a slow one, so the check is due as soon as that one would be too late.
    this.#checkAtMs = nowMs + CHECK_MS - SLEEP_MS + JITTER_MS
    if (this.#isRead) this.#deps.use.note()
    this.#noticeReplacement()
    this.#checkRoom()
    this.#writer.sync()
  }

  #checkRoom(): void {
    const { isInMemory } = this.#share
    if (this.#isRead) this.#share.check()
    if (!this.#isRead || !isInMemory) return
    this.#isBehind = true
    // The other processes must append to their journals again before a snapshot begins.
    this.#workAtMs = Math.max(this.#workAtMs, this.#deps.clock.monotonic() + 2 * CHECK_MS)
  }

  /** A copy of the folder lacks what was written since it was made. */
  #noticeReplacement(): void {
    const { count } = this.#deps.watch
    attempt(() => this.#writer.verify())
    this.#hasUnstored ||= count !== this.#replacements && !this.#host.table.seen.isEmpty
    this.#replacements = count
  }

  #tryToRead(nowMs: number): void {
    const access = this.#isRead ? 'usable' : this.#deps.access()
    if (access === 'usable') this.#jobs.start(this.#read())
    // The table works without the files, and merges them when it can.
    else if (access !== 'pending' || nowMs >= (this.#readByMs ?? 0)) this.#stopWaiting()
  }

  #stopWaiting(): void {
    if (!this.#isReading) return
    this.#isReading = false
    this.#host.read()
  }

  *#read(): Job {
    this.#readByMs = undefined
    try {
      const { length } = yield* this.#mergeAll()
      this.#isRead = true
      this.#failure.clear()
      if (length > FILES_MAX) yield* this.#compact()
    } finally {
      if (!this.#isRead) this.#readByMs = 0
      // Another process may have died meanwhile.
      if (this.#readByMs !== Infinity && !this.#jobs.isClosed) this.#stopWaiting()
    }
  }

  /** Returns the files that it has merged. They are closed by then. */
  *#mergeAll(): Generator<undefined, OpenFile[]> {
    const { files, name, health } = this.#deps
    const opened = files.openAll()
    const folders = new Set<string>()
    try {
      for (const file of opened) {
        const merged = yield* mergeFile(this.#host.table, file)
        for (const id of merged.folders) folders.add(id)
        if (merged.isDamaged)
          health.warn(`A file of ${name} is damaged. Some keys are lost, unless another member has them`)
        this.#isBehind ||= merged.isDamaged
      }
    } finally {
      closeAll(opened)
    }
    this.#folders = [...folders].filter(id => id !== this.#deps.folderId())
    // A follower may end before it has met the others.
    this.#unmetFolders ??= this.#host.isFollower ? [] : this.#folders
    return opened
  }

  *#compactIfDue(): Job {
    const { files } = this.#deps
    if (!this.#host.isReady() || this.#host.table.seen.isEmpty) return
    // Without a snapshot, the table is new or its files were deleted.
    const isMissing = this.#isBehind || this.#hasUnstored || files.bytes('.snapshot') === 0
    if (isMissing || this.#namesWrongFolders() || this.#share.hasSurplus) yield* this.#compact()
  }

  *#compact(): Job {
    const { clock, files, random, room } = this.#deps
    const sinceMs = clock.monotonic()
    let isDone = false
    try {
      const purpose = this.#share.snapshotPurpose
      const fits = (): boolean => room.left(purpose) >= this.#share.bytes
      // A process that was killed may have left a part of a snapshot.
      if (!fits() && files.remove('.unfinished')) room.measure()
      if (!fits()) throw NO_ROOM
      files.journals.seal()
      const replaced = yield* this.#mergeAll()
      this.#isStoring = this.#hasUnstored
      this.#isBehind = this.#hasUnstored = false
      if (this.#host.isReady()) this.#folders = this.#otherFolders()
      yield* files.replace(replaced, this.#snapshot(purpose), random)
      this.#deps.use.note()
      isDone = true
      this.#hasFailed = this.#hasMetFullDisk = false
      this.#failure.clear()
    } finally {
      room.measure()
      this.#hasUnstored ||= this.#isStoring && !isDone
      this.#isStoring = false
      this.#isBehind ||= !isDone
      const nowMs = clock.monotonic()
      // Full journals cannot wait long.
      const mayPause = this.#readByMs === undefined && !this.#share.isTight
      this.#workAtMs = mayPause ? nowMs + Math.min(RETRY_MS, PAUSE_FACTOR * (nowMs - sinceMs)) : 0
    }
  }

  *#snapshot(purpose: RoomPurpose): Iterable<Uint8Array> {
    const donation = new Donation(this.#host.table)
    yield encodeTableMessage({ kind: 'snapshot', seen: donation.seen, folders: this.#folders })
    for (let isLast = false; !isLast;) {
      const chunk = donation.next()
      isLast = chunk.last !== undefined
      if (!this.#deps.room.take(purpose, chunk.rows.length)) throw NO_ROOM
      yield encodeTableMessage({ kind: 'chunk', id: 0, chunk })
    }
  }

  #otherFolders(): string[] {
    const ids = Array.from(this.#host.peers.hosts.values(), ({ state }) => state.folder ?? '')
    return [...new Set(ids)].filter(id => id !== '' && id !== this.#deps.folderId())
  }

  /** The next start waits for the folders that the snapshot names. One that has not come back for this start may be retired. */
  #namesWrongFolders(): boolean {
    if (!this.#host.isReady() || this.#host.table.seen.isEmpty) return false
    const present = this.#otherFolders()
    this.#unmetFolders = this.#unmetFolders?.filter(id => this.#folders.includes(id) && !present.includes(id))
    return Boolean(this.#unmetFolders?.length) || present.some(id => !this.#folders.includes(id))
  }

  #isOldest(): boolean {
    const { peers, localId } = this.#host
    const precedes = (id: string, folder: string | undefined): boolean =>
      folder === this.folder && id < localId && !peers.isSilent(id)
    return ![...peers.hosts].some(([id, { state }]) => state.isReady && precedes(id, state.folder))
  }

  #jobFailed(error: unknown): void {
    const { clock, name } = this.#deps
    // Another process has finished its snapshot first, and has removed the unfinished one.
    if (kindOf(error) === 'missing') return
    this.#hasFailed = true
    if (this.#isRead && this.#host.isCache() && kindOf(error) === 'full') this.#share.giveUpFiles()
    this.#workAtMs = clock.monotonic() + RETRY_MS
    const why = reasonOf(error)
    this.#failure.report(
      `The files of ${name} cannot be read or written (${why})`,
      'Until that changes, a restart can lose its keys',
    )
  }
}
