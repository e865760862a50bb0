/** So many clients must come back before it can be the load balancer's fault. */
const RETURNS_MIN = 5
const RETURNED_PART = 0.1
/** If clients come back in one round only, their server may have had a short outage. */
const ROUNDS_MIN = 3
/** Older moves count less and less, so that a change of the load balancer shows soon. */
const MOVES_MAX = 100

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
