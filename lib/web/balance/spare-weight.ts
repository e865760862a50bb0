/** A change of the weight needs this time to show its effect. */
const EFFECT_MS = 15_000
const LEAST = 0.1
const DOWN = 0.7
const UP = 0.1
/** The weight rises again if requests wait for less than this part of the limit. */
const CALM = 0.2

/**
 * The part of its weight that a server can carry. It falls step by step while requests wait too long for the event loop, and
 * rises again when they hardly wait. In between it stays, so that clients do not go back and forth.
 */
export class SpareWeight {
  readonly #limitMs: number
  #part = 1
  #changedAtMs = -Infinity

  /** `limitMs`: how long requests may wait. 0: any time. */
  constructor(limitMs: number) {
    this.#limitMs = limitMs
  }

  /** From 0.1 to 1. */
  get part(): number {
    return this.#part
  }

  /** `waitMs`: how long requests have waited lately. */
  note(waitMs: number, nowMs: number): void {
    if (this.#limitMs === 0 || nowMs - this.#changedAtMs < EFFECT_MS) return
    const part =
      waitMs > this.#limitMs ? this.#part * DOWN : waitMs < this.#limitMs * CALM ? this.#part + UP : this.#part
    const next = Math.min(1, Math.max(LEAST, part))
    if (next !== this.#part) this.#changedAtMs = nowMs
    this.#part = next
  }
}
