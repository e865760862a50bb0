import type { Clock, Timer } from '../../base/runtime/runtime.js'
import type { MemberId } from '../membership/member.js'

const RETRY_MS = 20
/** A caller is stalled if it has made no room for this long. */
const STALLED_MS = 2_000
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
  /** Since a reply has left. Counted in retries, so that a pause of this process is not taken for one of the caller. */
  stuckMs: number
  /** Whether one of its replies was given up for the memory limit. */
  hasOverflowed: boolean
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

  /** Whether new requests of this member must be refused. */
  refuses(from: MemberId): boolean {
    const queue = this.#queues.get(from)
    return queue !== undefined && (queue.hasOverflowed || queue.stuckMs >= STALLED_MS)
  }

  add(reply: WaitingReply): void {
    const queue = this.#queues.get(reply.to) ?? { replies: new Set(), bytes: 0, stuckMs: 0, hasOverflowed: false }
    this.#queues.set(reply.to, queue)
    queue.replies.add(reply)
    queue.hasOverflowed ||= reply.giveUp === undefined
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
    const longest = [...this.#queues.values()].reduce((a, b) => (b.bytes > a.bytes ? b : a))
    const { replies } = longest
    longest.hasOverflowed = true
    const reply = replies.has(newest) && newest.giveUp ? newest : [...replies].find(({ giveUp }) => giveUp)!
    this.delete(reply)
    reply.giveUp?.()
  }

  #retry(): void {
    this.#timer = undefined
    for (const [to, { replies, stuckMs }] of [...this.#queues]) {
      const { size } = replies
      let tooLargeBytes = Infinity
      for (const reply of [...replies]) {
        if (reply.bytes >= tooLargeBytes || !replies.has(reply)) continue
        this.delete(reply)
        reply.retry()
        if (this.#queues.get(reply.to)?.replies.has(reply)) tooLargeBytes = reply.bytes
      }
      const rest = this.#queues.get(to)
      if (rest !== undefined) rest.stuckMs = rest.replies.size < size ? 0 : stuckMs + RETRY_MS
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
