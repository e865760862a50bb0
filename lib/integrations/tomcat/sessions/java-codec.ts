import { Buffer } from 'node:buffer'
import { decodeValue, encodeValue, objectsIn } from '../../../channel/wire/value-codec.js'
import { VALUE_BYTES_MAX } from '../../../replication/records/limits.js'
import { encodeAttribute, type OwnCodec } from '../../../sessions/session/session-codec.js'
import { DEPTH_MAX, isJavaValue } from '../java/to-javascript.js'

/** A Java object takes two levels: itself, and its `fields` or `items`. */
const JAVA_NESTING_MAX = 2 * (DEPTH_MAX + 1)
/** How msgpackr begins a reference to an earlier object. */
const REFERENCE = Buffer.of(0xd6, 0x70)

/** The parts of values that were read with references. */
const linked = new WeakSet<object>()

/** Replaces the default codec. Java's code can depend on the identity of its objects, so a value that has some keeps its references. */
export const JAVA_CODEC: OwnCodec = {
  isOwn: true,
  encode: (value, limits) =>
    encodeAttribute(
      value,
      { bytesMax: VALUE_BYTES_MAX, nestingMax: JAVA_NESTING_MAX, ...limits },
      part => !linked.has(part) && !isJavaValue(part),
    ),
  decode(bytes) {
    const value = decodeValue(bytes)
    if (Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).includes(REFERENCE))
      for (const part of objectsIn(value)) linked.add(part)
    return value
  },
}

/** The bytes of a whole value that comes from Java, which has its own limits. */
export function encodeFromJava(value: unknown): Uint8Array {
  return encodeValue(value, { bytesMax: Infinity, nestingMax: JAVA_NESTING_MAX })
}
