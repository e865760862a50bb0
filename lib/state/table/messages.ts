/**
 * The messages between the copies of a table. The files of `persist` contain them too.
 *
 * Writes are the byte 1 and their rows. Any other message is the byte 2, the length of its head (4 bytes), the head as an encoded
 * array, and rows if it has some. A later release may add fields to the end of a head.
 */
import { Buffer } from 'node:buffer'
import { ProtocolError } from '../../base/errors.js'
import { decodeValue, encodeValue } from '../../channel/wire/value-codec.js'
import type { Chunk } from './transfer.js'
import { VersionVector } from './version-vector.js'

const WRITES = 1
const WITH_HEAD = 2
const HEAD_AT = 5
const USES = ['all', 'cache', 'none', 'follows'] as const

/** What a copy says about itself. */
export interface CopyState {
  readonly seen: VersionVector
  /** Whether it has copied the table. */
  readonly isReady: boolean
  readonly isFresh: boolean
  /** Of its rows. Undefined while it has work to do that changes them. */
  readonly checksum: number | undefined
  /** The id of the folder in which it persists the table. */
  readonly folder: string | undefined
  /** Whether that folder has no room for new values. */
  readonly isFull: boolean
  /** What its application wants stored. A `cache` may evict, and `none` has `persist: false`. A copy that `follows` has no application. */
  readonly use: (typeof USES)[number]
}

/** A message between copies, or an entry of a file. */
export type TableMessage =
  | { readonly kind: 'writes'; readonly rows: Buffer }
  /** `ask` gets the response `state` with its round. */
  | { readonly kind: 'ask' | 'state'; readonly round: number; readonly state: CopyState }
  /** Asks for the first chunk. Without `seen`, it asks for all rows, but needs no values of the writes in `known`. */
  | {
      readonly kind: 'pull'
      readonly id: number
      readonly seen: VersionVector | undefined
      readonly known?: VersionVector
    }
  | { readonly kind: 'more'; readonly id: number }
  | { readonly kind: 'chunk'; readonly id: number; readonly chunk: Chunk }
  /** The sender has closed the table. */
  | { readonly kind: 'bye' }
  /** For the user of the table, which validates the body. `timeMs`, on the responder's clock: a deadline, or the time of a reply. */
  | {
      readonly kind: 'request' | 'reply'
      readonly id: number
      readonly body: readonly unknown[]
      readonly timeMs?: number
    }
  /** Begins a snapshot file. `folders`: the other folders that had the table. */
  | { readonly kind: 'snapshot'; readonly seen: VersionVector; readonly folders: readonly string[] }

/** The result is a new buffer. */
export function encodeTableMessage(message: TableMessage): Buffer {
  if (message.kind === 'writes') {
    const bytes = Buffer.allocUnsafe(1 + message.rows.length)
    bytes[0] = WRITES
    bytes.set(message.rows, 1)
    return bytes
  }
  const head = encodeValue([message.kind, ...fieldsOf(message)])
  const rows = message.kind === 'chunk' ? message.chunk.rows : undefined
  const bytes = Buffer.allocUnsafe(HEAD_AT + head.length + (rows?.length ?? 0))
  bytes[0] = WITH_HEAD
  bytes.set(head, bytes.writeUInt32LE(head.length, 1))
  if (rows !== undefined) bytes.set(rows, HEAD_AT + head.length)
  return bytes
}

/** Rows are views of `payload`, and are validated when they are merged. @throws {ProtocolError} */
export function decodeTableMessage(payload: Uint8Array): TableMessage {
  const bytes = Buffer.isBuffer(payload) ? payload : Buffer.from(payload.buffer, payload.byteOffset, payload.length)
  if (bytes[0] === WRITES) return { kind: 'writes', rows: bytes.subarray(1) }
  if (bytes[0] !== WITH_HEAD || bytes.length < HEAD_AT) throw malformed()
  const rowsAt = HEAD_AT + bytes.readUInt32LE(1)
  if (rowsAt > bytes.length) throw malformed()
  const [kind, ...fields] = list(decodeValue(bytes.subarray(HEAD_AT, rowsAt)))
  const [first, second, third, fourth, fifth] = fields
  switch (kind) {
    case 'request':
    case 'reply':
      return { kind, id: whole(first), body: list(second), ...(Number.isFinite(third) && { timeMs: third as number }) }
    case 'ask':
    case 'state':
      return { kind, round: whole(first), state: stateOf(fields.slice(1)) }
    case 'pull':
      return {
        kind,
        id: whole(first),
        seen: optional(second, VersionVector.from),
        ...(third !== undefined && { known: VersionVector.from(third) }),
      }
    case 'more':
      return { kind, id: whole(first) }
    case 'chunk': {
      const chunk = {
        index: whole(second),
        isFull: flag(third),
        rows: bytes.subarray(rowsAt),
        last: optional(fourth, vectorsOf),
        ...(fifth !== undefined && { deletes: VersionVector.from(fifth) }),
      }
      return { kind, id: whole(first), chunk }
    }
    case 'bye':
      return { kind }
    case 'snapshot':
      return { kind, seen: VersionVector.from(first), folders: list(second).map(text) }
    default:
      throw malformed()
  }
}

function fieldsOf(message: Exclude<TableMessage, { kind: 'writes' }>): unknown[] {
  switch (message.kind) {
    case 'request':
    case 'reply':
      return [message.id, message.body, ...(message.timeMs === undefined ? [] : [message.timeMs])]
    case 'ask':
    case 'state': {
      const { seen, isReady, isFresh, checksum, folder, isFull, use } = message.state
      return [message.round, seen.toPlain(), isReady, isFresh, checksum ?? null, folder ?? null, isFull, use]
    }
    case 'pull':
      return [message.id, message.seen?.toPlain() ?? null, ...(message.known ? [message.known.toPlain()] : [])]
    case 'more':
      return [message.id]
    case 'chunk': {
      const { index, isFull, last, deletes } = message.chunk
      const time = last?.time === undefined ? [] : [last.time]
      const vectors = last ? [last.seen.toPlain(), last.forgotten.toPlain(), ...time] : null
      return [message.id, index, isFull, vectors, ...(deletes ? [deletes.toPlain()] : [])]
    }
    case 'bye':
      return []
    case 'snapshot':
      return [message.seen.toPlain(), message.folders]
  }
}

function stateOf([seen, isReady, isFresh, checksum, folder, isFull, use]: readonly unknown[]): CopyState {
  return {
    seen: VersionVector.from(seen),
    isReady: flag(isReady),
    isFresh: flag(isFresh),
    checksum: optional(checksum, whole),
    folder: optional(folder, text),
    isFull: isFull === true,
    use: USES.find(one => one === use) ?? (folder === null ? 'follows' : 'all'),
  }
}

function vectorsOf(value: unknown): Chunk['last'] {
  const [seen, forgotten, time] = list(value)
  return {
    seen: VersionVector.from(seen),
    forgotten: VersionVector.from(forgotten),
    ...(typeof time === 'number' && { time }),
  }
}

function optional<T>(value: unknown, read: (value: unknown) => T): T | undefined {
  return value === null ? undefined : read(value)
}

function list(value: unknown): unknown[] {
  if (Array.isArray(value)) return value
  throw malformed()
}

function whole(value: unknown): number {
  if (Number.isSafeInteger(value)) return value as number
  throw malformed()
}

function flag(value: unknown): boolean {
  if (typeof value === 'boolean') return value
  throw malformed()
}

function text(value: unknown): string {
  if (typeof value === 'string') return value
  throw malformed()
}

function malformed(): ProtocolError {
  return new ProtocolError('A message of a table is malformed')
}
