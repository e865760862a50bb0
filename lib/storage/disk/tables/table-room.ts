import type { Clock } from '../../../base/runtime/runtime.js'
import { attempt } from '../files/file-errors.js'
import type { FileSystem } from '../files/file-system.js'

/** Tables leave this much of the volume to the sessions, or this share of a small one. */
const SPARED = { bytes: 67_108_864, share: 1 / 5 }
/** The volume is measured again after this time, or when this share of the spared room has been written. */
const MEASURE = { ms: 900, share: 1 / 64 }

/**
 * How much of the spared room must stay free for each purpose. Caches give way first, and a store refuses a `set` while its journal still
 * has room for those under way. A snapshot may borrow some, because it frees the files that it replaces.
 */
const LEVELS = { cache: 1.5, set: 1.25, journal: 1, loan: 0.5 } as const
/** What a table needs room for. */
export type RoomPurpose = keyof typeof LEVELS

/** The error for a write that would take the room of the sessions. */
export const NO_ROOM: Error = Object.assign(new Error('the sessions need the rest of the volume'), { code: 'ENOSPC' })

/** Tells the tables of a process how much they may write. Without a known size of the volume, nothing limits them. Never throws. */
export class TableRoom {
  readonly #measureVolume: (part?: 'free') => number
  readonly #clock: Clock
  #sparedBytes = 0
  #freeBytes = Infinity
  #writtenBytes = 0
  #measureAtMs = -Infinity

  constructor({ fs, root, clock }: { readonly fs: FileSystem; readonly root: string; readonly clock: Clock }) {
    this.#measureVolume = part => fs.volumeBytes(root, part)
    this.#clock = clock
  }

  /** What a snapshot may borrow. */
  get loanBytes(): number {
    return (LEVELS.journal - LEVELS.loan) * this.#sparedBytes
  }

  /** The bytes that are left for this purpose. It can be negative. */
  left(purpose: RoomPurpose): number {
    if (this.#clock.recent() >= this.#measureAtMs || this.#writtenBytes > MEASURE.share * this.#sparedBytes)
      this.measure()
    return this.#freeBytes - this.#writtenBytes - LEVELS[purpose] * this.#sparedBytes
  }

  /** Returns whether so many bytes may be written, and if so counts them. */
  take(purpose: RoomPurpose, bytes: number): boolean {
    const fits = bytes <= this.left(purpose)
    if (fits) this.#writtenBytes += bytes
    return fits
  }

  /** Call it after files were removed. */
  measure(): void {
    const size = attempt(this.#measureVolume) ?? 0
    this.#sparedBytes = size === 0 ? SPARED.bytes : Math.min(SPARED.bytes, SPARED.share * size)
    this.#freeBytes = size === 0 ? Infinity : (attempt(() => this.#measureVolume('free')) ?? Infinity)
    this.#writtenBytes = 0
    this.#measureAtMs = this.#clock.recent() + MEASURE.ms
  }
}
