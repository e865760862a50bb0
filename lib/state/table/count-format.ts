/**
 * The rows of counters. The tail of an id is the kind of window (5 bytes) and a token (7) that no other row of the key has had.
 * The value is the count, as a float.
 */
import type { Block, RowShape } from './row-format.js'
import type { Rows } from './rows.js'

/** Kinds of window besides the length of an aligned one: one that begins at a hit, one that `set` has begun, and a block. */
export const FIRST_HIT = 0
/** See {@link FIRST_HIT}. */
export const OVERWRITTEN: number = 2 ** 40 - 2
/** See {@link FIRST_HIT}. */
export const BLOCKED: number = 2 ** 40 - 1
/** The length of a token. Its first four bytes name the writer. */
const TOKEN_BYTES = 7

const WINDOW_BYTES = 5
const TAIL_BYTES = WINDOW_BYTES + TOKEN_BYTES
const COUNT_BYTES = 8

/** The shape of a table of counters. */
export const COUNT_SHAPE: RowShape = { tailBytes: TAIL_BYTES, valueBytes: COUNT_BYTES }

/** Begins the block of a row. Until `fillCount`, it can only find the rows of the key. */
export function beginCount(block: Block, key: string): Block {
  return block.begin(key, TAIL_BYTES, COUNT_BYTES)
}

/** Completes a block. The token is `writer` (4 bytes) and `number` (3). */
export function fillCount(block: Block, window: number, writer: number, number: number, count: number): Block {
  const { bytes, valueAt } = block
  bytes.writeUIntLE(window, valueAt - TAIL_BYTES, WINDOW_BYTES)
  bytes.writeUInt32LE(writer >>> 0, valueAt - TOKEN_BYTES)
  bytes.writeUIntLE(number & 0xff_ffff, valueAt - 3, 3)
  bytes.writeDoubleLE(count, valueAt)
  return block
}

/** The kind of a row's window. */
export function windowOf(rows: Rows, row: number): number {
  return rows.memory(row).readUIntLE(rows.valueAt(row) - TAIL_BYTES, WINDOW_BYTES)
}

/** The first part of a row's token. */
export function writerOf(rows: Rows, row: number): number {
  return rows.memory(row).readUInt32LE(rows.valueAt(row) - TOKEN_BYTES)
}

/** The second part of a row's token. */
export function numberOf(rows: Rows, row: number): number {
  return rows.memory(row).readUIntLE(rows.valueAt(row) - 3, 3)
}

/** 0 if the row has no finite number. */
export function countOf(rows: Rows, row: number): number {
  const count = rows.memory(row).readDoubleLE(rows.valueAt(row))
  return Number.isFinite(count) ? count : 0
}
