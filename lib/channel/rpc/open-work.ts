/** The work that has begun between two calls of {@link OpenWork.mark}, and has not ended. */
export interface Period {
  open: number
}

/** Counts work that is under way, so that a drain can wait for what has begun so far, and need not wait for later work. */
export class OpenWork {
  size = 0
  #period: Period = { open: 0 }

  /** Pass the result to `end`. Work that continues other work belongs to the `period` of that. */
  begin(period: Period = this.#period): Period {
    this.size++
    period.open++
    return period
  }

  end(period: Period): void {
    this.size--
    period.open--
  }

  /** Returns a function that tells whether the work has ended that has begun since the last call. */
  mark(): () => boolean {
    const period = this.#period
    this.#period = { open: 0 }
    return () => period.open === 0
  }
}
