import { Buffer } from 'node:buffer'
import { closeSync, existsSync, ftruncateSync, openSync, writeSync } from 'node:fs'
import type { Clock, Random } from '../../../../base/runtime/runtime.js'
import { PRIVATE_FILE } from '../level-folder.js'
import { reasonOf } from '../persisted-file.js'
import { isFull, type JournalFolder } from './journal-folder.js'
import { encodeEntry, MARKER_BYTES } from './journal-format.js'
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

interface JournalWriterDeps {
  readonly clock: Clock
  readonly random: Random
  readonly folder: JournalFolder
  readonly reserve: Reserve
  /** Default 64 MiB. Tests set a low one, so that they reach it. */
  readonly bytesMax?: number | undefined
  failed(why: string): void
}

interface OpenJournal {
  readonly marker: Buffer
  readonly path: string
  readonly fd: number
  bytes: number
}

/** Appends to the journal of this process. It does not call fsync: the entries survive the process, but not a power loss. */
export class JournalWriter {
  readonly #deps: JournalWriterDeps
  readonly #bytesMax: number
  #file: OpenJournal | undefined
  /** The size of all journals when they were last measured, and what this process has added since. */
  #measuredBytes = 0
  #addedBytes = 0
  #failure: { readonly untilMs: number; readonly isDiskFull: boolean } | undefined
  #isClosed = false

  constructor(deps: JournalWriterDeps) {
    this.#deps = deps
    this.#bytesMax = deps.bytesMax ?? JOURNAL_BYTES_MAX
  }

  /** Of the file that it appends to, if one is open. */
  get fd(): number | undefined {
    return this.#file?.fd
  }

  /** Returns whether the holder of the lock will find the entry. */
  append(pieces: readonly Uint8Array[], isLogout: boolean): boolean {
    if (this.#isClosed || (!isLogout && this.#isPaused())) return false
    for (let attempt = 0; attempt < ATTEMPTS; attempt++) {
      try {
        if (this.#write(pieces, isLogout)) return true
      } catch (error) {
        this.#pause(isFull(error))
        if (isLogout && isFull(error) && this.#deps.reserve.releaseStep()) continue
        this.#deps.failed(reasonOf(error))
        return false
      }
    }
    return false
  }

  close(): void {
    this.#isClosed = true
    this.#leaveFile()
  }

  /** Returns false if the file was sealed, because the holder may then have read it before this entry was there. */
  #write(pieces: readonly Uint8Array[], isLogout: boolean): boolean {
    this.#checkLimit(isLogout)
    this.#file ??= this.#create()
    const file = this.#file
    const entry = encodeEntry(file.marker, pieces)
    try {
      for (let done = 0; done < entry.length; )
        done += writeSync(file.fd, entry, done, entry.length - done, file.bytes + done)
    } catch (error) {
      this.#cutOff(file)
      throw error
    }
    file.bytes += entry.length
    this.#addedBytes += entry.length
    if (existsSync(file.path)) return true
    this.#leaveFile()
    return false
  }

  #checkLimit(isLogout: boolean): void {
    const bytesMax = this.#bytesMax * (isLogout ? LOGOUT_FACTOR : 1)
    const isKnown = this.#file !== undefined && this.#addedBytes < this.#bytesMax * MEASURE_SHARE
    if (isKnown && this.#measuredBytes < bytesMax) return
    this.#measuredBytes = this.#deps.folder.bytes()
    this.#addedBytes = 0
    if (this.#measuredBytes < bytesMax) return
    throw new Error('The journals have reached their limit. Restart the process that has the lock if it hangs')
  }

  #create(): OpenJournal {
    const { folder, random } = this.#deps
    const marker = Buffer.from(random.bytes(MARKER_BYTES))
    const path = folder.fileOf(marker)
    folder.make()
    return { marker, path, fd: openSync(path, 'wx', PRIVATE_FILE), bytes: 0 }
  }

  /** Removes a part of an entry, which would look like damage once another entry follows. */
  #cutOff(file: OpenJournal): void {
    try {
      ftruncateSync(file.fd, file.bytes)
    } catch {
      this.#leaveFile()
    }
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
    const file = this.#file
    this.#file = undefined
    try {
      if (file !== undefined) closeSync(file.fd)
    } catch {
      // The descriptor is free all the same.
    }
  }
}
