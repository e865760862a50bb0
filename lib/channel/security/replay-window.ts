/** How far a datagram may be behind the newest one. */
const WINDOW = 32

/**
 * Remembers which numbers of one sender have arrived. Datagrams can arrive in any order, but a number that arrives twice was
 * recorded and sent again by somebody else.
 */
export class ReplayWindow {
  #newest = -1
  /** Bit n is set if the number `newest - n` has arrived. */
  #arrived = 0

  /** Returns false if the number has arrived before, or is too old to tell. */
  take(number: number): boolean {
    const ahead = number - this.#newest
    if (ahead > 0) {
      this.#arrived = ahead < WINDOW ? (this.#arrived << ahead) | 1 : 1
      this.#newest = number
      return true
    }
    if (-ahead >= WINDOW) return false
    const bit = 1 << -ahead
    if ((this.#arrived & bit) !== 0) return false
    this.#arrived |= bit
    return true
  }
}
