import { Buffer } from 'node:buffer'
import { ProtocolError } from '../../base/errors.js'
import { LIMITS } from './fields.js'
import { PREFIX_BYTES } from './frame.js'
import { type FrameBuffer, frames } from './frame-space.js'
import type { Frame } from './messages.js'
import { StringInterner } from './string-interner.js'
import { lengthAt, lengthBytes, varintBytes, writeVarint } from './varint.js'
import { memoryOf, offsetOf, viewOf } from './view.js'

// Nearly all frames are messages. By hand they are encoded and decoded 6 times as fast as by protobufjs (`npm run bench -- codec`).

type MessageFrame = Extract<Frame, { kind: 'message' }>
type Ack = MessageFrame['ack']

const MESSAGE_TAG = 66

/** There are few topics, and they come again and again. */
const TOPICS = new StringInterner(256)
/** The encoded topic field of the topics used last. */
const topicFields = new Map<string, Uint8Array>()
const TOPIC_FIELDS_MAX = 1_024

/** Encodes a `message` frame with its length. The payload is copied, unless it is already in the memory from `messageRoom`. */
export function encodeMessage(topic: string, ack: Ack, payload: Uint8Array): Uint8Array {
  const size = payload.length
  const { latest } = frames
  if (payload === latest.viewed && latest.head > 0 && size === last.size) {
    if (topic === last.topic && ack === last.ack) return latest.frame(size)
  }
  return encodeHead(topic, ack, size, payload)
}

/**
 * Memory for the payload of a `message` frame, behind the head of the frame. `encodeMessage` does not copy the payload
 * if it is called next, for the same topic and acknowledgement. If only the beginning of the payload is written there,
 * `beginBytes` is its length.
 */
export function messageRoom(topic: string, ack: Ack, size: number, beginBytes: number = size): FrameBuffer {
  const field = fieldOf(topic)
  const head = headBytes(field, ack, size)
  const room = frames.room(head + beginBytes)
  writeHead(room.bytes, room.at, field, ack, size)
  room.at += head
  room.head = head
  last.size = size
  if (field !== last.field) {
    last.topic = topic
    last.field = field
  }
  last.ack = ack
  return room
}

/** The arguments of the last `messageRoom`. */
const last = {
  size: 0,
  topic: '',
  field: new Uint8Array(0) as Uint8Array,
  ack: 0,
}

/** Payloads from this size on are not copied into a frame. They are written to the socket behind its head. */
export const APART_BYTES = 8_192

/** Encodes the beginning of a `message` frame. The rest of its payload of `size` bytes must be written behind it. */
export function encodeHead(topic: string, ack: Ack, size: number, begin: Uint8Array): Uint8Array {
  const room = messageRoom(topic, ack, size, begin.length)
  if (begin.length > 0) room.bytes.set(begin, room.at)
  return room.frame(begin.length)
}

/** An empty payload. */
export const NO_BYTES: Uint8Array = new Uint8Array(0)

/** Length of a frame's content, behind its length and its kind. */
function bodyBytes(topicField: Uint8Array, ack: number, size: number): number {
  return topicField.length + (ack === 0 ? 0 : 2) + (size === 0 ? 0 : 1 + varintBytes(size) + size)
}

function headBytes(topicField: Uint8Array, ack: number, size: number): number {
  const body = bodyBytes(topicField, ack, size)
  return PREFIX_BYTES + 1 + varintBytes(body) + body - size
}

function writeHead(bytes: Uint8Array, start: number, topicField: Uint8Array, ack: number, size: number): void {
  const body = bodyBytes(topicField, ack, size)
  const length = 1 + varintBytes(body) + body
  bytes[start] = length >>> 24
  bytes[start + 1] = length >>> 16
  bytes[start + 2] = length >>> 8
  bytes[start + 3] = length
  bytes[start + PREFIX_BYTES] = MESSAGE_TAG
  let at = writeVarint(bytes, start + PREFIX_BYTES + 1, body)
  for (let i = 0; i < topicField.length; i++) bytes[at++] = topicField[i] as number
  if (ack !== 0) {
    bytes[at++] = 16
    bytes[at++] = ack
  }
  if (size === 0) return
  bytes[at] = 26
  writeVarint(bytes, at + 1, size)
}

function fieldOf(topic: string): Uint8Array {
  if (topic === last.topic) return last.field
  const known = topicFields.get(topic)
  if (known !== undefined) return known
  const text = Buffer.from(topic)
  if (text.length === 0 || text.length > LIMITS.topicBytes) throw new ProtocolError(`A topic of ${text.length} bytes`)
  const field = new Uint8Array(1 + varintBytes(text.length) + text.length)
  field[0] = 10
  field.set(text, writeVarint(field, 1, text.length))
  if (topicFields.size >= TOPIC_FIELDS_MAX) topicFields.clear()
  topicFields.set(topic, field)
  return field
}

/**
 * Reads a `message` that is written exactly as this version writes it, with only two new objects. Returns undefined for
 * any other bytes, valid or not: protobufjs reads them.
 */
export function readPlainMessage(bytes: Uint8Array, start = 0, end: number = bytes.length): MessageFrame | undefined {
  if (bytes[start] !== MESSAGE_TAG) return undefined
  let at = start + 1 + lengthBytes(bytes, start + 1)
  if (at === start + 1 || at + lengthAt(bytes, start + 1) !== end || bytes[at] !== 10) return undefined
  const topicBytes = bytes[at + 1] as number
  const topicAt = at + 2
  at = topicAt + topicBytes
  if (topicBytes === 0 || topicBytes > TOPIC_BYTES_MAX || at > end) return undefined
  let ack = 0
  if (bytes[at] === 16) {
    ack = bytes[at + 1] as number
    at += 2
  }
  if (ack > 2) return undefined
  let payload: Uint8Array = NO_BYTES
  if (at !== end) {
    if (bytes[at] !== 26) return undefined
    const from = at + 1 + lengthBytes(bytes, at + 1)
    if (from === at + 1 || from + lengthAt(bytes, at + 1) !== end) return undefined
    payload = viewOf(memoryOf(bytes), offsetOf(bytes) + from, end - from)
  }
  return { kind: 'message', topic: TOPICS.utf8(bytes, topicAt, topicAt + topicBytes), ack: ack as 0 | 1 | 2, payload }
}

/** Longest topic whose length fits into one byte. Longer topics are left to protobufjs. */
const TOPIC_BYTES_MAX = Math.min(127, LIMITS.topicBytes)
