import { isAtOnce } from '../../../sessions/session/receipts.js'
import type { Session } from '../../../sessions/session/session.js'
import { isTemporary } from '../../../sessions/session/temporary.js'
import type { SessionHttpStats } from './session-http-stats.js'

/** The writes of one request: counts them, and knows when other members have acknowledged them. Made at the first write. */
export class RequestWrites {
  readonly #stats: SessionHttpStats
  /** The session that was written last, and how many of its bytes are counted. */
  #session: Session | undefined
  #countedBytes = 0
  /** Writes that were not acknowledged at once. Not a list, because the request of a WebSocket can write without end. */
  #receipts: Promise<unknown> | undefined
  /** Whether no member has stored one of the writes. */
  #isLost = false

  constructor(stats: SessionHttpStats) {
    this.#stats = stats
    stats.writes++
  }

  add(receipt: Promise<unknown>, session: Session | undefined): void {
    if (session !== this.#session) this.#countedBytes = 0
    this.#session = session
    const bytes = session?.writtenBytes ?? 0
    this.#stats.deltas++
    this.#stats.bytes += bytes - this.#countedBytes
    this.#countedBytes = bytes
    if (isAtOnce(receipt)) return
    const settled = receipt.catch(error => {
      if (isTemporary(error)) this.#isLost = true
    })
    this.#receipts = this.#receipts?.then(() => settled) ?? settled
  }

  /** Whether a write was lost, so that the response must not say that it was stored. */
  get isLost(): boolean {
    return this.#isLost
  }

  get isPending(): boolean {
    return this.#receipts !== undefined
  }

  /** Resolves when all writes so far are acknowledged as the option `ack` asks. Never rejects. */
  acknowledged(): Promise<unknown> {
    return this.#receipts ?? Promise.resolve()
  }
}

/** Whether a commit would write something. */
export function hasChanges(session: Session | undefined): boolean {
  if (session === undefined) return false
  const delta = session.pendingDelta
  try {
    return delta.writes('modified').size > 0 || delta.kept !== undefined || delta.unkept().length > 0
  } catch {
    // The commit reports the value that cannot be encoded.
    return true
  }
}
