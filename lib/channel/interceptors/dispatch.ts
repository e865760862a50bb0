import { custom, type RulesOf, resolve } from '../../base/options.js'
import { type ChannelMessage, type Interceptor, type InterceptorContext, payloadBytes } from '../interceptor.js'
import { BatchedRun } from '../transport/batched-run.js'
import { isApplicationTraffic } from '../transport/traffic.js'

/** Bounds of the background queue. */
export interface DispatchOptions {
  /** Messages waiting at most. Default 10,000. */
  readonly messagesMax?: number
  /** Payload bytes waiting at most; a single message always has room. Default 67,108,864 (64 MiB). */
  readonly bytesMax?: number
}

const BOUND_EXPECTED = 'a number of at least 1'

const RULES: RulesOf<Required<DispatchOptions>> = {
  messagesMax: custom(10_000, BOUND_EXPECTED, isBound),
  bytesMax: custom(64 * 1_048_576, BOUND_EXPECTED, isBound),
}

function isBound(value: unknown): boolean {
  return typeof value === 'number' && value >= 1
}

/** The dispatch interceptor, with its counters. */
export interface DispatchInterceptor extends Interceptor {
  /** Messages waiting now. */
  readonly queued: number
  /** Messages turned away since the start because the queue was full. */
  readonly overflowed: number
}

/**
 * Keeps `send` short: a message is passed on at once, to queues and sockets that never wait. If a listener sends during
 * that, its message is queued and passed on when the running code has returned. The order stays that of the calls, unlike
 * with Tribes' MessageDispatchInterceptor. If the queue is full, a message is settled as `queue-full` for each of its
 * members. Make one for each channel.
 *
 * @throws {InvalidOptionError} which option, what is allowed, what came
 */
export function dispatch(options: DispatchOptions = {}): DispatchInterceptor {
  const { messagesMax, bytesMax } = resolve(RULES, options)
  return new Dispatch(messagesMax, bytesMax)
}

interface Waiting {
  messages: number
  bytes: number
}

function nothingWaiting(): [Waiting, Waiting] {
  return [
    { messages: 0, bytes: 0 },
    { messages: 0, bytes: 0 },
  ]
}

class Dispatch implements DispatchInterceptor {
  readonly name = 'dispatch'
  readonly takesRest = true
  overflowed = 0
  readonly #messagesMax: number
  readonly #bytesMax: number
  #prompt: BatchedRun | undefined
  #queue: ChannelMessage[] = []
  /** What waits of the library, and of the application. Each has the limits for itself. */
  #waiting = nothingWaiting()
  #pass: (message: ChannelMessage) => void = () => {}
  #isPassing = false

  constructor(messagesMax: number, bytesMax: number) {
    this.#messagesMax = messagesMax
    this.#bytesMax = bytesMax
  }

  get queued(): number {
    return this.#queue.length
  }

  start({ clock }: InterceptorContext): void {
    this.#prompt = new BatchedRun(clock, () => this.#drain())
  }

  stop(): void {
    this.#prompt = undefined
    this.#drain()
  }

  send(message: ChannelMessage, next: (message: ChannelMessage) => void): void {
    if (this.#prompt === undefined) return next(message)
    if (this.#isPassing || this.#queue.length > 0) return this.#wait(this.#prompt, message, next)
    this.#isPassing = true
    try {
      next(message)
    } finally {
      this.#isPassing = false
    }
  }

  #wait(prompt: BatchedRun, message: ChannelMessage, next: (message: ChannelMessage) => void): void {
    const { messages, bytes } = this.#waitingLike(message)
    const isFull = messages >= this.#messagesMax || (messages > 0 && bytes + payloadBytes(message) > this.#bytesMax)
    if (isFull) {
      this.overflowed++
      for (const member of message.to) message.settled?.(member, 'queue-full')
      return
    }
    // The bytes are only valid during the call.
    const { payload, rest } = message
    this.#queue.push({
      ...message,
      payload: Uint8Array.from(payload),
      rest: rest?.map(piece => Uint8Array.from(piece)),
    })
    this.#pass = next
    this.#count(message)
    prompt.ask()
  }

  #waitingLike({ topic }: ChannelMessage): Waiting {
    return this.#waiting[isApplicationTraffic(topic) ? 1 : 0]
  }

  #count(message: ChannelMessage): void {
    const waiting = this.#waitingLike(message)
    waiting.messages++
    waiting.bytes += payloadBytes(message)
  }

  #drain(): void {
    const waiting = this.#queue
    this.#queue = []
    this.#waiting = nothingWaiting()
    this.#isPassing = true
    let passed = 0
    try {
      for (const message of waiting) {
        passed++
        this.#pass(message)
      }
    } finally {
      this.#isPassing = false
      // If one fails, the others are sent all the same.
      if (passed < waiting.length) {
        this.#queue = [...waiting.slice(passed), ...this.#queue]
        for (const message of waiting.slice(passed)) this.#count(message)
        this.#prompt?.ask()
      }
    }
  }
}
