/** Milliseconds between two ticks of the transport, unless it is calm. */
export const TRANSPORT_TICK_MS = 200

/** Messages nobody is to acknowledge are followed by a request at most this often. */
const ASK_EVERY_TICKS = 10

/** Whether a member responds on one lane. Silence is counted in ticks, because a process that stalled did not listen either. */
export class ResponseWatch {
  /** Something was written that the member has not confirmed. A plain field, because every message sets it. */
  isOwed = false
  silentTicks = 0
  #moved = false
  #isAsked = false
  #ticksSinceAsked = 0

  get isCalm(): boolean {
    return !this.#isAsked && this.silentTicks === 0
  }

  /** The member has sent something; `all`: it has everything that was written. `true`: it had been silent. */
  heard(all: boolean): boolean {
    const wasSilent = this.silentTicks > 0
    this.#moved = true
    this.#isAsked = false
    this.silentTicks = 0
    if (all) this.isOwed = false
    return wasSilent
  }

  /** The member's system takes bytes, if slowly. */
  moved(): void {
    this.#moved = true
  }

  asked(): void {
    this.isOwed = true
    this.#isAsked = true
    this.#ticksSinceAsked = 0
  }

  /** No connection is open; `isWanted`: one should be. */
  tickClosed(isWanted: boolean): void {
    this.silentTicks = isWanted ? this.silentTicks + 1 : 0
    this.#isAsked = false
  }

  /** `true`: ask now. `isAwaited`: an acknowledgement is due, so silence means something. `slowdown`: see `LocalHealth`. */
  tick(isAwaited: boolean, slowdown = 1, ticks = 1): boolean {
    this.#ticksSinceAsked += ticks
    const hasMoved = this.#moved
    this.#moved = false
    if (!this.isOwed || hasMoved) {
      this.silentTicks = 0
      return false
    }
    if (!this.#isAsked) return isAwaited || this.#ticksSinceAsked >= slowdown * ASK_EVERY_TICKS
    this.silentTicks++
    return false
  }
}
