import { processWide } from '../../../base/library-copies.js'
import type { SessionManager } from '../../../sessions/session/session-manager.js'
import { copied } from '../cookies/session-cookie.js'

/** For this long, a response may still be on its way to the browser, and later ones may overtake it. */
export const IN_FLIGHT_MS = 5_000
const CLIENTS_MAX = 10_000

/** All middlewares of a member share them, because they can serve the same client. */
const all = processWide('seenRetirements', () => new WeakMap<object, SeenRetirements>())

/** Remembers which clients this member has just told to delete a `SeenCookie`. */
export class SeenRetirements {
  /** By session id, oldest first. */
  readonly #atMs = new Map<string, number>()

  static of(sessions: SessionManager): SeenRetirements {
    const own = all.get(sessions) ?? new SeenRetirements()
    all.set(sessions, own)
    return own
  }

  isInFlight(id: string, nowMs: number): boolean {
    return nowMs - (this.#atMs.get(id) ?? -Infinity) < IN_FLIGHT_MS
  }

  /** Returns false if there is no room, so that the cookie must stay. */
  add(id: string, nowMs: number): boolean {
    for (const oldest of this.#atMs.keys()) {
      if (this.isInFlight(oldest, nowMs)) break
      this.#atMs.delete(oldest)
    }
    if (this.#atMs.size >= CLIENTS_MAX) return false
    this.#atMs.set(copied(id), nowMs)
    return true
  }
}
