import { decodeText, encodeText } from '../../channel/wire/text.js'
import { decodeValue, encodeValue } from '../../channel/wire/value-codec.js'

/** Encodes attribute values as bytes and decodes them. Equal values must give equal bytes. */
export interface SessionCodec {
  /** Must throw if it cannot encode the value. The returned bytes must not change later. */
  encode(value: unknown): Uint8Array
  /** Must throw if the bytes are not an encoded value. */
  decode(bytes: Uint8Array): unknown
}

/** For sessions that programs in other languages read, too. It keeps what JSON can say. */
export const JSON_CODEC: SessionCodec = {
  encode: value => encodeText(JSON.stringify(value) ?? 'null'),
  decode: bytes => JSON.parse(decodeText(bytes)),
}

/** The codec used if the option `codec` is not set. */
export const OWN_CODEC: SessionCodec = { encode: encodeValue, decode: decodeValue }
