import { ProtocolError } from '../../base/errors.js'
import type { MemberId } from '../../channel/membership/member.js'
import type { FieldReader } from '../../channel/wire/protobuf-reader.js'
import { isTime, type Stamp } from '../model/stamp.js'
import { NAME_BYTES_MAX, VALUE_BYTES_MAX } from './limits.js'

/** Largest number of attributes, or of origins, in a received record, to which several members may have written. */
export const ENTRIES_MAX = 65_536
/** Stands for the beginning of a missing value. */
export const NO_VALUE = -1
const NO_STAMP: Stamp = { wallMs: 0, counter: 0, origin: '', seq: 0 }

/**
 * Reads the attributes of one packed record, and shows the last one. Of its value it has only the place.
 *
 * One write usually sets most attributes of a session. So a stamp is not decoded if its bytes repeat the one before it.
 */
export class AttributeReader {
  name = ''
  stamp: Stamp = NO_STAMP
  valueAt: number = NO_VALUE
  valueEnd = 0
  readonly #reader: FieldReader
  readonly #origins: readonly MemberId[]
  #count = 0
  /** Where the bytes of `stamp` are. They are equal if its fields are scattered. */
  #stampAt = 0
  #stampEnd = 0

  /** The caller adds to `origins` while it reads the record. */
  constructor(reader: FieldReader, origins: readonly MemberId[]) {
    this.#reader = reader
    this.#origins = origins
  }

  /** Reads the attribute at which the reader stands. @throws {ProtocolError} */
  read(): this {
    if (this.#count++ === ENTRIES_MAX) throw new ProtocolError('Too many attributes')
    const end = this.#reader.nested()
    const start = this.#reader.at
    if (this.#stampEnd === this.#stampAt || !this.#readWithSameStamp(end)) this.#readFields(start, end)
    return this
  }

  /** Returns false unless the attribute consists of a name, the last stamp and a value. */
  #readWithSameStamp(end: number): boolean {
    const reader = this.#reader
    if (reader.next(end) !== 1) return false
    this.name = reader.text(NAME_BYTES_MAX)
    if (!reader.skipRepeated(this.#stampAt, this.#stampEnd) || reader.at >= end || reader.next(end) !== 6) return false
    this.valueAt = reader.pass(VALUE_BYTES_MAX)
    this.valueEnd = reader.at
    return reader.at === end
  }

  #readFields(start: number, end: number): void {
    const reader = this.#reader
    let index = 0
    let wallMs = 0
    let counter = 0
    let seq = 0
    let last = 0
    let isInOrder = true
    reader.rewind(start)
    this.name = ''
    this.valueAt = NO_VALUE
    this.#stampAt = start
    for (let field = reader.next(end); field !== 0; last = field, field = reader.next(end)) {
      if (field === 1) this.name = reader.text(NAME_BYTES_MAX)
      else if (field === 2) index = reader.uint32()
      else if (field === 3) wallMs = reader.uint53()
      else if (field === 4) counter = reader.uint32()
      else if (field === 5) seq = reader.uint53()
      else if (field === 6) this.valueAt = reader.pass(VALUE_BYTES_MAX)
      else reader.skip()
      isInOrder &&= field > last
      if (field === 1) this.#stampAt = reader.at
      else if (field === 5) this.#stampEnd = reader.at
      else if (field === 6) this.valueEnd = reader.at
    }
    if (!isInOrder) this.#stampEnd = this.#stampAt
    if (!isTime(wallMs, counter)) throw new ProtocolError('A stamp is out of range')
    this.stamp = { wallMs, counter, origin: originAt(this.#origins, index), seq: nonZero(seq) }
  }
}

/** The origin that a record refers to by its place. @throws {ProtocolError} if there is none */
export function originAt(origins: readonly MemberId[], index: number): MemberId {
  const id = origins[index]
  if (id === undefined || id === '') throw new ProtocolError('A member is referred to that is not listed')
  return id
}

/** Checks the number of a delta. @throws {ProtocolError} */
export function nonZero(seq: number): number {
  if (seq === 0) throw new ProtocolError('Numbers start at 1')
  return seq
}
