import { QueueMap } from '../../base/collections/queue-map.js'
import { PER_TURN } from '../../base/runtime/in-turns.js'
import type { Clock } from '../../base/runtime/runtime.js'
import { Warnings } from '../../base/warnings.js'
import type { RecordKey } from '../../replication/model/record-key.js'
import type { RecordChange } from '../../replication/model/record-store.js'
import type { Session } from '../../sessions/session/session.js'

/** How many sessions one search checks, which takes about ten milliseconds. The next search goes on from there. */
const CHECKS_MAX = 500
/** Passivated sessions take much longer, so a search also stops after this time. */
const SEARCH_MS = 10
/** Members know the time of the last access only this exactly. */
const PRECISION_MS = 1_000

interface AnonymousSessionsDeps {
  readonly clock: Clock
  /** A read-only view of a session that this member owns. `later`: its copy is not in sync yet. */
  view(key: RecordKey): Session | 'later' | undefined
  isAnonymous(session: Session): boolean
}

/**
 * Finds the anonymous session that was accessed least recently, approximately. Sessions wait in a queue. One that was accessed since it
 * entered goes to the end again ("second chance"). One that is not anonymous leaves the queue until it changes.
 */
export class AnonymousSessions {
  /** Whether the last search has stopped before the end of the queue, without a result. */
  isSearching = false
  readonly #deps: AnonymousSessionsDeps
  /** When each session entered the queue. */
  readonly #queue = new QueueMap<RecordKey, number>()
  readonly #warnings = new Warnings()

  constructor(deps: AnonymousSessionsDeps) {
    this.#deps = deps
  }

  changed({ kind, key }: RecordChange): void {
    if (kind === 'removed') this.#queue.delete(key)
    else if (!this.#queue.has(key)) this.#queue.set(key, Math.floor(this.#deps.clock.monotonic()))
  }

  oldest(): Session | undefined {
    const nowMs = Math.floor(this.#deps.clock.monotonic())
    this.isSearching = false
    for (let checks = 0; checks < CHECKS_MAX && this.#queue.size > 0; checks++) {
      const key = this.#queue.oldest() as RecordKey
      const session = this.#deps.view(key)
      if (session === 'later') return undefined
      const wasUsed = session !== undefined && nowMs - session.idleMs > (this.#queue.get(key) ?? 0) + PRECISION_MS
      if (session !== undefined && !wasUsed && this.#isAnonymous(session)) return session
      this.#queue.delete(key)
      if (wasUsed) this.#queue.set(key, nowMs)
      if ((checks + 1) % PER_TURN.sessions === 0 && this.#deps.clock.monotonic() - nowMs > SEARCH_MS) break
    }
    this.isSearching = this.#queue.size > 0
    return undefined
  }

  #isAnonymous(session: Session): boolean {
    try {
      return this.#deps.isAnonymous(session) === true
    } catch (error) {
      this.#warnings.emit(
        'TRIBELINE_LISTENER_ERROR',
        () => `sessions.isAnonymous has thrown, so the session stays: ${error}`,
      )
      return false
    }
  }
}
