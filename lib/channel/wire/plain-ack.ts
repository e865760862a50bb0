import { PREFIX_BYTES } from './frame.js'
import { frames } from './frame-space.js'
import type { Frame } from './messages.js'
import { lengthAt, lengthBytes, VARINT_END, varintBytes, writeVarint } from './varint.js'

/**
 * Every acknowledged write needs an `ack` frame, so those without exceptions are encoded and decoded by hand, seven times as
 * fast as by protobufjs (`npm run bench -- codec`). All other bytes are left to `codec.ts`.
 */

type AckFrame = Extract<Frame, { kind: 'ack' }>

const ACK_TAG = 74
const NONE: AckFrame['exceptions'] = []

/** Encodes a frame with its length. Undefined if it has exceptions or large numbers. */
export function encodePlainAck({ received, applied, exceptions }: AckFrame): Uint8Array | undefined {
  if (exceptions.length > 0 || received >= VARINT_END || applied >= VARINT_END) return undefined
  const body = 2 + varintBytes(received) + varintBytes(applied)
  const room = frames.room(PREFIX_BYTES + 2 + body)
  const { bytes, at: start } = room
  bytes[start] = bytes[start + 1] = bytes[start + 2] = 0
  bytes[start + 3] = 2 + body
  bytes[start + 4] = ACK_TAG
  bytes[start + 5] = body
  bytes[start + 6] = 8
  const at = writeVarint(bytes, start + 7, received)
  bytes[at] = 16
  return room.view(writeVarint(bytes, at + 1, applied) - start)
}

/** Decodes the frame between `start` and `end`, if it is written exactly as above. */
export function readPlainAck(bytes: Uint8Array, start: number, end: number): AckFrame | undefined {
  if (bytes[start] !== ACK_TAG || start + 2 + (bytes[start + 1] as number) !== end) return undefined
  if (bytes[start + 2] !== 8) return undefined
  const at = start + 3 + lengthBytes(bytes, start + 3)
  if (at === start + 3 || bytes[at] !== 16) return undefined
  const appliedBytes = lengthBytes(bytes, at + 1)
  if (appliedBytes === 0 || at + 1 + appliedBytes !== end) return undefined
  return { kind: 'ack', received: lengthAt(bytes, start + 3), applied: lengthAt(bytes, at + 1), exceptions: NONE }
}
