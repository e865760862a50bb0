import { ProtocolError } from '../../../base/errors.js'
import { SLICE } from '../../../state/sync/slices.js'
import { decodeTableMessage } from '../../../state/table/messages.js'
import type { Table } from '../../../state/table/table.js'
import { type Chunk, Intake } from '../../../state/table/transfer.js'
import { entriesIn, type OpenFile } from './table-files.js'

interface MergedFile {
  readonly isDamaged: boolean
  /** Of a snapshot: the other folders that had the table. */
  readonly folders: readonly string[]
}

/**
 * Merges a file into a table as if a peer had sent it, and yields between slices. A damaged snapshot supplies its intact rows, but not
 * its vector. Otherwise the missing rows would count as removed, on all members.
 */
export function* mergeFile(table: Table, file: OpenFile): Generator<undefined, MergedFile> {
  const intake = new Intake(table)
  let folders: readonly string[] = []
  let last: Chunk | undefined
  let isDamaged = false
  for (const { entries, damaged } of entriesIn(file)) {
    isDamaged ||= damaged > 0
    for (const entry of entries) {
      try {
        const message = decodeTableMessage(entry)
        if (message.kind === 'writes') table.mergeLog(message.rows)
        else if (message.kind === 'chunk') last = intake.take(message.chunk) ? message.chunk : undefined
        else if (message.kind === 'snapshot') {
          folders = message.folders
          if (!message.seen.isEmpty && table.seen.covers(message.seen)) return { isDamaged, folders }
        }
      } catch (error) {
        if (!(error instanceof ProtocolError)) throw error
        isDamaged = true
      }
    }
    yield
  }
  if (last?.last === undefined) return { isDamaged: isDamaged || file.isSnapshot, folders }
  yield* intake.finish(last, SLICE)
  return { isDamaged, folders }
}
