import { MAX_AHEAD_MS } from '../model/hybrid-clock.js'

/** If the wall clock or the group's time gains less than this on the monotonic clock, that is no suspension. */
const STEP_MIN_MS = 1_000

interface Clocks {
  monotonic(): number
  readonly recent?: () => number
  readonly wall?: () => number
  clusterTime(): number
}

/**
 * The clock by which records are idle. It runs on while the process stalls or the machine is suspended, as the clocks of the other
 * members do. A jump of the wall clock alone does not move it, so that setting that one ends no session.
 */
export class IdleClock {
  readonly #clocks: Clocks
  readonly #onStep: (afterMs: number, stepMs: number) => void
  #suspendedMs = 0
  /** By how much the wall clock has jumped ahead without the group's time, which follows only after a real suspension. */
  #unconfirmedMs = 0
  /** When it last did so, by this clock. */
  #jumpedAtMs = 0
  /** How far the wall clock and the group's time were ahead of the monotonic clock in the last tick. */
  #wallAheadMs = Infinity
  #clusterAheadMs = Infinity

  /** `onStep`: a suspension is confirmed late, so all times after `afterMs` that were read from this clock are `stepMs` too early. */
  constructor(clocks: Clocks, onStep: (afterMs: number, stepMs: number) => void) {
    this.#clocks = clocks
    this.#onStep = onStep
  }

  now(): number {
    if (this.#unconfirmedMs >= STEP_MIN_MS) this.tick()
    return this.#clocks.monotonic() + this.#suspendedMs
  }

  /** Like `now`, but usually without reading the clock. */
  get recent(): number {
    const recentMs = this.#unconfirmedMs < STEP_MIN_MS ? this.#clocks.recent?.() : undefined
    return recentMs === undefined ? this.now() : recentMs + this.#suspendedMs
  }

  /** Call it in every tick and after a stall. It reads both clocks together, so that it dates a suspension to its own jump. */
  tick(): void {
    const nowMs = this.#clocks.monotonic()
    const wallAheadMs = (this.#clocks.wall?.() ?? nowMs) - nowMs
    if (wallAheadMs - this.#wallAheadMs >= STEP_MIN_MS) {
      this.#unconfirmedMs += wallAheadMs - this.#wallAheadMs
      this.#jumpedAtMs = nowMs + this.#suspendedMs
    }
    this.#wallAheadMs = wallAheadMs
    const aheadMs = this.#clocks.clusterTime() - nowMs
    const stepMs = Math.min(aheadMs - this.#clusterAheadMs, this.#unconfirmedMs)
    this.#clusterAheadMs = aheadMs
    if (stepMs < STEP_MIN_MS) return
    this.#suspendedMs += stepMs
    this.#unconfirmedMs -= stepMs
    this.#onStep(this.#jumpedAtMs, stepMs)
    this.#jumpedAtMs += stepMs
  }
}

/**
 * How long ago an access was at least, if its stamp is this old. A message can wait in a socket or a journal for any time. A young
 * stamp proves nothing, because the clocks of two members can differ.
 */
export function provenAgeMs(stampAgeMs: number, idleLimitMs: number = Infinity): number {
  return stampAgeMs >= Math.min(MAX_AHEAD_MS, idleLimitMs) ? stampAgeMs : 0
}
