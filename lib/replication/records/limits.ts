import { MessageTooLargeError } from '../../base/errors.js'
import { textBytes } from '../../channel/wire/protobuf-writer.js'
import type { DeltaWrites } from '../model/delta.js'

/** Largest number of attributes in a record. */
export const ATTRIBUTES_MAX = 1_024
/** Largest number of names in a record, including removed attributes, of which the stamp is kept. */
export const NAMES_MAX = 16_384
/** Longest name of an attribute, in bytes of UTF-8. */
export const NAME_BYTES_MAX = 256
/** Largest value of an attribute, in bytes. */
export const VALUE_BYTES_MAX: number = 1024 * 1024
/** Largest total of names and values in a record, in bytes. */
export const RECORD_BYTES_MAX: number = 4 * 1024 * 1024

/** `names` includes removed attributes, and `live` does not. `bytes`: of all names and values. */
export interface RecordSize {
  names: number
  live: number
  bytes: number
}

/** See `RecordBlock`. */
interface Measured {
  readonly length: number
  readonly contentBytes: number
  measure(name?: string): RecordSize
}

/** No attribute takes fewer bytes in its record. */
const ATTRIBUTE_BYTES_MIN = 6

/** Checks the limits before a write. @throws {MessageTooLargeError} if the record would exceed one */
export function checkLimits(writes: DeltaWrites, record: Measured | undefined): void {
  let bytes = 0
  let live = 0
  let names = writes.size
  for (let place = 0; place < names; place++) {
    const value = writes.valueAt(place)
    bytes += checkAttribute(writes.nameAt(place), value) + (value?.length ?? 0)
    if (value !== undefined) live++
  }
  const hasFew = names + (record?.length ?? 0) / ATTRIBUTE_BYTES_MIN <= ATTRIBUTES_MAX
  if (hasFew && bytes + (record?.contentBytes ?? 0) <= RECORD_BYTES_MAX) return
  let added = live
  if (record !== undefined) {
    const whole = record.measure()
    names += whole.names
    live += whole.live
    bytes += whole.bytes
    // So far, an attribute that is replaced counts twice.
    if (live <= ATTRIBUTES_MAX && names <= NAMES_MAX && bytes <= RECORD_BYTES_MAX) return
    for (const name of writes.keys()) {
      const old = record.measure(name)
      names -= old.names
      live -= old.live
      added -= old.live
      bytes -= old.bytes
    }
  }
  if (added > 0 && live > ATTRIBUTES_MAX) throw new MessageTooLargeError('A record', live, ATTRIBUTES_MAX, 'attributes')
  if (names > NAMES_MAX) throw new MessageTooLargeError('A record', names, NAMES_MAX, 'names, removed ones included')
  if (bytes > RECORD_BYTES_MAX) throw new MessageTooLargeError('A record', bytes, RECORD_BYTES_MAX)
}

/** Checks one attribute. Returns the bytes of its name. @throws {MessageTooLargeError} */
export function checkAttribute(name: string, value: Uint8Array | undefined): number {
  const nameBytes = name.length > NAME_BYTES_MAX ? name.length : textBytes(name)
  const size = value?.length ?? 0
  if (nameBytes > NAME_BYTES_MAX) throw new MessageTooLargeError('An attribute name', nameBytes, NAME_BYTES_MAX)
  if (size > VALUE_BYTES_MAX) throw new MessageTooLargeError(subjectOf(name), size, VALUE_BYTES_MAX)
  return nameBytes
}

/** Names the value of an attribute in an error, without the library's prefix. */
export function subjectOf(name: string): string {
  return `The value of ${JSON.stringify(name.slice(name.lastIndexOf('\u0000') + 1))}`
}
