import { Buffer } from 'node:buffer'
import { ProtocolError } from '../../base/errors.js'
import { heartbeatFields, readHeartbeat } from './fields.js'
import { tribeline as proto } from './generated/schema.js'
import type { Heartbeat } from './messages.js'
import { decode, encode } from './protobuf.js'

/** Largest datagram in bytes. It fits into one Ethernet frame. */
export const DATAGRAM_LIMIT_BYTES = 1_400

/** 7f 'T' 'L' 01. A Tomcat in the same multicast group ignores this: its own begin with "TRIBES-B" or "FLT2002". */
const MAGIC: Uint8Array = Uint8Array.of(0x7f, 0x54, 0x4c, 0x01)

/** Encodes a heartbeat as a datagram. @throws {ProtocolError} if it or a field is over its limit */
export function encodeDatagram(heartbeat: Heartbeat): Uint8Array {
  const bytes = Buffer.concat([MAGIC, encode(proto.Heartbeat, heartbeatFields(heartbeat))])
  // This throws if the other members would refuse the datagram.
  decodeDatagram(bytes)
  return bytes
}

/** Decodes the heartbeat in a datagram; undefined if that comes from another program. @throws {ProtocolError} */
export function decodeDatagram(bytes: Uint8Array): Heartbeat | undefined {
  if (MAGIC.some((byte, index) => bytes[index] !== byte)) return undefined
  if (bytes.length > DATAGRAM_LIMIT_BYTES) throw new ProtocolError(`Datagram of ${bytes.length} bytes`)
  return readHeartbeat(decode(proto.Heartbeat, bytes.subarray(MAGIC.length)))
}
