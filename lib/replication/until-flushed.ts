import { InvalidStateError } from '../base/errors.js'
import type { Clock } from '../base/runtime/runtime.js'
import { pollUntil } from '../base/runtime/time-limit.js'

/** How long a member that leaves waits for pending writes. */
const FLUSH_MS = 2_500

/** Calls `flush` until it returns true, for a limited time. */
export async function untilFlushed(clock: Clock, flush: () => boolean): Promise<void> {
  try {
    await pollUntil(clock, flush, FLUSH_MS)
  } catch (error) {
    // The channel was stopped, so nothing can be sent any more.
    if (!(error instanceof InvalidStateError)) throw error
  }
}
