import { hashText } from '../../base/collections/hash64.js'
import { decodeText, encodeText } from '../../channel/wire/text.js'
import type { RecordKey } from '../../replication/model/record-key.js'
import {
  BLOCKED,
  beginCount,
  countOf,
  FIRST_HIT,
  fillCount,
  numberOf,
  OVERWRITTEN,
  windowOf,
  writerOf,
} from '../table/count-format.js'
import type { Block } from '../table/row-format.js'
import type { Rows } from '../table/rows.js'

/** How the rows of a table look as records of 0.3.0 and earlier. */
export interface RecordForm {
  /** When the removal of a record is final for its row. `deleted`: if its writer has marked it as a deletion. */
  readonly finalIf: 'never' | 'deleted' | 'always'
  /** Fills the block. Returns false if the record makes no sense. */
  toRow(block: Block, name: string, value: Uint8Array, record: RecordKey): boolean
  toRecord(rows: Rows, row: number): { readonly name: string; readonly value: Uint8Array }
}

/** A record of a map has the key as its name. */
export const MAP_RECORDS: RecordForm = {
  finalIf: 'never',
  toRow(block, name, value) {
    block.of(name, value)
    return true
  },
  toRecord: (rows, row) => ({ name: rows.key(row), value: new Uint8Array(rows.value(row)) }),
}

/** As for a map. Only its own member ends an entry for good. */
export const PRESENCE_RECORDS: RecordForm = { ...MAP_RECORDS, finalIf: 'deleted' }

/** `<end>/<window> <writer> <key>`. The writer is a member, or for an exported row `t` and the three numbers of its tail. */
const COUNT_NAME = /^\w+\/(hits|block|\d{1,11}) (?:t(\d{1,13})\.(\d{1,10})\.(\d{1,8})|\S+) (.*)$/s

/** A record of counters has its count as text. */
export const COUNT_RECORDS: RecordForm = {
  finalIf: 'always',
  toRow(block, name, value, record) {
    const [, tag, window, writer, number, key] = COUNT_NAME.exec(name) ?? []
    if (key === undefined || Number(window) > BLOCKED) return false
    const count = Number(decodeText(value))
    beginCount(block, key)
    if (window !== undefined) fillCount(block, Number(window), Number(writer), Number(number), count)
    else {
      const kind = tag === 'hits' ? FIRST_HIT : tag === 'block' ? BLOCKED : Number(tag)
      // A member uses a name again after a reset, so the token comes from the record.
      fillCount(block, kind, hashText(record, 1), hashText(record, 2), count)
    }
    return true
  },
  toRecord(rows, row) {
    const window = windowOf(rows, row)
    const tag = window === BLOCKED ? 'block' : window === FIRST_HIT || window === OVERWRITTEN ? 'hits' : window
    const name = `${rows.end(row)}/${tag} t${window}.${writerOf(rows, row)}.${numberOf(rows, row)} ${rows.key(row)}`
    return { name, value: encodeText(String(countOf(rows, row))) }
  },
}
