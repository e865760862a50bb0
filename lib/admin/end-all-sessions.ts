import { mapLimited } from '../base/collections/map-limited.js'
import type { Clock } from '../base/runtime/runtime.js'
import { endOfTurn } from '../base/runtime/time-limit.js'
import { NOTHING_WANTED } from '../channel/receipt-rules.js'
import { SendError } from '../channel/send-error.js'
import { PAGE_MAX, type SessionIndex } from '../sessions/contract/session-index.js'
import type { AdminCluster } from './admin-host.js'

/** What became of the sessions that a scan has found. */
interface Ends {
  ended: number
  /** Ended here, but not confirmed by all their owners. */
  unconfirmed: number
  /** Why the scan has stopped early. */
  failure?: string
}

/** Ends each session of the cluster. It works page by page, so it needs little memory, and the member serves requests meanwhile. */
export async function endAllSessions(
  { users }: Pick<AdminCluster, 'users'>,
  index: Pick<SessionIndex, 'scan'>,
  clock: Clock,
): Promise<Ends> {
  const ends: Ends = { ended: 0, unconfirmed: 0 }
  const end = async (id: string): Promise<void> => {
    // A single member waits for no acknowledgement, and would block its event loop.
    await endOfTurn(clock)
    try {
      const receipt = await users.end(id, { ack: 'applied', copies: 'all' })
      // It has expired or ended since the scan.
      if (receipt === undefined || receipt === NOTHING_WANTED) return
      ends.ended++
      if (receipt.outcome !== 'met') ends.unconfirmed++
    } catch (error) {
      // With `onShortfall: 'throw'`, too few acknowledgements are an error.
      if (!(error instanceof SendError)) throw error
      ends.ended++
      ends.unconfirmed++
    }
  }
  try {
    let cursor: string | undefined
    do {
      const page = await index.scan({ idPrefix: '', cursor, limit: PAGE_MAX })
      if (!page.isComplete) ends.failure = 'Not all sessions could be reached'
      await mapLimited(page.items, end)
      cursor = page.cursor
    } while (cursor !== undefined)
  } catch (error) {
    ends.failure = `Not all sessions could be ended: ${error instanceof Error ? error.message : String(error)}`
  }
  return ends
}
