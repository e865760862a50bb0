import type { Clock, Timer } from '../../base/runtime/runtime.js'
import type { MemberId } from '../membership/member.js'

const RETRY_MS = 20
/** The objects around a reply. */
const OVERHEAD_BYTES = 512

/** A reply for which the queue to its caller had no room. */
export interface WaitingReply {
  readonly to: MemberId
  readonly bytes: number
  /** Sends it again. If there is still no room, it is added again. */
  retry(): void
  /** Sends a short error in its place. Undefined if it is that error. */
  readonly giveUp: (() => void) | undefined
}

interface Queue {
  readonly replies: Set<WaitingReply>
  bytes: number
}

/** The replies of all RPCs of a channel that wait for room. */
export class WaitingReplies {
  readonly #clock: Clock
  readonly #maxBytes: number
  readonly #queues = new Map<MemberId, Queue>()
  #bytes = 0
  #timer: Timer | undefined

  constructor(clock: Clock, maxBytes: number) {
    this.#clock = clock
    this.#maxBytes = maxBytes
  }

  get isEmpty(): boolean {
    return this.#queues.size === 0
  }

  /** Whether a reply to this member waits. */
  has(to: MemberId): boolean {
    return this.#queues.has(to)
  }

  add(reply: WaitingReply): void {
    const queue = this.#queues.get(reply.to) ?? { replies: new Set(), bytes: 0 }
    this.#queues.set(reply.to, queue)
    queue.replies.add(reply)
    this.#resize(queue, bytesOf(reply))
    this.#timer ??= this.#clock.setTimer(RETRY_MS, () => this.#retry())
    while (this.#bytes > this.#maxBytes) this.#giveOneUp(reply)
  }

  delete(reply: WaitingReply): void {
    const queue = this.#queues.get(reply.to)
    if (!queue?.replies.delete(reply)) return
    this.#resize(queue, -bytesOf(reply))
    if (queue.replies.size === 0) this.#queues.delete(reply.to)
  }

  /** Takes one from the longest queue, so that a stalled caller does not cost the others their replies. */
  #giveOneUp(newest: WaitingReply): void {
    const { replies } = [...this.#queues.values()].reduce((a, b) => (b.bytes > a.bytes ? b : a))
    const reply = replies.has(newest) && newest.giveUp ? newest : [...replies].find(({ giveUp }) => giveUp)!
    this.delete(reply)
    reply.giveUp?.()
  }

  #retry(): void {
    this.#timer = undefined
    for (const { replies } of [...this.#queues.values()]) {
      let tooLargeBytes = Infinity
      for (const reply of [...replies]) {
        if (reply.bytes >= tooLargeBytes || !replies.has(reply)) continue
        this.delete(reply)
        reply.retry()
        if (this.#queues.get(reply.to)?.replies.has(reply)) tooLargeBytes = reply.bytes
      }
    }
  }

  #resize(queue: Queue, bytes: number): void {
    queue.bytes += bytes
    this.#bytes += bytes
  }
}

/** The short errors do not count. No new request of their caller is taken while they wait, which limits their number. */
function bytesOf({ bytes, giveUp }: WaitingReply): number {
  return giveUp === undefined ? 0 : bytes + OVERHEAD_BYTES
}
