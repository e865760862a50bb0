import type { Clock } from '../../base/runtime/runtime.js'
import { TimeLimit } from '../../base/runtime/time-limit.js'
import type { MemberId } from '../../channel/membership/member.js'
import type { SendReceipt, Topic } from '../../channel/topic.js'

/** How long a member waits for the votes of all others. */
export const RESPONSE_MS = 2_000

/**
 * Sends one message to all members and collects their responses. It calls `judge` when all have responded or the time for that is up.
 * It does so again for each late receipt, because a busy group must keep its leader.
 */
export class Round {
  /** A member that has not opened the name responds too. */
  readonly responded: Set<MemberId> = new Set()
  isRefused = false
  /** How many members may still respond. */
  pending: number
  readonly #awaited: Set<MemberId>
  readonly #judge: (round: Round) => void
  readonly #limit: TimeLimit | undefined

  /** @throws {InvalidStateError} when the channel is not running */
  constructor(clock: Clock, topic: Topic, message: Uint8Array, timeoutMs: number, judge: (round: Round) => void) {
    const ids = topic.members.map(({ id }) => id)
    this.pending = ids.length
    this.#awaited = new Set([topic.local.id, ...ids.filter(id => (topic.group.silent.get(id) ?? 0) < RESPONSE_MS)])
    this.#judge = judge
    for (const id of ids) topic.send(message, { to: [id], ack: 'applied', timeoutMs }, one => this.#settled(id, one))
    this.#awaited.delete(topic.local.id)
    if (this.#awaited.size === 0) this.#end()
    else this.#limit = new TimeLimit(clock, RESPONSE_MS, () => this.#end())
  }

  #settled(id: MemberId, { received, faulty }: SendReceipt): void {
    if (received > 0) this.responded.add(id)
    this.isRefused ||= faulty[0]?.reason === 'deferred'
    this.pending--
    this.#awaited.delete(id)
    if (this.#awaited.size === 0) this.#end()
  }

  #end(): void {
    this.#limit?.cancel()
    this.#awaited.clear()
    this.#judge(this)
  }
}
