import assert from 'node:assert/strict'
import { decodeHits, decodeStates } from '../../../../lib/state/counting/hit-format.js'
import { COUNT_SHAPE, countOf, windowOf } from '../../../../lib/state/table/count-format.js'
import { decodeTableMessage, encodeTableMessage } from '../../../../lib/state/table/messages.js'
import type { RowShape } from '../../../../lib/state/table/row-format.js'
import { Intake } from '../../../../lib/state/table/transfer.js'
import { SAMPLE_CLOCK, sampleMessages } from './samples.js'
import { TextTable } from './tables.js'

/** Whatever a table accepts, it must be able to read and to pass on. */
function merge(bytes: Uint8Array, shape: RowShape): void {
  const message = decodeTableMessage(bytes)
  const encoded = encodeTableMessage(message)
  if (message.kind !== 'request' && message.kind !== 'reply')
    assert.deepEqual(encodeTableMessage(decodeTableMessage(encoded)), encoded)
  const [copy, next] = ['copy', 'next'].map(name => new TextTable(name, SAMPLE_CLOCK, shape)) as [TextTable, TextTable]
  if (message.kind === 'writes') copy.table.mergeLog(message.rows)
  else if (message.kind === 'chunk') new Intake(copy.table).take(message.chunk)
  else if (message.kind === 'request') decodeHits(message.body)
  else if (message.kind === 'reply') decodeStates(message.body, 2)
  assert.doesNotThrow(() => next.pull(copy))
  assert.deepEqual(next.content, copy.content)
  if (shape !== COUNT_SHAPE) return
  for (const row of copy.table.liveRows())
    assert.ok(Number.isFinite(windowOf(copy.table.rows, row) + countOf(copy.table.rows, row)))
}

const { counts, ...others } = sampleMessages()

/** For the fuzz test. */
export const TABLE_DECODERS: readonly { name: string; samples: Uint8Array[]; decode(bytes: Uint8Array): void }[] = [
  {
    name: 'a message or file entry of a table',
    samples: Object.values(others).map(encodeTableMessage),
    decode: bytes => merge(bytes, { tailBytes: 0 }),
  },
  { name: 'the rows of counters', samples: [encodeTableMessage(counts!)], decode: bytes => merge(bytes, COUNT_SHAPE) },
]
