import { Buffer } from 'node:buffer'
import type { Clock, Timer } from '../base/runtime/runtime.js'
import { TimeLimit } from '../base/runtime/time-limit.js'
import type { ChannelMessage, IncomingMessage } from './interceptor.js'
import type { Member, MemberId } from './membership/member.js'
import type { DeliveryOutcome } from './topic.js'
import { FRAGMENTS } from './transport/traffic.js'
import type { OutgoingMessage } from './transport/types.js'

/** The default of `receiver.maxMessageBytes`. */
export const MESSAGE_BYTES_MAX: number = 64 * 2 ** 20
/** A piece with its head fits into the smallest frame that a member can have. */
const PIECE_BYTES = 64_000
/** The number of the message, its size, the offset of the piece, and the length of the topic's name, which follows. */
const HEAD_BYTES = 13
/** An interceptor can make a message a little longer. */
const SLACK_BYTES = 1_024
/** All unfinished messages together may be as large as so many of the largest size. */
const WHOLE_MESSAGES_MAX = 4
const UNFINISHED_MAX = 1_024
/** A message is given up if no piece of it arrives for this long. */
const STALLED_MS = 15_000

interface Unfinished {
  readonly bytes: Buffer
  filled: number
  timer?: Timer
}

/** Sends large messages in pieces, and puts them together (Tribes: FragmentationInterceptor). It is below all interceptors. */
export class Fragments {
  readonly #clock: Clock
  readonly #maxBytes: number
  /** By sender and number. */
  readonly #unfinished = new Map<string, Unfinished>()
  #heldBytes = 0
  #count = 0

  constructor(clock: Clock, maxBytes: number) {
    this.#clock = clock
    this.#maxBytes = maxBytes + SLACK_BYTES
  }

  get heldBytes(): number {
    return this.#heldBytes
  }

  /** All pieces are queued at once, so the message keeps its place among the others. Only the last one is acknowledged. */
  send(message: ChannelMessage, next: (piece: ChannelMessage & OutgoingMessage) => void): void {
    const whole = message.rest === undefined ? message.payload : Buffer.concat([message.payload, ...message.rest])
    const name = Buffer.from(message.topic)
    const number = (this.#count = (this.#count + 1) >>> 0)
    let { to } = message
    const refused: ChannelMessage['settled'] = (member, outcome) => {
      to = to.filter(one => one !== member)
      message.settled?.(member, outcome)
    }
    for (let offset = 0; offset < whole.length && to.length > 0; offset += PIECE_BYTES) {
      const head = Buffer.concat([Buffer.alloc(HEAD_BYTES, name.length), name])
      head.writeUInt32BE(offset, head.writeUInt32BE(whole.length, head.writeUInt32BE(number)))
      const rest = [whole.subarray(offset, offset + PIECE_BYTES)]
      const piece = {
        ...message,
        topic: FRAGMENTS,
        payload: head,
        rest,
        to,
        fragment: offset === 0 ? 'first' : 'further',
      } as const
      next(offset + PIECE_BYTES < whole.length ? { ...piece, ack: 'none', settled: refused } : piece)
    }
  }

  receive(
    payload: Uint8Array,
    from: Member,
    next: (message: IncomingMessage, from: Member) => DeliveryOutcome,
  ): DeliveryOutcome {
    const bytes = Buffer.from(payload.buffer, payload.byteOffset, payload.length)
    const start = HEAD_BYTES + (bytes[HEAD_BYTES - 1] ?? 0)
    if (bytes.length <= start) return 'rejected'
    const [key, size, offset] = [from.id + bytes.readUInt32BE(0), bytes.readUInt32BE(4), bytes.readUInt32BE(8)]
    const message = offset === 0 ? this.#begin(key, size) : this.#unfinished.get(key)
    if (message?.filled !== offset || message.bytes.length !== size || offset + bytes.length - start > size) {
      this.#drop(key)
      return 'rejected'
    }
    message.filled += bytes.copy(message.bytes, offset, start)
    if (message.filled < size) return 'deferred'
    this.#drop(key)
    return next({ topic: bytes.toString('utf8', HEAD_BYTES, start), payload: message.bytes }, from)
  }

  forget(member: MemberId): void {
    for (const key of this.#unfinished.keys()) if (key.startsWith(member)) this.#drop(key)
  }

  #begin(key: string, size: number): Unfinished | undefined {
    this.#drop(key)
    const isFull =
      this.#heldBytes + size > WHOLE_MESSAGES_MAX * this.#maxBytes || this.#unfinished.size >= UNFINISHED_MAX
    if (isFull || size > this.#maxBytes) return undefined
    const message: Unfinished = { bytes: Buffer.allocUnsafeSlow(size), filled: 0 }
    const watch = (before: number): void => {
      message.timer = new TimeLimit(this.#clock, STALLED_MS, () =>
        message.filled === before ? this.#drop(key) : watch(message.filled),
      )
    }
    watch(0)
    this.#heldBytes += size
    this.#unfinished.set(key, message)
    return message
  }

  #drop(key: string): void {
    const message = this.#unfinished.get(key)
    message?.timer?.cancel()
    this.#heldBytes -= message?.bytes.length ?? 0
    this.#unfinished.delete(key)
  }
}
