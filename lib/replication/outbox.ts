import type { Clock, Timer } from '../base/runtime/runtime.js'
import type { RecordKey } from './model/record-key.js'

/** More than this is sent at once, so that it fits into the queue of each member. */
const BYTES_MAX = 4 * 1024 * 1024

/** When collected writes are sent to the other members. */
export interface OutboxOptions {
  /** At the latest after this time, in milliseconds. */
  readonly intervalMs: number
  /** As soon as this many records have changed. 0: only after the time. */
  readonly records: number
}

/**
 * Keeps back the writes that nobody waits for, and sends them together. A write that is sent alone wakes up other
 * processes, which costs several times as much as the write.
 */
export class Outbox {
  readonly #clock: Clock
  readonly #options: OutboxOptions
  readonly #changed = new Set<RecordKey>()
  #waiting: (() => void)[] = []
  #bytes = 0
  #timer: Timer | undefined

  constructor(clock: Clock, options: OutboxOptions) {
    this.#clock = clock
    this.#options = options
  }

  /** Calls `send` later, in the order of these calls. */
  add(key: RecordKey, bytes: number, send: () => void): void {
    const { intervalMs, records } = this.#options
    this.#waiting.push(send)
    this.#changed.add(key)
    this.#bytes += bytes
    if (this.#bytes >= BYTES_MAX || (records > 0 && this.#changed.size >= records)) this.flush()
    else this.#timer ??= this.#clock.setTimer(intervalMs, () => this.flush())
  }

  get isEmpty(): boolean {
    return this.#waiting.length === 0
  }

  /** Whether a write to this record waits here. */
  has(key: RecordKey): boolean {
    return this.#changed.has(key)
  }

  /** Sends everything now. Call it before a message that may build on these writes. */
  flush(): void {
    if (this.#waiting.length === 0) return
    const waiting = this.#waiting
    this.#waiting = []
    this.#changed.clear()
    this.#bytes = 0
    this.#timer?.cancel()
    this.#timer = undefined
    for (const send of waiting) send()
  }
}
