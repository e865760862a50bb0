import path from 'node:path'
import type { Random } from '../../../base/runtime/runtime.js'
import { attempt } from '../files/file-errors.js'
import { withFile } from '../files/file-system.js'
import type { JournalFolder } from './journal-folder.js'

const RESERVE_BYTES = 8_388_608
/** A small volume gives at most this share of its size. */
const VOLUME_SHARE = 1 / 8
/** Logouts may use this share. LevelDB needs the rest to open, because it first writes its log of up to 4 MiB as a table. */
const LOGOUT_SHARE = 1 / 4
/** Enough for a block of a journal, and one of the folder's listing. */
const STEP_BYTES = 8_192

/** A file that only takes up room, so that a full disk still has room for logouts and for a start. No method throws. */
export class Reserve {
  readonly #folder: JournalFolder
  readonly #random: Random
  readonly #file: string
  readonly #bytesMax: number

  constructor(folder: JournalFolder, random: Random, bytes: number = RESERVE_BYTES) {
    this.#folder = folder
    this.#random = random
    this.#file = path.join(folder.path, 'reserve')
    this.#bytesMax = bytes
  }

  /** Takes as much room as is missing or free. Returns whether it is complete. */
  fill(): boolean {
    return !!attempt(() => {
      this.#folder.make()
      const { fs } = this.#folder
      const missing = this.#wanted - this.#size
      // Random bytes, because a file system may compress zeros.
      if (missing > 0) withFile(fs, this.#file, 'a', fd => fs.write(fd, this.#random.bytes(missing), fs.sizeOf(fd)))
      return true
    })
  }

  /** Frees room for some logouts. Returns false if their share is used up. */
  releaseStep(): boolean {
    return !!attempt(() => {
      const left = this.#size - STEP_BYTES
      if (left < this.#wanted * (1 - LOGOUT_SHARE)) return false
      this.#folder.fs.truncate(this.#file, left)
      return true
    })
  }

  releaseAll(): void {
    attempt(() => this.#folder.fs.truncate(this.#file, 0))
  }

  get #size(): number {
    return this.#folder.fs.stat(this.#file)?.size ?? 0
  }

  get #wanted(): number {
    const volumeBytes = this.#folder.fs.volumeBytes(this.#folder.path)
    return Math.min(this.#bytesMax, Math.floor(volumeBytes * VOLUME_SHARE) || this.#bytesMax)
  }
}
