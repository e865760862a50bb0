/**
 * Reads as much of LevelDB's files as is needed to verify their checksums. classic-level has no option for that.
 * The formats are in LevelDB's `doc/log_format.md`, `doc/table_format.md` and `db/version_edit.cc`.
 */
import { Buffer } from 'node:buffer'

const LOG_BLOCK_BYTES = 32_768
const LOG_HEADER_BYTES = 7
const FRAGMENT = { full: 1, first: 2, last: 4 } as const
const EDIT = { comparator: 1, log: 2, compactPointer: 5, deletedTable: 6, newTable: 7 } as const
const FOOTER_BYTES = 48
const TABLE_MAGIC = 0xdb4775248b80fb57n

/** The records of a log or manifest, up to the first one that is damaged or incomplete. `end`: where the last good one ends. */
export function readLog(bytes: Buffer): { records: Buffer[]; end: number } {
  const records: Buffer[] = []
  let fragments: Buffer[] = []
  let end = 0
  for (let at = 0; at + LOG_HEADER_BYTES <= bytes.length;) {
    const next = at + LOG_HEADER_BYTES + bytes.readUInt16LE(at + 4)
    if (next > bytes.length || bytes.readUInt32LE(at) !== checksum(bytes, at + 6, next)) break
    const type = bytes[at + 6]
    if ((type === FRAGMENT.full || type === FRAGMENT.first) !== (fragments.length === 0)) break
    fragments.push(bytes.subarray(at + LOG_HEADER_BYTES, next))
    if (type === FRAGMENT.full || type === FRAGMENT.last) {
      records.push(Buffer.concat(fragments))
      fragments = []
      end = next
    }
    const left = LOG_BLOCK_BYTES - (next % LOG_BLOCK_BYTES)
    at = left < LOG_HEADER_BYTES ? next + left : next
  }
  return { records, end }
}

/** The numbers of the files that make up a database. */
export interface Manifest {
  /** The oldest log that is not in a table yet. 0: there is none. */
  readonly log: number
  readonly tables: ReadonlySet<number>
}

/** Adds up the edits in a manifest. */
export function readManifest(bytes: Buffer): Manifest {
  let log = 0
  const tables = new Set<number>()
  for (const edit of readLog(bytes).records) {
    for (const cursor = new Cursor(edit); cursor.at < edit.length;) {
      const tag = cursor.varint()
      const value = cursor.varint()
      if (tag === EDIT.comparator) cursor.take(value)
      else if (tag === EDIT.log) log = value
      else if (tag === EDIT.compactPointer) cursor.take()
      else if (tag === EDIT.deletedTable) tables.delete(cursor.varint())
      else if (tag === EDIT.newTable) {
        tables.add(cursor.varint())
        // Its size, first key and last key.
        cursor.varint()
        cursor.take()
        cursor.take()
      }
    }
  }
  return { log, tables }
}

/** Whether every block of a table has the right checksum. */
export function isTableIntact(table: Buffer): boolean {
  try {
    if (table.readBigUInt64LE(table.length - 8) !== TABLE_MAGIC) return false
    const footer = new Cursor(table.subarray(-FOOTER_BYTES))
    // One index lists the filters, and one the data.
    for (const { bytes, isCompressed } of [blockAt(table, footer), blockAt(table, footer)]) {
      for (const handle of valuesOf(isCompressed ? uncompress(bytes) : bytes)) blockAt(table, new Cursor(handle))
    }
    return true
  } catch {
    return false
  }
}

function blockAt(table: Buffer, handle: Cursor): { bytes: Buffer; isCompressed: boolean } {
  const start = handle.varint()
  const end = start + handle.varint()
  if (table.readUInt32LE(end + 1) !== checksum(table, start, end + 1)) throw new RangeError('A checksum is wrong')
  return { bytes: table.subarray(start, end), isCompressed: table[end] === 1 }
}

function* valuesOf(block: Buffer): Iterable<Buffer> {
  const restarts = block.readUInt32LE(block.length - 4)
  for (const cursor = new Cursor(block); cursor.at < block.length - 4 * (restarts + 1);) {
    const [, keyBytes, valueBytes] = [cursor.varint(), cursor.varint(), cursor.varint()]
    cursor.take(keyBytes)
    yield cursor.take(valueBytes)
  }
}

/** Snappy: a sequence of literals, and of copies from earlier output. */
function uncompress(bytes: Buffer): Buffer {
  const cursor = new Cursor(bytes)
  const output = Buffer.alloc(cursor.varint())
  for (let at = 0; at < output.length;) {
    const tag = cursor.uint(1)
    const [kind, size] = [tag & 3, tag >> 2]
    if (kind === 0) at += cursor.take(1 + (size < 60 ? size : cursor.uint(size - 59))).copy(output, at)
    else {
      const back = kind === 1 ? ((size >> 3) << 8) + cursor.uint(1) : cursor.uint(2 * kind - 2)
      for (const end = at + (kind === 1 ? 4 + (size & 7) : 1 + size); at < end; at++) output[at] = output[at - back]!
    }
  }
  return output
}

class Cursor {
  at = 0
  readonly #bytes: Buffer

  constructor(bytes: Buffer) {
    this.#bytes = bytes
  }

  uint(length: number): number {
    this.at += length
    return this.#bytes.readUIntLE(this.at - length, length)
  }

  varint(): number {
    const byte = this.uint(1)
    return byte < 128 ? byte : byte - 128 + 128 * this.varint()
  }

  take(length: number = this.varint()): Buffer {
    this.at += length
    return this.#bytes.subarray(this.at - length, this.at)
  }
}

/** Eight tables of CRC-32C, for eight bytes in one step. */
const CRC = Int32Array.from({ length: 2_048 }, (_, index) => {
  let crc = index & 255
  for (let bits = 8 + 8 * (index >> 8); bits > 0; bits--) crc = (crc >>> 1) ^ (crc & 1 ? 0x82f63b78 : 0)
  return crc
})

/** CRC-32C, masked as LevelDB stores it. */
function checksum(bytes: Buffer, start: number, end: number): number {
  let crc = -1
  let at = start
  const words = new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
  const table = CRC
  for (; at + 8 <= end; at += 8) {
    const low = crc ^ words.getInt32(at, true)
    const high = words.getInt32(at + 4, true)
    crc = table[1_792 + (low & 255)]! ^ table[1_536 + ((low >> 8) & 255)]!
    crc ^= table[1_280 + ((low >> 16) & 255)]! ^ table[1_024 + (low >>> 24)]!
    crc ^= table[768 + (high & 255)]! ^ table[512 + ((high >> 8) & 255)]!
    crc ^= table[256 + ((high >> 16) & 255)]! ^ table[high >>> 24]!
  }
  for (; at < end; at++) crc = CRC[(crc ^ bytes[at]!) & 255]! ^ (crc >>> 8)
  return (((~crc >>> 15) | (~crc << 17)) + 0xa282ead8) >>> 0
}
