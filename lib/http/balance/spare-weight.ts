/** A change of the weight needs this time to show its effect. */
const EFFECT_MS = 15_000
const LEAST = 0.1
const DOWN = 0.7
const UP = 0.1
/** The weight rises again if requests wait for less than this part of the limit. */
const CALM = 0.2
/** So many clients must come back before it can be the load balancer's fault. */
const RETURNS_MIN = 5
const RETURNED_PART = 0.1
/** If clients come back in one round only, their server may have had a short outage. */
const ROUNDS_MIN = 3
/** Older moves count less and less, so that a change of the load balancer shows soon. */
const MOVES_MAX = 100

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

/** Notices that the load balancer does not send clients where their cookie leads. */
export class Returns {
  #moves = 0
  #returns = 0
  /** Rounds in which clients came back, since the last one in which all stayed away. */
  #rounds = 0

  /** Adds the moves of a round, and the clients that came back in it. Returns whether moving clients is pointless. */
  add(moves: number, returns: number): boolean {
    this.#moves += moves
    this.#returns += returns
    if (returns > 0) this.#rounds++
    else if (moves > 0) this.#rounds = 0
    const areMany = this.#returns >= RETURNS_MIN && this.#returns > this.#moves * RETURNED_PART
    while (this.#moves > MOVES_MAX) {
      this.#moves /= 2
      this.#returns /= 2
    }
    return areMany && this.#rounds >= ROUNDS_MIN
  }
}
