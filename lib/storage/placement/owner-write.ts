import type { Clock } from '../../base/runtime/runtime.js'
import { TimeLimit } from '../../base/runtime/time-limit.js'
import type { Member, MemberId } from '../../channel/membership/member.js'
import { NOTHING_WANTED } from '../../channel/receipt-rules.js'
import type { FaultyMember, SendReceipt } from '../../channel/topic.js'
import type { MessageSendOptions } from '../../replication/copy/local-copy.js'
import type { Partitions } from './partitions.js'

/**
 * A write that too few owners have acknowledged is sent again after this, and then after twice as long each time, because
 * owners that respond late have too much to do. It is the same delta, so it counts once.
 */
const AGAIN_MS = 300
/** The same if all owners have responded, but not enough of them could take it. */
const SOON_MS = 50
const TIMEOUT_MS = 1_500
/** A write that no owner has acknowledged is lost only after this, however short the wait for acknowledgements is. */
const LOST_MS = 2_500
/** If only some owners have a write, the others get it once more after this, so that it survives if the first ones die. */
const SPREAD_MS = 3_000

interface OwnerWriteDeps {
  readonly clock: Clock
  readonly partitions: Pick<
    Partitions,
    'topic' | 'options' | 'isClosed' | 'owners' | 'silentMs' | 'hasOwners' | 'opened'
  >
}

type Settled = (receipt: SendReceipt, isLost?: boolean) => void

/** Sends a write until `copies` + 1 owners of its partition have it. Even with `ack: 'none'`, one owner must acknowledge it. */
export class OwnerWrite {
  readonly #deps: OwnerWriteDeps
  readonly #partition: number
  readonly #frames: readonly Uint8Array[]
  readonly #finished: (receipt: SendReceipt) => void
  readonly #wantsAck: boolean
  readonly #wanted: number
  readonly #timeoutMs: number
  readonly #limit: TimeLimit
  readonly #applied = new Set<MemberId>()
  readonly #faults = new Map<MemberId, FaultyMember>()
  #settled: Settled | undefined
  #againMs = AGAIN_MS
  #isOver = false

  /** `finished` gets the real outcome, also if the writer does not wait for it. */
  constructor(
    deps: OwnerWriteDeps,
    partition: number,
    frames: readonly Uint8Array[],
    options: MessageSendOptions | undefined,
    finished: (receipt: SendReceipt) => void,
  ) {
    const { ack = 'none', copies = 'all', timeoutMs = TIMEOUT_MS } = options ?? {}
    this.#deps = deps
    this.#partition = partition
    this.#frames = frames
    this.#finished = finished
    this.#wantsAck = ack !== 'none'
    this.#wanted = ack === 'none' ? 1 : 1 + (copies === 'all' ? deps.partitions.options.backupCopies : copies)
    this.#timeoutMs = timeoutMs
    this.#limit = new TimeLimit(deps.clock, Math.max(timeoutMs, LOST_MS))
  }

