import { BACKLOG_BYTES, type BufferLimit, type LimitedBuffer } from './buffer-limit.js'
import { type Cause, encodeNote, type Message } from './notes.js'

const BACKLOG_MS = 60_000
/** The objects around a batch. */
export const OVERHEAD_BYTES = 256

interface BacklogDeps {
  readonly limit: BufferLimit
  /** The first batch that a subscriber has not confirmed. */
  firstNeeded(): number
  /** Batches were dropped. */
  dropped(): void
}

interface KeptBatch {
  readonly bytes: Uint8Array
  readonly atMs: number
  /** The size of all batches before it. */
  readonly offset: number
  readonly messagesBefore: number
}

/** The latest batches of this publisher, encoded and numbered. */
export class Backlog implements LimitedBuffer {
  /** The number of the first batch that is kept, and of the next one to be added. */
  oldest = 1
  end = 1
  readonly #deps: BacklogDeps
  readonly #batches = new Map<number, KeptBatch>()
  #endOffset = 0
  #messages = 0
  /** When the last batch was published that is no longer kept. */
  #droppedAtMs = -Infinity

  constructor(deps: BacklogDeps) {
    this.#deps = deps
    deps.limit.buffers.add(this)
  }

  get bytes(): number {
    return this.bytesBetween(this.oldest, this.end)
  }

  add(messages: Message[], causes: Cause[], nowMs: number): void {
    const encoded = encodeNote({ batch: { number: this.end, messages, causes } })
    // A small Buffer would keep its whole pool in memory.
    const bytes = encoded.buffer.byteLength > encoded.length ? new Uint8Array(encoded) : encoded
    this.#batches.set(this.end++, { bytes, atMs: nowMs, offset: this.#endOffset, messagesBefore: this.#messages })
    this.#messages += messages.length
    this.#endOffset += bytes.length + OVERHEAD_BYTES
    this.#deps.limit.keptBytes += bytes.length + OVERHEAD_BYTES
    this.trim(nowMs)
    this.#deps.limit.enforce()
  }

  /** Drops all batches and skips a number, so that subscribers get a gap. */
  skip(nowMs: number): void {
    this.add([], [], nowMs)
    this.shed(() => true, false)
  }

  /** `number` is from `oldest` to before `end`. */
  get(number: number): Uint8Array {
    return this.#batches.get(number)!.bytes
  }

  trim(nowMs: number): void {
    this.shed(() => this.bytes > BACKLOG_BYTES || nowMs - this.#batches.get(this.oldest)!.atMs > BACKLOG_MS, false)
  }

  shed(isNeeded: () => boolean, isSafe: boolean): void {
    const { oldest } = this
    const end = isSafe ? this.#deps.firstNeeded() : this.end
    while (this.oldest < end && isNeeded()) this.#dropOldest()
    if (this.oldest > oldest) this.#deps.dropped()
  }

  /** Gives its memory back to the process. */
  close(): void {
    while (this.oldest < this.end) this.#dropOldest()
    this.#deps.limit.buffers.delete(this)
  }

  /** The first batch from this time on. Less than `oldest` if that one is no longer kept. */
  firstSince(sinceMs: number): number {
    if (this.#droppedAtMs >= sinceMs) return this.oldest - 1
    let number = this.end
    while (number > this.oldest && this.#batches.get(number - 1)!.atMs >= sinceMs) number--
    return number
  }

  /** Infinity if `from` is no longer kept. */
  bytesBetween(from: number, to: number): number {
    return from < this.oldest ? Infinity : this.#offsetOf(to) - this.#offsetOf(from)
  }

  /** The number of messages in this batch and all later ones. `first` is at least `oldest`. */
  messagesFrom(first: number): number {
    return this.#messages - (this.#batches.get(first)?.messagesBefore ?? this.#messages)
  }

  #dropOldest(): void {
    const { bytes, atMs } = this.#batches.get(this.oldest)!
    this.#batches.delete(this.oldest++)
    this.#droppedAtMs = atMs
    this.#deps.limit.keptBytes -= bytes.length + OVERHEAD_BYTES
  }

  #offsetOf(number: number): number {
    return this.#batches.get(number)?.offset ?? this.#endOffset
  }
}
