import type { Clock, Timer } from '../../base/runtime/runtime.js'
import { TimeLimit } from '../../base/runtime/time-limit.js'
import type { SendReceipt } from '../../channel/topic.js'
import type { WriteOptions } from '../../replication/model/record-store.js'

/** The server itself ends the wait for replicas. Its response needs a moment. */
const REPLICAS_MS = 1_000

/** Reports the outcome of a write to its writer, once. The database counts as the first copy, its replicas as further ones. */
export class DatabaseReceipt {
  /** How many copies the writer waits for. */
  readonly wanted: number
  readonly timeoutMs: number
  /** Whether the database has the write, so that only its replicas are missing. */
  isWritten = false
  readonly #clock: Clock
  readonly #settled: WriteOptions['settled']
  #timer: Timer | undefined
  #isSettled = false

  /** `isLimited`: a write that is not confirmed within `timeoutMs` counts as lost. Otherwise the database's timeouts end the wait. */
  constructor(
    clock: Clock,
    { ack = 'none', copies = 1, timeoutMs = 1_000, settled }: WriteOptions | undefined = {},
    isLimited: boolean,
  ) {
    this.#clock = clock
    this.wanted = ack === 'none' ? 0 : copies === 'all' ? 1 : copies
    this.timeoutMs = timeoutMs
    this.#settled = settled
    if (!isLimited || settled === undefined || this.wanted === 0) return
    const limitMs = timeoutMs + (this.wanted > 1 ? REPLICAS_MS : 0)
    this.#timer = new TimeLimit(clock, limitMs, () =>
      this.isWritten ? this.#settle('unknown', 1) : this.#settle('unknown', 0, true),
    )
  }

  /** The write is on its way. That is enough for a writer that waits for no copy. */
  sent(): void {
    if (this.wanted === 0) this.#settle('met', 0)
  }

  /** `copies` have the write. `isLost`: the writer gets an error. */
  #settle(outcome: SendReceipt['outcome'], copies: number, isLost = false): void {
    if (this.#isSettled) return
    this.#isSettled = true
    this.#timer?.cancel()
    this.#settled?.({ outcome, wanted: this.wanted, received: copies, applied: copies, faulty: [] }, isLost)
  }

  /** So many servers have the write. `afterMs`: the writer learns it only then, and its time limit does not count that. */
  stored(copies: number, afterMs = 0): void {
    this.#timer?.cancel()
    if (afterMs > 0) this.#clock.setTimer(afterMs, () => this.stored(copies))
    else this.#settle(copies >= this.wanted ? 'met' : 'short', copies)
  }

  lost(): void {
    this.#settle('short', 0, true)
  }
}