  /** `settled` gets the writer's receipt. */
  start(settled: Settled | undefined): void {
    // Without an owner to send it to, even a write that wants no acknowledgement must not look like a success.
    if (this.#wantsAck || this.#deps.partitions.isClosed || this.#ownersWithout().length === 0) this.#settled = settled
    else settled?.(NOTHING_WANTED)
    this.#send()
  }

  /** Ends the wait. `failure`: the outcome if too few owners have the write. */
  finish(failure: 'short' | 'unknown' = 'unknown'): void {
    if (this.#isOver) return
    this.#isOver = true
    this.#limit.cancel()
    const { size } = this.#applied
    const outcome = size >= this.#wanted ? 'met' : failure
    const faulty = [...this.#faults.values()].filter(({ member }) => !this.#applied.has(member.id))
    const receipt: SendReceipt = { outcome, wanted: this.#wanted, received: size, applied: size, faulty }
    this.#finished(receipt)
    this.#settled?.(receipt, size === 0)
  }

  #send(isLast = false): void {
    const { clock, partitions } = this.#deps
    if (this.#applied.size >= this.#wanted || partitions.isClosed || !partitions.hasOwners) return this.finish()
    const earlierMs = this.#applied.size === 0 ? 0 : Math.max(0, LOST_MS - this.#timeoutMs)
    const leftMs = isLast ? TIMEOUT_MS : this.#limit.leftMs - earlierMs
    if (leftMs <= 0) return this.#stopWaiting()
    const waitMs = Math.min(this.#againMs, leftMs)
    this.#againMs *= 2
    if (this.#isOnAllOwners()) return this.finish('short')
    const to = this.#ownersWithout()
    if (isLast) for (const { id } of to) this.#sendTo(id, waitMs, () => {})
    else if (to.length === 0) clock.setTimer(Math.min(AGAIN_MS, leftMs), () => this.#send())
    else this.#attempt(to, waitMs + SOON_MS, Math.max(waitMs, Math.min(this.#timeoutMs, leftMs)))
  }

  /** Responses count for `timeoutMs`, even after the next attempt has begun. A busy owner would respond to that one just as late. */
  #attempt(to: readonly Member[], againMs: number, timeoutMs: number): void {
    let open = to.length
    let isLatest = true
    const again = (): void => {
      isLatest = false
      for (const member of to)
        if (!this.#faults.has(member.id)) this.#faults.set(member.id, { member, reason: 'timeout' })
      this.#send()
    }
    const timer = againMs < timeoutMs ? this.#deps.clock.setTimer(againMs, again) : undefined
    for (const { id } of to) {
      this.#sendTo(id, timeoutMs, () => {
        const isMet = this.#applied.size >= this.#wanted
        if (--open > 0 && !isMet) return
        timer?.cancel()
        if (isMet) this.finish()
        else if (isLatest) this.#afterAllResponses()
      })
    }
  }

  #sendTo(id: MemberId, timeoutMs: number, done: () => void): void {
    const { topic } = this.#deps.partitions
    // Messages with one key share a connection, so the parts arrive in order.
    const key = this.#frames.length > 1 ? String(this.#partition) : undefined
    for (const part of this.#frames.slice(0, -1)) topic.send(part, { to: [id], key, ack: 'none' })
    topic.send(this.#frames.at(-1)!, { to: [id], key, ack: 'applied', timeoutMs }, receipt => {
      if (receipt.applied > 0) this.#applied.add(id)
      for (const fault of receipt.faulty) this.#faults.set(id, fault)
      done()
    })
  }

  #afterAllResponses(): void {
    if (this.#isOnAllOwners()) this.finish('short')
    else if (this.#areOthersSilent()) this.#stopWaiting()
    else this.#deps.clock.setTimer(SOON_MS, () => this.#send())
  }

  #stopWaiting(): void {
    this.finish()
    if (this.#applied.size > 0) this.#deps.clock.setTimer(SPREAD_MS, () => this.#send(true))
  }

  /** The owners that have not acknowledged the write. */
  #ownersWithout(): readonly Member[] {
    return this.#deps.partitions.owners(this.#partition).filter(({ id }) => !this.#applied.has(id))
  }

  /** Whether all copies in sync have the write. A member that is still copying the partition gets it from there. */
  #isOnAllOwners(): boolean {
    const { partitions } = this.#deps
    return (
      this.#applied.size > 0 &&
      !this.#ownersWithout().some(({ id }) => partitions.opened(id, this.#partition)?.isComplete)
    )
  }

  /** As for an owner's own write, nobody waits for a member that has been silent for longer than the timeout. */
  #areOthersSilent(): boolean {
    const { partitions } = this.#deps
    return this.#applied.size > 0 && this.#ownersWithout().every(({ id }) => partitions.silentMs(id) >= this.#timeoutMs)
  }
}
