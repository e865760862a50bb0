import type { Clock } from './runtime.js'
import { endOfTurn } from './time-limit.js'

/**
 * How many items fit in a short turn: sessions that are opened or ended, and keys or names that are only compared. A session may be large
 * and passivated, and then takes about a millisecond. `diskBytes`: the size of passivated sessions that are read.
 */
export const PER_TURN = { sessions: 25, keys: 2_000, diskBytes: 3_000_000 } as const

/** Visits many items, and lets requests run after each `perTurn` of them. The first ones are visited before it returns. */
export async function forEachInTurns<T>(
  clock: Pick<Clock, 'soon'>,
  items: Iterable<T>,
  perTurn: number,
  visit: (item: T) => void,
): Promise<void> {
  let count = 0
  for (const item of items) {
    visit(item)
    if (++count % perTurn === 0) await endOfTurn(clock)
  }
}
