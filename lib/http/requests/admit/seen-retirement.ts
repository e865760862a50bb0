import { QueueMap } from '../../../base/collections/queue-map.js'
import { copied } from '../../../channel/wire/text.js'

/** For this long, a response may still be on its way to the browser, and later ones may overtake it. */
export const IN_FLIGHT_MS = 5_000
const CLIENTS_MAX = 10_000

/** Remembers which clients this member has just told to delete a `SeenCookie`, whichever of its middlewares has served them. */
export class SeenRetirements {
  /** By session id, oldest first. */
  readonly #atMs = new QueueMap<string, number>()
  readonly #now: () => number

  constructor(now: () => number) {
    this.#now = now
  }

  isInFlight(id: string): boolean {
    const atMs = this.#atMs.get(id)
    return atMs !== undefined && this.#now() - atMs < IN_FLIGHT_MS
  }

  /** Returns false if there is no room, so that the cookie must stay. */
  add(id: string): boolean {
    for (let oldest = this.#atMs.oldest(); oldest !== undefined; oldest = this.#atMs.oldest()) {
      if (this.isInFlight(oldest)) break
      this.#atMs.delete(oldest)
    }
    if (this.#atMs.size >= CLIENTS_MAX) return false
    this.#atMs.set(copied(id), this.#now())
    return true
  }
}
