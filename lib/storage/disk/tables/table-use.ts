import { Buffer } from 'node:buffer'
import path from 'node:path'
import type { Clock } from '../../../base/runtime/runtime.js'
import { attempt } from '../files/file-errors.js'
import { contentOf, type FileSystem, syncFolderNow, withFile } from '../files/file-system.js'

/** A process that stores a table writes the time to this file in the table's folder. */
const USED = 'used'
/** This empty file counts only while the other one is missing, so a process that stores the table ends its effect. */
export const OUTDATED = 'outdated'
/** How often the time is written. */
export const USED_EVERY_MS = 60_000

/** Notes in the folder of a table when a process last stored it, and whether one has changed it without storing it. No method throws. */
export class TableUse {
  readonly #fs: FileSystem
  readonly #clock: Clock
  readonly #folder: string
  #notedAtMs = -Infinity

  constructor({ fs, clock }: { readonly fs: FileSystem; readonly clock: Clock }, folder: string) {
    this.#fs = fs
    this.#clock = clock
    this.#folder = folder
  }

  /** By the clock of the host. Undefined if that is not known. */
  get atMs(): number | undefined {
    return Number(attempt(() => String(contentOf(this.#fs, this.#pathOf(USED))))) || undefined
  }

  /** Whether the files may have keys that were deleted since. */
  get isOutdated(): boolean {
    return this.#has(OUTDATED) && !this.#has(USED)
  }

  /** Call it often while the table is stored. */
  note(): void {
    const [fs, clock] = [this.#fs, this.#clock]
    if (clock.monotonic() < this.#notedAtMs + USED_EVERY_MS) return
    // The folder is missing until the first write.
    attempt(() => {
      withFile(fs, this.#pathOf(USED), 'w', fd => fs.write(fd, Buffer.from(`${clock.wall()}`), 0))
      this.#notedAtMs = clock.monotonic()
    })
  }

  markOutdated(): void {
    attempt(() => {
      withFile(this.#fs, this.#pathOf(OUTDATED), 'w', () => {})
      this.#fs.remove(this.#pathOf(USED))
      syncFolderNow(this.#fs, this.#folder)
    })
  }

  /** Call it with the start of a process that stores only some maps. It has not stored this one if the last use was earlier. */
  markUnlessUsedSince(startMs: number): void {
    if ((this.atMs ?? Infinity) < startMs) this.markOutdated()
  }

  #has(name: string): boolean {
    return attempt(() => this.#fs.stat(this.#pathOf(name))) !== undefined
  }

  #pathOf(name: string): string {
    return path.join(this.#folder, name)
  }
}
