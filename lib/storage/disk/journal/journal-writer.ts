import type { Clock, Random } from '../../../base/runtime/runtime.js'
import type { DiskHealth, Failure } from '../disk-health.js'
import { kindOf, reasonOf } from '../files/file-errors.js'
import { JournalFile } from './journal-file.js'
import type { JournalFolder } from './journal-folder.js'
import type { Reserve } from './reserve.js'

/** The limit for all journals of a folder. A start reads them in one go. */
const JOURNAL_BYTES_MAX = 67_108_864
/** Logouts may exceed the limit by this factor. */
const LOGOUT_FACTOR = 1.5
/** A process measures the journals each time it has written this share of the limit. */
const MEASURE_SHARE = 1 / 64
/** After a failure, changes other than logouts are left out for this long. */
const PAUSE_MS = 1_000
/** How often one entry is tried. The holder may seal the file, and another program may take the room that was freed. */
const ATTEMPTS = 8

/** What all journals of a folder have in common. */
export interface JournalDeps {
  readonly clock: Clock
  /** For the markers of the files. */
  readonly random: Random
  readonly reserve: Reserve
  readonly health: DiskHealth
  /** Default 64 MiB. Tests set a low one, so that they reach it. */
  readonly bytesMax?: number | undefined
}

interface JournalWriterDeps extends JournalDeps {
  readonly folder: JournalFolder
  /** How a message begins that names this journal. */
  readonly title: string
  /** If it is given, a journal is synced before it is closed. The set has each such sync while it runs. */
  readonly lastSyncs?: Set<Promise<void>>
  /** Whether a process runs that shortens the journals. Default: one does. */
  hasHolder?(): boolean
  /** By how many bytes the journals may exceed their limit. Default 0. */
  extraBytes?(): number
  /** Called if entries that were appended may not be in the folder after all. */
  lost?(): void
}

/** Appends to the journal of this process. The entries survive the process at once, but a power loss only after `sync`. */
export class JournalWriter {
  readonly #appends: Failure
  readonly #syncs: Failure
  readonly #deps: JournalWriterDeps
  readonly #bytesMax: number
  #file: JournalFile | undefined
  /** The size of all journals when they were last measured, and what this process has added since. */
  #measuredBytes = 0
  #addedBytes = 0
  #failure: { readonly untilMs: number; readonly isDiskFull: boolean } | undefined
  #isClosed = false

  constructor(deps: JournalWriterDeps) {
    this.#deps = deps
    this.#appends = deps.health.failure()
    this.#syncs = deps.health.failure()
    this.#bytesMax = deps.bytesMax ?? JOURNAL_BYTES_MAX
  }

  /** Whether appends are paused because the disk is full. */
  get hasMetFullDisk(): boolean {
    return this.#failure?.isDiskFull === true
  }

  /** Returns whether the holder of the lock will find the entry. */
  append(pieces: readonly Uint8Array[], isLogout: boolean): boolean {
    if (this.#isClosed || (!isLogout && this.#isPaused())) return false
    for (let attempt = 0; attempt < ATTEMPTS; attempt++) {
      try {
        if (!this.#write(pieces, isLogout)) continue
        // A logout can use room that other changes lack.
        if (!isLogout) this.#appends.clear()
        return true
      } catch (error) {
        const isFull = kindOf(error) === 'full'
        this.#pause(isFull)
        this.#appends.report(
          `${this.#deps.title} cannot be written (${reasonOf(error)})`,
          'Until that changes, a crash can lose changes',
        )
        if (!(isLogout && isFull && this.#deps.reserve.releaseStep())) return false
      }
    }
    return false
  }

  /** Begins to sync the entries so far, or does so when a running sync has ended. */
  sync(): void {
    if (this.#file?.isSynced === false) void this.#file.syncAll().then(error => this.#synced(error))
  }

  /** Leaves a journal that was sealed or replaced, and returns whether it is still open. Throws the errors of the file system. */
  verify(): boolean {
    const state = this.#file?.state
    if (state === 'open') return true
    this.#leaveFile()
    if (state !== 'replaced') return false
    this.#deps.health.replaced()
    this.#deps.lost?.()
    return false
  }

  close(): void {
    this.#isClosed = true
    this.#leaveFile()
  }

  /** Returns false if the file was sealed, because the holder may then have read it before this entry was there. */
  #write(pieces: readonly Uint8Array[], isLogout: boolean): boolean {
    if (this.#file?.isIntact === false) this.#leaveFile()
    this.#checkLimit(isLogout)
    this.#file ??= new JournalFile(this.#deps.folder, this.#deps.random)
    this.#addedBytes += this.#file.append(pieces)
    return this.verify()
  }

  #checkLimit(isLogout: boolean): void {
    const bytesMax = this.#bytesMax * (isLogout ? LOGOUT_FACTOR : 1) + (this.#deps.extraBytes?.() ?? 0)
    const isKnown = this.#file !== undefined && this.#addedBytes < this.#bytesMax * MEASURE_SHARE
    if (isKnown && this.#measuredBytes < bytesMax) return
    this.#measuredBytes = this.#deps.folder.bytes()
    this.#addedBytes = 0
    if (this.#measuredBytes < bytesMax) return
    const cause =
      this.#deps.hasHolder?.() === false
        ? 'no member that responds has the lock. Restart the process that has it if it hangs'
        : 'changes come faster than they are stored, as in a bulk load'
    throw new Error(`The journals have reached their limit, because ${cause}`)
  }

  /** After a failed sync, the system may have dropped the entries, and report success the next time. */
  #synced(error: unknown): void {
    if (!error) return this.#syncs.clear()
    this.#syncs.report(
      `${this.#deps.title} cannot be synced (${reasonOf(error)})`,
      'Until that changes, a power loss can lose changes',
    )
    this.#deps.lost?.()
  }

  /** On a full disk, the reserve is filled first. Otherwise other changes would use up the room that was freed for logouts. */
  #isPaused(): boolean {
    const failure = this.#failure
    if (failure === undefined) return false
    if (this.#deps.clock.monotonic() < failure.untilMs) return true
    if (failure.isDiskFull && !this.#deps.reserve.fill()) this.#pause(true)
    else this.#failure = undefined
    return this.#failure !== undefined
  }

  #pause(isDiskFull: boolean): void {
    this.#failure = { untilMs: this.#deps.clock.monotonic() + PAUSE_MS, isDiskFull }
  }

  #leaveFile(): void {
    const { lastSyncs } = this.#deps
    const file = this.#file
    this.#file = undefined
    if (file === undefined || file.isSynced || lastSyncs === undefined) return file?.close()
    const synced: Promise<void> = file.syncAll().then(error => {
      lastSyncs.delete(synced)
      file.close()
      this.#synced(error)
    })
    lastSyncs.add(synced)
  }
}
