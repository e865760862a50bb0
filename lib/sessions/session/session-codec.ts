import { MessageTooLargeError } from '../../base/errors.js'
import { decodeText, encodeText } from '../../channel/wire/text.js'
import { decodeValue, encodeValue } from '../../channel/wire/value-codec.js'
import { NO_TREE } from '../../channel/wire/value-copy.js'
import { checkValue, type ValueLimits } from '../../channel/wire/value-limits.js'
import { VALUE_BYTES_MAX } from '../../replication/records/limits.js'

/** Encodes attribute values as bytes and decodes them. Equal values must give equal bytes. */
export interface SessionCodec {
  /** Must throw if it cannot encode the value. The returned bytes must not change later. */
  encode(value: unknown): Uint8Array
  /** Must throw if the bytes are not an encoded value. */
  decode(bytes: Uint8Array): unknown
}

/** A codec of this library. It stops at the limits, and what it decodes depends only on the bytes. */
export interface OwnCodec extends SessionCodec {
  readonly isOwn: true
  encode(value: unknown, limits?: ValueLimits): Uint8Array
}

/** False for a codec of the application. */
export function isOwnCodec(codec: SessionCodec): codec is OwnCodec {
  return (codec as OwnCodec).isOwn === true
}

/** For sessions that programs in other languages read, too. It keeps what JSON can say. */
export const JSON_CODEC: OwnCodec = {
  isOwn: true,
  encode: (value, limits) => encodeText(JSON.stringify(value, limits && counter(limits)) ?? 'null'),
  decode: bytes => JSON.parse(decodeText(bytes)),
}

/** A replacer that changes nothing, and throws when the text is certain to exceed the limits. */
function counter(limits: ValueLimits): (this: unknown, name: string, value: unknown) => unknown {
  const parents: unknown[] = []
  let bytes = 0
  return function (name, value) {
    while (parents.length > 0 && parents.at(-1) !== this) parents.pop()
    if (typeof value === 'object' && value !== null) parents.push(value)
    if (value !== undefined && !Array.isArray(this)) bytes += name.length + 1
    if (typeof value === 'string' || Array.isArray(value)) bytes += value.length
    checkValue(limits, bytes, parents.length)
    return value
  }
}

/** As with JSON, it calls each `toJSON`, and copies an object that appears twice. It keeps the references if it cannot copy. */
export function encodeAttribute(
  value: unknown,
  limits: ValueLimits = { bytesMax: VALUE_BYTES_MAX, subject: () => 'A value' },
  mayRepeat: (value: object) => boolean = () => true,
): Uint8Array {
  try {
    return encodeValue(value, limits, { callsEachToJson: true, mayRepeat })
  } catch (error) {
    if (error !== NO_TREE && !(error instanceof MessageTooLargeError)) throw error
    return encodeValue(value, limits, { callsEachToJson: true })
  }
}

/** The codec used if the option `codec` is not set. */
export const OWN_CODEC: OwnCodec = { isOwn: true, encode: encodeAttribute, decode: decodeValue }
