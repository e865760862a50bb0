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
  /** Whether the writer was promised that its write will be stored. Then it must not be given up. */
  isPromised = false
  /** Whether the writer has waited for the database in vain. */
  isOverdue = false
  readonly #clock: Clock
  readonly #settled: WriteOptions['settled']
  #timer: Timer | undefined
  readonly #failsFast: boolean
  #isSettled = false

  /** `failsFast`: a write that is not confirmed in time counts as lost. While `waitsOn` returns true, the time limit begins again. */
  constructor(
    clock: Clock,
    { ack = 'none', copies = 1, timeoutMs = 1_000, settled }: WriteOptions | undefined = {},
    failsFast: boolean,
    waitsOn: () => boolean,
  ) {
    this.#clock = clock
    this.#failsFast = failsFast
    this.wanted = ack === 'none' ? 0 : copies === 'all' ? 1 : copies
    this.timeoutMs = timeoutMs
    this.#settled = settled
    if (settled === undefined || this.wanted === 0) return
    const wait = (): void => {
      this.#timer = new TimeLimit(clock, timeoutMs + (this.wanted > 1 ? REPLICAS_MS : 0), () =>
        waitsOn() ? wait() : this.unconfirmed(),
      )
    }
    wait()
  }

  /** The write is in the queue. That is enough for a writer that waits for no copy. */
  queued(): void {
    if (this.wanted === 0) this.settle('met', 0)
  }

  /** The database has not responded. */
  unconfirmed(): void {
    this.isOverdue = this.wanted > 0
    this.settle('unknown', 0, this.#failsFast)
  }

  /** `copies` have the write. `isLost`: nobody has, and nobody will. */
  settle(outcome: SendReceipt['outcome'], copies: number, isLost = false): void {
    if (this.#isSettled) return
    this.#isSettled = true
    this.isPromised = !isLost
    this.#timer?.cancel()
    this.#settled?.({ outcome, wanted: this.wanted, received: copies, applied: copies, faulty: [] }, isLost)
  }

  /** So many servers have the write. `afterMs`: the writer learns it only then, and its time limit does not count that. */
  stored(copies: number, afterMs = 0): void {
    this.#timer?.cancel()
    if (afterMs > 0) this.#clock.setTimer(afterMs, () => this.stored(copies))
    else this.settle(copies >= this.wanted ? 'met' : 'short', copies)
  }

  lost(): void {
    this.settle('short', 0, true)
  }
}
