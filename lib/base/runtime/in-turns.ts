import { Heap } from '../collections/heap.js'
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

/** Sorts many strings without a long turn: short runs are sorted now, and merged while the result is read. */
export async function sortedInTurns(clock: Pick<Clock, 'soon'>, texts: Iterable<string>): Promise<Iterable<string>> {
  const runs: string[][] = []
  let run: string[] = []
  const endRun = (): void => {
    if (run.length > 0) runs.push(run.sort().reverse())
    run = []
  }
  await forEachInTurns(clock, texts, PER_TURN.keys, text => run.push(text) === PER_TURN.keys && endRun())
  endRun()
  return merged(runs)
}

/** Empties runs that are sorted in descending order. */
function* merged(runs: readonly string[][]): Iterable<string> {
  const heap = new Heap((a, b) => (runs[a]!.at(-1)! < runs[b]!.at(-1)! ? -1 : 1))
  for (const index of runs.keys()) heap.add(index)
  for (let index = heap.first; index !== undefined; index = heap.first) {
    heap.delete(index)
    yield runs[index]!.pop()!
    if (runs[index]!.length > 0) heap.add(index)
  }
}
