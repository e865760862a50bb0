import { Buffer } from 'node:buffer'
import type { Clock, Timer } from '../../base/runtime/runtime.js'
import { TimeLimit } from '../../base/runtime/time-limit.js'
import type { Member, MemberId } from '../membership/member.js'
import { ID_BYTES } from '../wire/id-table.js'
import { readId } from '../wire/protobuf.js'
import { OVERHEAD_BYTES } from './backlog.js'
import type { BufferLimit } from './buffer-limit.js'
import type { Incoming } from './incoming.js'
import { type Batch, type Cause, decodeNote } from './notes.js'

/** The longest time that a batch waits for its causes. */
const WAIT_MS = 250
/** The largest size of an encoded cause. */
const CAUSE_BYTES = 40

interface CausalOrderDeps {
  readonly clock: Clock
  readonly limit: BufferLimit
  /** How long ago this member opened the name. */
  openedAgoMs(): number
  /** Undefined for a member whose batches are not worth waiting for. */
  incomingOf(id: MemberId): Incoming | undefined
  deliver(batch: Batch, from: Member): void
}

type Awaited = readonly [publisher: MemberId, number: number]

interface WaitingBatch {
  readonly number: number
  readonly note: Uint8Array
  readonly causes: readonly Awaited[]
  readonly untilMs: number
}

/** The batches of one publisher that wait, in their order. */
interface Queue {
  readonly from: Member
  readonly batches: WaitingBatch[]
  /** For the first batch. */
  timeout: Timer | undefined
  isForced: boolean
}

/**
 * Delivers a batch after its causes: the batches that its publisher had received from other members. A batch names only the causes
 * that are new since the publisher's previous batch, because each publisher's batches keep their order anyway.
 */
export class CausalOrder {
  readonly #deps: CausalOrderDeps
  readonly #queues = new Map<MemberId, Queue>()
  /** The causes of this member's next batch. */
  readonly #received = new Map<MemberId, { number: number; atMs: number }>()

  constructor(deps: CausalOrderDeps) {
    this.#deps = deps
  }

  /** The causes for this member's next batch. If they need more than `bytesMax`, they are left for a later one. */
  takeCauses(bytesMax: number): Cause[] {
    if (this.#received.size === 0 || this.#received.size * CAUSE_BYTES > bytesMax) return []
    const nowMs = this.#deps.clock.recent()
    const causes = Array.from(this.#received, ([id, { number, atMs }]) => ({
      publisher: Buffer.from(id, 'hex'),
      number,
      ageMs: Math.floor(nowMs - atMs),
    }))
    this.#received.clear()
    return causes
  }

  /** Takes a publisher's next batch. `note` has its bytes, and is valid only during the call. */
  add(batch: Batch, note: Uint8Array, from: Member): void {
    const { clock, limit } = this.#deps
    const causes = this.#awaitedOf(batch)
    let queue = this.#queues.get(from.id)
    if (queue === undefined && causes.length === 0) this.#deliver(batch, from)
    else {
      this.#queues.set(from.id, (queue ??= { from, batches: [], timeout: undefined, isForced: false }))
      const untilMs = clock.monotonic() + WAIT_MS
      queue.batches.push({ number: batch.number, note: new Uint8Array(note), causes, untilMs })
      limit.waitingBytes += note.length + OVERHEAD_BYTES
      if (!limit.mayWait) this.#force(queue, Infinity)
    }
    this.release()
  }

  /** Delivers the batches that need not wait any more. Call it when a publisher has skipped batches. */
  release(): void {
    if (this.#queues.size === 0) return
    for (let hasMoved = true; hasMoved;) {
      hasMoved = false
      for (const queue of this.#queues.values())
        for (; queue.batches[0]?.causes.some(this.#isAwaited) === false; hasMoved = true) this.#deliverFirst(queue)
    }
    for (const queue of this.#queues.values()) queue.timeout ??= this.#timeoutOf(queue)
  }

  /** Delivers all waiting batches of a publisher now, because a gap or its end follows them. */
  flush(id: MemberId): void {
    const queue = this.#queues.get(id)
    if (queue !== undefined) this.#force(queue, Infinity)
    this.release()
  }

  /** A member that has gone is no cause any more: all others have its batches, or report a gap. */
  forget(id: MemberId): void {
    this.#received.delete(id)
  }

  close(): void {
    for (const queue of this.#queues.values()) while (queue.batches.length > 0) this.#shift(queue)
  }

  #awaitedOf({ causes }: Batch): Awaited[] {
    const awaited: Awaited[] = []
    for (const { publisher, number, ageMs } of causes) {
      if (publisher.length !== ID_BYTES) continue
      const cause = [readId(publisher), number] as const
      if (this.#isAwaited(cause) && ageMs < this.#deps.openedAgoMs()) awaited.push(cause)
    }
    return awaited
  }

  readonly #isAwaited = ([publisher, number]: Awaited): boolean =>
    (this.#queues.get(publisher)?.batches[0]?.number ?? Infinity) <= number ||
    this.#deps.incomingOf(publisher)?.expects(number) === true

  #timeoutOf(queue: Queue): Timer {
    const { clock } = this.#deps
    const { number, untilMs } = queue.batches[0]!
    return new TimeLimit(clock, Math.max(0, untilMs - clock.monotonic()), () => {
      this.#force(queue, number)
      this.release()
    })
  }

  /** Delivers the batches up to `last` without the causes that have not arrived. */
  #force(queue: Queue, last: number): void {
    // Only wrong causes can form a circle.
    if (queue.isForced) return
    queue.isForced = true
    for (let [first] = queue.batches; first !== undefined && first.number <= last; [first] = queue.batches) {
      for (const [publisher, number] of first.causes) {
        this.#deps.incomingOf(publisher)?.giveUp(number)
        const other = this.#queues.get(publisher)
        if (other !== undefined) this.#force(other, number)
      }
      this.#deliverFirst(queue)
    }
    queue.isForced = false
  }

  #deliverFirst(queue: Queue): void {
    // A subscriber may have closed the channel.
    if (queue.batches.length > 0) this.#deliver(decodeNote(this.#shift(queue)).batch!, queue.from)
  }

  #shift(queue: Queue): Uint8Array {
    const { note } = queue.batches.shift()!
    this.#deps.limit.waitingBytes -= note.length + OVERHEAD_BYTES
    queue.timeout?.cancel()
    queue.timeout = undefined
    if (queue.batches.length === 0) this.#queues.delete(queue.from.id)
    return note
  }

  #deliver(batch: Batch, from: Member): void {
    this.#received.set(from.id, { number: batch.number, atMs: this.#deps.clock.recent() })
    this.#deps.deliver(batch, from)
  }
}
