import type { WaitingClient } from '../../../sessions/contract/session-backend.js'
import type { DeltaManager } from '../../../sessions/session/delta-manager.js'
import { CATCH_UP_MS } from '../../../sessions/session/write-token.js'

/** How long a request waits for a write whose writer is in the group. TCP needs seconds to repeat packets that were lost several times. */
const COMING_MS = 5_000

/**
 * What a request does if this member lacks a write of its client. A write whose writer is in the group will arrive, so the request
 * waits for it, and is refused rather than served without it. If the writer is out of reach, the request is refused after a short wait,
 * because its next change would erase that write. Any other write may be lost, so the request goes on after a short wait.
 */
export class MissingWrites {
  readonly #sessions: DeltaManager
  readonly #catchUpMs: number | undefined

  /** With `catchUpMs`, every request goes on after that time. */
  constructor(sessions: DeltaManager, catchUpMs: number | undefined) {
    this.#sessions = sessions
    this.#catchUpMs = catchUpMs
  }

  /** Undefined if there is nothing to wait for. Never rejects. */
  waitFor(token: string, client: WaitingClient): Promise<unknown> | undefined {
    if (this.#catchUpMs === 0) return undefined
    const goesOn = (overdueMs: number): boolean =>
      overdueMs < COMING_MS - CATCH_UP_MS && !client.isGone && this.#isComing(token)
    return this.#sessions.whenCaughtUp(token, this.#catchUpMs, goesOn)
  }

  /** Whether this write is not here, and is expected to arrive. With `catchUpMs`, nobody waits for a writer that is out of reach. */
  isExpected(token: string): boolean {
    const whereabouts = this.#sessions.whereabouts(token)
    return whereabouts === 'coming' || (whereabouts === 'out of reach' && this.#catchUpMs === undefined)
  }

  /** Whether a request must not be served without this write. */
  refuses(token: string): boolean {
    return this.#catchUpMs === undefined && this.isExpected(token)
  }

  #isComing(token: string): boolean {
    return this.#catchUpMs === undefined && this.#sessions.whereabouts(token) === 'coming'
  }
}
