import type { Clock } from './runtime.js'

/**
 * How long to wait for the next tick of a period, in milliseconds. Ticks fall on multiples of their periods, so that those
 * of one process need a single wake-up, and heartbeats of one host arrive together. With 32 idle members on one host, each
 * process wakes up 15 times a second instead of 40, and all together use a third less CPU.
 */
export function untilTick(nowMs: number, periodMs: number): number {
  const restMs = periodMs - (nowMs % periodMs)
  // A timer can run a little early. It must not wait for the same tick again.
  return Math.ceil(restMs < periodMs / 10 ? restMs + periodMs : restMs)
}

/** The clocks that measure how long ago a tick was. */
type TickClocks = Pick<Clock, 'monotonic'> & Partial<Pick<Clock, 'wall' | 'soon'>> & { idleMs?(): number }

interface StallLimits {
  readonly tickMs: number
  readonly stallFenceMs: number
}

/**
 * When a repeated timer ran last, to notice that the process stalled. It takes two clocks, because the monotonic one
 * leaves out the time in which the machine was suspended. If somebody sets the wall clock forward, that looks the same,
 * so the reaction to a standstill must do no harm then.
 */
export class LastTick {
  readonly #clocks: TickClocks
  #monotonicMs = 0
  #wallMs = 0
  #idleMs = 0
  #isKeepingUp = false

  constructor(clocks: TickClocks) {
    this.#clocks = clocks
    this.now(clocks.monotonic())
  }

  now(nowMs: number): void {
    this.#monotonicMs = nowMs
    this.#wallMs = this.#clocks.wall?.() ?? nowMs
    this.#idleMs = this.#clocks.idleMs?.() ?? 0
  }

  /**
   * Whether the process may have been paused for more than `stallFenceMs` since the tick. A pause hits the event loop either while it
   * waits or while it runs code. So the two times are judged separately, and sleep does not make a short block look long.
   */
  hasStalled(nowMs: number, { tickMs, stallFenceMs }: StallLimits): boolean {
    // If ticks are rare by comparison, the usual time between them must not count.
    const limitMs = stallFenceMs + (4 * tickMs > stallFenceMs ? tickMs : 0)
    const agoMs = this.agoMs(nowMs)
    if (agoMs <= limitMs) return false
    const idleMs = (this.#clocks.idleMs?.() ?? 0) - this.#idleMs
    return Math.max(idleMs, agoMs - idleMs) > limitMs
  }

  /**
   * Call it for a request. Ticks are rare while a member sleeps, so the work since the last one would make a short block look long.
   * The end of this turn of the event loop counts as a tick instead, unless a stall must be noticed first.
   */
  keepUp(nowMs: number, limits: StallLimits): void {
    if (this.#isKeepingUp || nowMs - this.#monotonicMs <= limits.tickMs) return
    this.#isKeepingUp = true
    this.#clocks.soon?.(() => {
      const endMs = this.#clocks.monotonic()
      this.#isKeepingUp = false
      if (!this.hasStalled(endMs, limits)) this.now(endMs)
    })
  }

  agoMs(nowMs: number): number {
    return Math.max(nowMs - this.#monotonicMs, (this.#clocks.wall?.() ?? nowMs) - this.#wallMs)
  }
}
