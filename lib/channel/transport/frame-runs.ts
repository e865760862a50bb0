import { Buffer } from 'node:buffer'
import { type FrameChunk, frames, release } from '../wire/frame-space.js'
import { memoryOf, offsetOf } from '../wire/view.js'

/** Pieces shorter than this, on average, are copied together: each takes the system some time. */
const PIECE_BYTES = 2_048

/**
 * Frames that are to leave together. Frames side by side in memory are one piece, and it is written without a copy, as
 * are large frames. Many small pieces are copied into one. The memory is held until `release`.
 */
export class FrameRuns {
  #runs: Uint8Array[] = []
  #bytes = 0
  /** The run that still grows, by its place in memory: a view for each frame would cost more than most frames. */
  #memory: ArrayBufferLike | undefined
  #start = 0
  #end = 0
  /** The memory of the runs, and that of the runs taken. */
  readonly #held: FrameChunk[] = []
  readonly #taken: FrameChunk[] = []

  get bytes(): number {
    return this.#bytes
  }

  add(frame: Uint8Array): void {
    this.#bytes += frame.length
    const memory = memoryOf(frame)
    const start = offsetOf(frame)
    if (memory === this.#memory && start === this.#end) {
      this.#end += frame.length
      return
    }
    this.#finish()
    this.#memory = memory
    this.#start = start
    this.#end = start + frame.length
    const chunk = frames.hold(memory)
    if (chunk !== undefined) this.#held.push(chunk)
  }

  /** Returns all of them in order. Their memory stays as it is until `release`. */
  take(): Uint8Array[] {
    this.#finish()
    const runs = this.#runs
    const bytes = this.#bytes
    this.#runs = []
    this.#bytes = 0
    if (runs.length === 1 || bytes >= PIECE_BYTES * runs.length) {
      for (const chunk of this.#held) this.#taken.push(chunk)
      this.#held.length = 0
      return runs
    }
    const copy = Buffer.concat(runs, bytes)
    this.#release(this.#held)
    return [copy]
  }

  release(): void {
    this.#release(this.#taken)
  }

  /** Drops all. What was taken may still be on its way, so its memory is held for good. */
  clear(): void {
    this.#runs = []
    this.#bytes = 0
    this.#memory = undefined
    this.#release(this.#held)
  }

  #release(chunks: FrameChunk[]): void {
    release(chunks)
    chunks.length = 0
  }

  #finish(): void {
    if (this.#memory === undefined) return
    this.#runs.push(new Uint8Array(this.#memory, this.#start, this.#end - this.#start))
    this.#memory = undefined
  }
}
