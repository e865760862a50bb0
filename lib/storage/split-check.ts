import type { Clock } from '../base/runtime/runtime.js'
import type { Channel } from '../channel/channel.js'
import type { MemberId } from '../channel/membership/member.js'
import type { SendReceipt, Topic } from '../channel/topic.js'
import { AWAITED_MS } from '../replication/repair/awaited-disks.js'

const RESPONSE_MS = 2_500

/** Finds out whether a member that cannot be reached may still run. A minute after it was taken for dead, it no longer counts. */
export class SplitCheck {
  readonly #clock: Clock
  readonly #channel: Channel
  readonly #ping: Topic
  readonly #lostAtMs = new Map<MemberId, number>()

  constructor(clock: Clock, channel: Channel) {
    this.#clock = clock
    this.#channel = channel
    this.#ping = channel.topic(
      '~ping',
      {
        receive: () => 'applied',
        memberAdded: ({ id }) => void this.#lostAtMs.delete(id),
        memberDisappeared: ({ id }, reason) => {
          if (reason === 'dead') this.#lostAtMs.set(id, clock.monotonic())
          this.#forgetDead()
        },
      },
      false,
    )
  }

  /** Whether a member was taken for dead whose process may still run. */
  get hasLostMember(): boolean {
    this.#forgetDead()
    return this.#lostAtMs.size > 0
  }

  /** It pings the present members, because failure detection notices a cut only after seconds. */
  async mayBeSplit(): Promise<boolean> {
    const { faulty } = await new Promise<SendReceipt>(resolve =>
      this.#ping.send(Uint8Array.of(0), { ack: 'received', timeoutMs: RESPONSE_MS }, resolve),
    )
    // A member that has not opened the topic rejects the ping, which is a response too.
    return this.hasLostMember || faulty.some(({ reason }) => reason !== 'rejected')
  }

  #forgetDead(): void {
    for (const [id, atMs] of this.#lostAtMs)
      if (this.#channel.group.hasEnded(id) || this.#clock.monotonic() - atMs >= AWAITED_MS) this.#lostAtMs.delete(id)
  }
}
