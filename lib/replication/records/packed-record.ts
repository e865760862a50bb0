import type { Buffer } from 'node:buffer'
import type { Hash64 } from '../../base/collections/hash64.js'
import { APART_BYTES } from '../../channel/wire/hot-frames.js'
import { FieldReader } from '../../channel/wire/protobuf-reader.js'
import { decodeNumber } from '../../channel/wire/text.js'
import { memoryOf, offsetOf } from '../../channel/wire/view.js'
import type { RecordSnapshot } from '../model/delta.js'
import type { RecordKey } from '../model/record-key.js'
import { ACCESS_BYTES_MAX } from './field-codec.js'
import { copyBytes } from './record-arena.js'
import { type RecordSummary, readRecord, summarize } from './record-reader.js'

/**
 * A record as it is sent in a state transfer and kept outside the heap: a `Record` of `replication.proto` without its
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

  /** How many bytes `write` does not copy: those of a large record, except its end, which the next access overwrites. */
  get apartBytes(): number {
    return this.length < APART_BYTES ? 0 : this.length - ACCESS_BYTES_MAX
  }

  /**
   * Copies the record to `start` and returns where it ends. A large record is not copied: `leave` is called with its
   * bytes and the place where they belong.
   */
  write(bytes: Buffer, start: number, leave: (piece: Uint8Array, at: number) => void): number {
    const copiedFrom = this.start + this.apartBytes
    if (copiedFrom > this.start) leave(this.source.subarray(this.start, copiedFrom), start)
    copyBytes(bytes, start, this.source, copiedFrom, this.end)
    return start + this.end - copiedFrom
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

  /** The value of an attribute. The record must have a summary. Valid only as long as `source` does not change. */
  value(name: string): Uint8Array | undefined {
    const at = this.#placeOf(name)
    if (at === -1) return undefined
    const { places } = this.#summary!
    return new Uint8Array(memoryOf(this.source), offsetOf(this.source) + places[at]!, places[at + 1]! - places[at]!)
  }

  /** The number that an attribute holds as text, or 0 without the attribute. Makes no object for the bytes. */
  number(name: string): number {
    const at = this.#placeOf(name)
    return at === -1 ? 0 : decodeNumber(this.source, this.#summary!.places[at], this.#summary!.places[at + 1])
  }

  #placeOf(name: string): number {
    const { summary } = this
    const at = summary === undefined ? -1 : 2 * summary.all.indexOf(name)
    return at < 0 || summary!.places[at] === -1 ? -1 : at
  }
}
