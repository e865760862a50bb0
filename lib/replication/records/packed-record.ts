import { Buffer } from 'node:buffer'
import type { Hash64 } from '../../base/collections/hash64.js'
import { FieldReader } from '../../channel/wire/protobuf-reader.js'
import { nest, nestedBytes } from '../../channel/wire/protobuf-writer.js'
import type { RecordSnapshot } from '../model/delta.js'
import type { RecordKey } from '../model/record-key.js'
import { AttributeCursor } from './attribute-cursor.js'
import type { LargeList } from './large-values.js'
import { type RecordSummary, readRecord, summarize } from './record-reader.js'

/**
 * A record as it is sent in a state transfer and stored on a disk: a `Record` of `replication.proto` without its
 * age. It is copied as it is, because to unpack and pack it would be most of the work. `source` contains other bytes,
 * too.
 */
export class PackedRecord {
  readonly source: Buffer
  readonly start: number
  readonly end: number
  /** Time since the last access, in milliseconds. */
  readonly ageMs: number
  /** The record's hash, if it is known. Otherwise it is made from the bytes. */
  readonly hash: Hash64 | undefined
  #summary: RecordSummary | undefined
  #checked = false

  constructor(source: Buffer, ageMs: number, hash?: Hash64, start = 0, end: number = source.length) {
    this.source = source
    this.start = start
    this.end = end
    this.ageMs = ageMs
    this.hash = hash
  }

  get length(): number {
    return this.end - this.start
  }

  /** How many bytes `write` does not copy. */
  get apartBytes(): number {
    return 0
  }

  /** Copies the record to `start` and returns where it ends. For each value that it leaves out, it calls `leave` with the place. */
  write(bytes: Buffer, start: number, _leave: (value: Uint8Array, at: number) => void): number {
    return start + this.source.copy(bytes, start, this.start, this.end)
  }

  get bytes(): Buffer {
    return this.source.subarray(this.start, this.end)
  }

  /** What is known without unpacking the record. If undefined, merge it by its attributes. @throws {ProtocolError} */
  get summary(): RecordSummary | undefined {
    if (this.#checked) return this.#summary
    this.#summary = summarize(this.source, this.start, this.end, this.hash)
    // This throws if the bytes are not a record at all.
    if (this.#summary === undefined) this.snapshot()
    this.#checked = true
    return this.#summary
  }

  get key(): RecordKey {
    return this.summary?.key ?? this.snapshot().key
  }

  snapshot(): RecordSnapshot {
    const reader = new FieldReader(this.source, this.start)
    return { ...readRecord(reader, this.end), ageMs: this.ageMs }
  }

  /** The record must have a summary, or come from this member. */
  cursor(): AttributeCursor {
    return new AttributeCursor(this.source, this.start, this.end)
  }

  /** The number that an attribute holds as text, or 0 without the attribute. */
  number(name: string): number {
    return this.cursor().number(name)
  }
}

/** The record of a block with its large values put back. A message points to these, and does not copy them. */
export class SplicedRecord extends PackedRecord {
  /** The bytes before each value, and those after the last one. */
  readonly #between: Buffer[] = []
  readonly #values: Uint8Array[] = []

  constructor(record: PackedRecord, large: LargeList) {
    const { source, ageMs, hash, start, end } = record
    super(source, ageMs, hash, start, end)
    let from = start
    for (const cursor = record.cursor(); cursor.next();) {
      if (!cursor.findValue() || cursor.large === -1) continue
      const value = large[cursor.large]!
      const head = source.subarray(cursor.contentAt, cursor.valueFieldAt)
      const attribute = fieldStart(3, head.length + nestedBytes(value.length))
      this.#between.push(
        Buffer.concat([source.subarray(from, cursor.start), attribute, head, fieldStart(6, value.length)]),
      )
      this.#values.push(value)
      from = cursor.end
    }
    this.#between.push(source.subarray(from, end))
  }

  override get length(): number {
    return this.#between.reduce((sum, { length }) => sum + length, this.apartBytes)
  }

  override get apartBytes(): number {
    return this.#values.reduce((sum, { length }) => sum + length, 0)
  }

  override write(bytes: Buffer, start: number, leave: (value: Uint8Array, at: number) => void): number {
    let at = start
    for (const [place, piece] of this.#between.entries()) {
      at += piece.copy(bytes, at)
      if (place < this.#values.length) leave(this.#values[place]!, at)
    }
    return at
  }

  override get bytes(): Buffer {
    return Buffer.concat(this.#between.flatMap((piece, place) => [piece, ...this.#values.slice(place, place + 1)]))
  }

  override get summary(): RecordSummary | undefined {
    return new PackedRecord(this.bytes, this.ageMs, this.hash).summary
  }

  override snapshot(): RecordSnapshot {
    return new PackedRecord(this.bytes, this.ageMs).snapshot()
  }
}

function fieldStart(field: number, length: number): Buffer {
  const bytes = Buffer.allocUnsafe(6)
  return bytes.subarray(0, nest(bytes, 0, field, length))
}
