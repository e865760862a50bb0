/** For each this many milliseconds by which ticks are late, time-outs last once more. */
const STEP_MS = 40
const SLOWDOWN_MAX = 6
/** The share of the lag that is left after a tick that was on time. */
const DECAY = 0.97

/**
 * Notices that this process gets too little CPU, as when many start on one host. Late responses then say nothing about the
 * network, and more connection attempts would make it worse. The idea is that of Lifeguard (Dadgar, Phillips, Currey 2018).
 */
export class LocalHealth {
  #lastLateMs = 0
  #lagMs = 0

  /** How many times as long connections may take now. 1 in a healthy process. */
  get slowdown(): number {
    return 1 + Math.floor(this.#lagMs / STEP_MS)
  }

  /** Whether the last ticks came in time. */
  get isCalm(): boolean {
    return Math.max(this.#lagMs, this.#lastLateMs) < STEP_MS
  }

  /** Call in each tick. A single late one does not count, because that was a pause. */
  ticked(lateMs: number): void {
    this.#lagMs = Math.max(DECAY * this.#lagMs, Math.min(lateMs, this.#lastLateMs, SLOWDOWN_MAX * STEP_MS - 1))
    this.#lastLateMs = lateMs
  }
}

/** What the parts of a channel read of it. */
export type Health = Pick<LocalHealth, 'slowdown'>
