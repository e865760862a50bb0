import { encodeHits } from '../../../../lib/state/counting/hit-format.js'
import { BLOCKED, beginCount, COUNT_SHAPE, fillCount } from '../../../../lib/state/table/count-format.js'
import type { TableMessage } from '../../../../lib/state/table/messages.js'
import { Block } from '../../../../lib/state/table/row-format.js'
import { Donation } from '../../../../lib/state/table/transfer.js'
import { TextTable } from './tables.js'

export const SAMPLE_CLOCK: { readonly nowMs: number } = { nowMs: 1_750_000_000_000 }

/** One message of each kind, by the name of its file in `test/golden/table`. */
export function sampleMessages(): Record<string, TableMessage> {
  const map = new TextTable('map', SAMPLE_CLOCK)
  map.set('tea', 'green', SAMPLE_CLOCK.nowMs + 60_000)
  for (const key of ['forgotten', 'ü', 'deleted']) map.set(key, 'value')
  map.delete('forgotten')
  map.tidy(true)
  map.delete('deleted')
  const counters = new TextTable('counters', SAMPLE_CLOCK, COUNT_SHAPE)
  counters.table.write(fillCount(beginCount(new Block(), 'ann'), BLOCKED, 7, 1, 3), Infinity)
  const { seen, rows } = map.table
  const state = {
    seen,
    isReady: true,
    isFresh: false,
    checksum: rows.checksum,
    folder: 'f',
    isFull: true,
    use: 'cache',
  } as const
  const step = { kind: 'add', ms: Infinity, isAligned: true, block: { limit: 5, ms: 900 } } as const
  const hits = [1_000, step].map(operation => ({ key: 'ann', by: 1, operation }))
  const chunk = new Donation(map.table).next()
  return {
    writes: { kind: 'writes', rows: map.takeLog() },
    counts: { kind: 'writes', rows: counters.takeLog() },
    'ask-with-use': { kind: 'ask', round: 2, state },
    'state-with-use': {
      kind: 'state',
      round: 2,
      state: { ...state, checksum: undefined, folder: undefined, isFull: false, use: 'all' },
    },
    pull: { kind: 'pull', id: 3, seen },
    'pull-with-known': { kind: 'pull', id: 3, seen: undefined, known: seen },
    more: { kind: 'more', id: 3 },
    // As 0.4.0 sends and stores it.
    chunk: { kind: 'chunk', id: 3, chunk: { ...chunk, last: { seen, forgotten: map.table.forgotten } } },
    'chunk-with-time': { kind: 'chunk', id: 3, chunk },
    'chunk-with-deletes': { kind: 'chunk', id: 3, chunk: new Donation(map.table, seen, true).next() },
    bye: { kind: 'bye' },
    request: { kind: 'request', id: 4, body: encodeHits(hits) },
    reply: { kind: 'reply', id: 4, body: [1, 2, 3, 0, 6, Infinity, Infinity, 900] },
    snapshot: { kind: 'snapshot', seen, folders: ['g'] },
  }
}
