import { ProtocolError } from '../base/errors.js'
import { oneOf, pick, warnOfUnknown } from '../base/options.js'
import type { Clock } from '../base/runtime/runtime.js'
import { TimeLimit } from '../base/runtime/time-limit.js'
import { allOf, MEMBER_IDS, MILLISECONDS } from './application-topics.js'
import type { Member, MemberId } from './membership/member.js'
import type { DeliveryOutcome, Topic, TopicListener } from './topic.js'
import { decodeValue, encodeValue } from './wire/value-codec.js'

/** How a request is sent. */
export interface RpcRequestOptions {
  /** Who is asked; unset: every member but clients and `tribeline server`. One that is not present counts as not responding. */
  readonly to?: readonly MemberId[]
  /** How many responses without error are waited for: one, more than half of those asked, or each. Default `all`. */
  readonly mode?: 'first' | 'majority' | 'all'
  /** Milliseconds until the result is what has come by then. A pause of this process counts only in part. Default 3,000. */
  readonly timeoutMs?: number
  /** Stops the wait; the other members are not notified. */
  readonly signal?: AbortSignal
}

/** One member's response: a value, or the message of the error its handler threw. */
export interface RpcReply {
  /** Who responded. */
  readonly member: Member
  /** What its handler returned or its promise gave; unset with an `error`. */
  readonly value?: unknown
  /** The message of what was thrown; unset after success. */
  readonly error?: string
}

/** What came of a request. */
export interface RpcResult {
  /** Whether as many responded without error as the mode asks for, and at least one. */
  readonly complete: boolean
  /** In the order they came, errors included; what came after the end of the wait is missing. */
  readonly replies: readonly RpcReply[]
}

/** Handles requests, at most 4,096 at once. If it throws or rejects, or its value cannot be sent, the reply has an `error`. */
export type RpcHandler = (request: unknown, from: Member) => unknown

interface Pending {
  readonly asked: Set<MemberId>
  /** How many members count. */
  total: number
  readonly mode: NonNullable<RpcRequestOptions['mode']>
  readonly replies: RpcReply[]
  readonly finish: () => void
}

const RULES = {
  to: MEMBER_IDS,
  mode: oneOf('all', 'first', 'majority', 'all'),
  timeoutMs: MILLISECONDS,
}
const TIMEOUT_MS = 3_000
/** Limit for requests that wait for responses, and for requests that are being handled. */
const OUTSTANDING_MAX = 4_096

/** Request and response over a topic, after Tribes' RpcChannel. Values are encoded as `Channel.send` does. */
export class RpcChannel {
  readonly #clock: Clock
  readonly #topic: Topic
  readonly #pending = new Map<number, Pending>()
  #handler: RpcHandler | undefined
  #next = 0
  #handling = 0

  /** @internal */
  constructor(clock: Clock, open: (listener: TopicListener) => Topic, handler: RpcHandler | undefined) {
    this.#clock = clock
    this.#handler = handler
    this.#topic = open({
      receive: (payload, from) => this.#receive(payload, from),
      memberDisappeared: member => {
        for (const pending of [...this.#pending.values()]) this.#without(pending, member.id)
      },
    })
  }

  /** Replaces the handler for requests. */
  handle(handler: RpcHandler): void {
    this.#handler = handler
  }

