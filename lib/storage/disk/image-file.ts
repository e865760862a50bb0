import { Buffer } from 'node:buffer'
import { hash } from 'node:crypto'
import path from 'node:path'
import type { Clock } from '../../base/runtime/runtime.js'
import { endOfTurn } from '../../base/runtime/time-limit.js'
import type { ImageWrite } from '../../replication/record-persistence.js'
import type { LastImage } from '../../replication/repair/persisted-copy.js'
import { attempt } from './files/file-errors.js'
import { withFile } from './files/file-system.js'
import type { JournalFolder } from './journal/journal-folder.js'
import { decodeEntries, encodeEntry, MARKER_BYTES } from './journal/journal-format.js'

/** So many bytes are read in one turn of the event loop. The first entry must fit into them. */
const READ_BYTES = 1_048_576
/** The next start reads the altered records from the database in one turn. */
const ALTERED_MAX = 5_000
/** An image is written only if this many times its size is free, because a compaction can need a second copy of the database. */
const ROOM_FACTOR = 3
const WRITE_MS_MAX = 3_000

/**
 * The image that a clean shutdown leaves for the next start; see the README of this folder. It is among the journals, where earlier
 * releases overlook it. `state` names the state of the database for which it is valid. No method throws.
 */
export class ImageFile {
  readonly #folder: JournalFolder
  readonly #clock: Clock
  readonly #path: string

  constructor(folder: JournalFolder, clock: Clock) {
    this.#folder = folder
    this.#clock = clock
    this.#path = path.join(folder.path, 'image')
  }

  /** Call it with the lock, so that the next holder finds the file to remove. The result fills it, and needs no lock. */
  create(state: string, { bytes, altered, pieces }: LastImage): ImageWrite | undefined {
    const { fs, path: folder } = this.#folder
    const hasRoom = (attempt(() => fs.volumeBytes(folder, 'free')) ?? 0) >= ROOM_FACTOR * bytes
    const fd = hasRoom && altered.size <= ALTERED_MAX ? attempt(() => fs.open(this.#path, 'wx')) : undefined
    if (fd === undefined) return undefined
    return async hasTime => {
      const untilMs = this.#clock.monotonic() + WRITE_MS_MAX
      try {
        fs.write(fd, encodeEntry(markerOf(state), [Buffer.from(JSON.stringify([...altered]))]), 0)
        for (const piece of pieces) {
          if (!hasTime() || this.#clock.monotonic() > untilMs) return this.remove()
          fs.write(fd, piece, fs.sizeOf(fd))
          await endOfTurn(this.#clock)
        }
      } catch {
        this.remove()
      } finally {
        attempt(() => fs.close(fd))
      }
    }
  }

  /** Returns the keys of the records that the database has in a later state. Undefined: nothing was loaded. */
  async load(state: string, take: (piece: Uint8Array) => string): Promise<string[] | undefined> {
    const memory = Buffer.allocUnsafeSlow(READ_BYTES)
    const { fs } = this.#folder
    const read = (at: number): Buffer =>
      memory.subarray(0, attempt(() => withFile(fs, this.#path, 'r', fd => fs.read(fd, memory, at))) ?? 0)
    const [first] = decodeEntries(markerOf(state), read(0)).entries
    if (first === undefined) return undefined
    const altered: string[] = JSON.parse(first.toString())
    for (let at = first.byteOffset + first.length; ; at += READ_BYTES) {
      const piece = read(at)
      const outcome = take(piece)
      if (outcome !== 'more' || piece.length < READ_BYTES) return outcome === 'loaded' ? altered : undefined
      await endOfTurn(this.#clock)
    }
  }

  remove(): void {
    attempt(() => this.#folder.fs.remove(this.#path))
  }
}

function markerOf(state: string): Buffer {
  return hash('sha256', state, 'buffer').subarray(0, MARKER_BYTES)
}
