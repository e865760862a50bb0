import type { JournaledDeltas } from '../../../replication/repair/journaled-deltas.js'
import type { Failure } from '../disk-health.js'
import { reasonOf } from '../files/file-errors.js'
import type { ScopeHeader } from '../scope-header.js'
import type { JournalFolder } from './journal-folder.js'
import { type JournalDeps, JournalWriter } from './journal-writer.js'

interface JournalsDeps extends JournalDeps {
  readonly folder: JournalFolder
  /** For how long a delta is kept that needs changes which this copy lacks. */
  readonly keepMs: number
  hasHolder(): boolean
}

/**
 * The journal of this process, and the holder's work on all journals: it merges them into its copy, and removes them once the
 * database has their deltas.
 */
export class Journals {
  readonly #deps: JournalsDeps
  readonly #writer: JournalWriter
  readonly #reads: Failure
  /** Only while this process is the holder, and its copy has everything that the database has. */
  #deltas: JournaledDeltas | undefined
  /** Sealed files whose deltas are in the copy. */
  readonly #merged = new Set<string>()
  #isMerging = false

  constructor(deps: JournalsDeps) {
    this.#deps = deps
    this.#reads = deps.health.failure()
    this.#writer = new JournalWriter({ ...deps, title: 'Its journal' })
  }

  /** The files that can be removed once a header is synced that is made after this call. */
  get merged(): string[] {
    return [...this.#merged]
  }

  append(delta: readonly Uint8Array[], isLogout: boolean): boolean {
    return this.#writer.append(delta, isLogout)
  }

  /**
   * Call when the copy has the database with this header. Journals belong to their database: on top of another one they could bring
   * back a session that has ended since. Throws the errors of the file system.
   */
  adopt(deltas: JournaledDeltas, header: ScopeHeader | undefined): void {
    const { folder, reserve } = this.#deps
    if (header?.hasJournals !== true) {
      const names = folder.seal()
      // An earlier release has run without them. Only their logouts are still certain to hold.
      const logouts = header === undefined ? [] : deltas.logoutsIn(this.#read(new Set(names)))
      for (const logout of logouts) this.append([logout], true)
      this.remove(names)
      // Otherwise a power loss could bring them back, beside a header that trusts them.
      if (names.length > 0) folder.syncNow()
    }
    this.#deltas = deltas
    this.merge()
    reserve.fill()
  }

  /** Call when the database is a new one, or another process has written it. */
  release(): void {
    this.#deltas = undefined
    this.#merged.clear()
  }

  /** Does nothing unless this process is the holder. */
  merge(): void {
    try {
      if (this.#deltas !== undefined && !this.#isMerging) this.#merge(this.#deltas)
    } catch (error) {
      this.#warnOfFailure(error)
    }
  }

  remove(names: readonly string[]): void {
    for (const name of names) {
      this.#deps.folder.remove(name)
      this.#merged.delete(name)
    }
  }

  close(): void {
    this.release()
    this.#writer.close()
  }

  #merge(deltas: JournaledDeltas): void {
    const { folder, keepMs } = this.#deps
    // A listener of a merged change may notice a stall, which leads here again.
    this.#isMerging = true
    this.#reads.clear()
    try {
      const names = new Set(folder.seal().filter(name => !this.#merged.has(name)))
      const { waiting, unreadable } = deltas.merge(this.#read(names), keepMs)
      if (unreadable > 0) this.#warnOfDamage()
      if (!waiting.every(delta => this.append([delta], false))) return
      for (const name of names) if (folder.isSealed(name)) this.#merged.add(name)
    } finally {
      this.#isMerging = false
    }
  }

  /** A file that cannot be read is deleted from `names`, and so tried again the next time. */
  *#read(names: Set<string>): Iterable<Uint8Array> {
    for (const name of names) {
      try {
        const { entries, damaged } = this.#deps.folder.read(name)
        if (damaged > 0) this.#warnOfDamage()
        yield* entries
      } catch (error) {
        names.delete(name)
        this.#warnOfFailure(error)
      }
    }
  }

  #warnOfFailure(error: unknown): void {
    this.#reads.report(`A journal cannot be read (${reasonOf(error)})`, 'Its changes may be missing until that changes')
  }

  #warnOfDamage(): void {
    this.#deps.health.warn('A journal has damaged entries. Their changes are lost, unless another member has them')
  }
}