  /**
   * Sends the request, and resolves when enough have responded, nobody is left to respond, or the time is up; at once and incomplete
   * when nobody is there or 4,096 requests are under way. Rejects with the signal's reason when aborted.
   *
   * @throws {MessageTooLargeError} when the encoded request is larger than `receiver.maxMessageBytes`
   * @throws {InvalidStateError} when the channel is not running
   */
  async request(request: unknown, options: RpcRequestOptions = {}): Promise<RpcResult> {
    const { mode = 'all', timeoutMs = TIMEOUT_MS, signal, to } = options
    signal?.throwIfAborted()
    pick(RULES, options)
    warnOfUnknown(options, ['to', 'mode', 'timeoutMs', 'signal'])
    const { local, members } = this.#topic
    const asked = to === undefined ? allOf(this.#topic) : members.filter(({ id }) => to.includes(id))
    const total = to === undefined ? asked.length : new Set(to.filter(id => id !== local.id)).size
    if (asked.length === 0 || this.#pending.size >= OUTSTANDING_MAX) return { complete: false, replies: [] }
    const id = this.#next
    this.#next = (this.#next + 1) % 0x1_0000_0000
    return await new Promise<RpcResult>((resolve, reject) => {
      const replies: RpcReply[] = []
      const end = (): void => {
        timer.cancel()
        signal?.removeEventListener('abort', abort)
        this.#pending.delete(id)
      }
      const finish = (): void => {
        end()
        resolve({ complete: isComplete(pending), replies })
      }
      const abort = (): void => {
        end()
        reject(signal?.reason)
      }
      const timer = new TimeLimit(this.#clock, timeoutMs, finish)
      signal?.addEventListener('abort', abort, { once: true })
      const pending = { asked: new Set(asked.map(({ id }) => id)), total, mode, replies, finish }
      this.#pending.set(id, pending)
      try {
        const payload = encodeValue(['request', id, request])
        // One receipt for all would be settled by the first failure, and say nothing of the others.
        for (const member of asked) {
          this.#topic.send(payload, { to: [member.id], ack: 'received' }, ({ faulty: [fault] }) => {
            // A process with only a channel may have none of the application's handlers.
            if (fault?.reason === 'rejected' && to === undefined && member.isGuest && !local.isGuest) pending.total--
            if (fault !== undefined && fault.reason !== 'timeout') this.#without(pending, member.id)
          })
        }
      } catch (error) {
        end()
        reject(error)
      }
    })
  }

  /** Stops responding and frees the name; requests under way resolve with what has come. */
  close(): void {
    this.#topic.close()
    for (const pending of [...this.#pending.values()]) pending.finish()
  }

  #receive(payload: Uint8Array, from: Member): DeliveryOutcome {
    let message: unknown
    try {
      message = decodeValue(payload)
    } catch (error) {
      if (error instanceof ProtocolError) return 'rejected'
      throw error
    }
    if (!Array.isArray(message) || message.length !== 3) return 'rejected'
    const [kind, id, value] = message as [unknown, unknown, unknown]
    if (typeof id !== 'number') return 'rejected'
    if (kind === 'request') return this.#respond(id, value, from)
    if (kind !== 'reply' && kind !== 'error') return 'rejected'
    const pending = this.#pending.get(id)
    if (!pending?.asked.has(from.id)) return 'applied'
    const error = typeof value === 'string' ? value : 'unreadable'
    pending.replies.push(kind === 'reply' ? { member: from, value } : { member: from, error })
    this.#without(pending, from.id)
    return 'applied'
  }

  #respond(id: number, request: unknown, from: Member): DeliveryOutcome {
    const handler = this.#handler
    if (!handler || this.#handling >= OUTSTANDING_MAX) return 'rejected'
    this.#handling++
    const reply = (kind: 'reply' | 'error', value: unknown): void => {
      this.#topic.send(encodeValue([kind, id, value]), { to: [from.id] })
    }
    const fail = (error: unknown): void => {
      try {
        reply('error', error instanceof Error ? error.message : String(error))
      } catch {
        // The channel has stopped, which also ends the wait of the requester.
      }
    }
    // The handler may be slow, but the interceptor chain must not wait.
    Promise.resolve()
      .then(() => handler(request, from))
      .then(value => reply('reply', value))
      .catch(fail)
      .finally(() => this.#handling--)
    return 'applied'
  }

  #without(pending: Pending, id: MemberId): void {
    if (!pending.asked.delete(id)) return
    if (isComplete(pending) || pending.asked.size === 0) pending.finish()
  }
}

function isComplete({ replies, total, mode }: Pending): boolean {
  const needed = mode === 'first' ? 1 : mode === 'majority' ? Math.floor(total / 2) + 1 : Math.max(1, total)
  return replies.filter(reply => reply.error === undefined).length >= needed
}
