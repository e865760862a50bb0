import type { Clock, Timer } from '../../../base/runtime/runtime.js'
import type { RecordStore } from '../../../replication/model/record-store.js'
import { endingOf } from '../../../sessions/session/session-ending.js'
import type { SessionTable } from './session-table.js'

const TICK_MS = 500
const LOOKS_PER_TICK = 5_000

/** Ends idle sessions. Only the owner tells the others: for them, an end by mistake would be final. */
export function startExpiry(clock: Clock, table: SessionTable, store: RecordStore, hearsAll: () => boolean): Timer {
  let rest = table.byKey.values()
  let tickedAtMs = clock.monotonic()
  let timer = clock.setTimer(TICK_MS, tick)

  function tick(): void {
    // After a pause of the process, the uses of other members still wait in the sockets.
    const wasPaused = clock.monotonic() - tickedAtMs > 4 * TICK_MS
    if (!wasPaused) look(hearsAll())
    tickedAtMs = clock.monotonic()
    timer = clock.setTimer(TICK_MS, tick)
  }

  function look(mayOwn: boolean): void {
    for (let left = LOOKS_PER_TICK; left > 0; left--) {
      const { value: held } = rest.next()
      if (held === undefined) return void (rest = table.byKey.values())
      if (!table.hasExpired(held)) continue
      if (held.ownedAtMs === undefined) table.remove(held, 'expired', 'local')
      // A silent member may be serving the session.
      else if (mayOwn) store.invalidate(held.key, {}, endingOf('expired'))
    }
  }

  return { cancel: () => timer.cancel() }
}
