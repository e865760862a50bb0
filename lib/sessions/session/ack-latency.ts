import type { Clock } from '../../base/runtime/runtime.js'

const BOUNDS_MS = [0.25, 0.5, 1, 2.5, 5, 10, 25, 50, 100, 250, 500, 1_000, 2_500, 5_000]

/** A histogram of durations. */
export interface LatencyStatus {
  readonly count: number
  readonly sumMs: number
  /** Cumulative, in ascending order: how many took `maxMs` or less. */
  readonly buckets: readonly { readonly maxMs: number; readonly count: number }[]
}

/** Measures how long session writes wait for their acknowledgements. */
export class AckLatency {
  /** How many writes wait now. */
  pending = 0
  readonly #clock: Pick<Clock, 'monotonic'>
  readonly #buckets = BOUNDS_MS.map(maxMs => ({ maxMs, count: 0 }))
  #count = 0
  #sumMs = 0

  constructor(clock: Pick<Clock, 'monotonic'>) {
    this.#clock = clock
  }

  /** Pass the result to {@link end}. */
  start(): number {
    this.pending++
    return this.#clock.monotonic()
  }

  end(startMs: number): void {
    const ms = this.#clock.monotonic() - startMs
    this.pending--
    this.#count++
    this.#sumMs += ms
    for (const bucket of this.#buckets) if (ms <= bucket.maxMs) bucket.count++
  }

  status(): LatencyStatus {
    return { count: this.#count, sumMs: this.#sumMs, buckets: this.#buckets.map(bucket => ({ ...bucket })) }
  }
}
