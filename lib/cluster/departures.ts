import type { Channel } from '../channel/channel.js'
import type { MemberId } from '../channel/membership/member.js'
import type { RpcChannel } from '../channel/rpc/rpc-channel.js'

/** A member that has not responded after this counts as one that stays. */
const RESPONSE_MS = 1_000
/** So many are remembered after they have left. */
const GONE_MAX = 16

/**
 * Knows which other members drain, because a hand-over to them saves nothing. A request says that its sender leaves, and the
 * response says whether the receiver does. So two members that begin at the same moment still learn of each other.
 */
export class Departures {
  readonly #channel: Channel
  readonly #rpc: RpcChannel
  #others: ReadonlySet<MemberId> = new Set()
  #isAnnounced = false

  constructor(channel: Channel) {
    this.#channel = channel
    this.#rpc = channel.rpc('~departures', (_request, from) => {
      this.#add(from.id)
      return this.#isAnnounced
    })
    channel.on('memberDisappeared', ({ id }, reason) => reason === 'left' && this.#add(id))
  }

  /** Also true for the members that have said goodbye last. */
  readonly isLeaving = (id: MemberId): boolean => this.#others.has(id)

  /**
   * Announces that this member leaves. Resolves with the members that have responded that they stay, when all have responded or the
   * time is up. Never rejects.
   */
  async announce(timeoutMs: number, signal?: AbortSignal): Promise<MemberId[]> {
    this.#isAnnounced = true
    const request = this.#rpc.request('leaving', {
      timeoutMs: Math.min(timeoutMs, RESPONSE_MS),
      ...(signal && { signal }),
    })
    // It rejects if the drain was aborted, or this member has left.
    const { replies } = await request.catch(() => ({ replies: [] }))
    for (const { member, value } of replies) if (value === true) this.#add(member.id)
    return replies.flatMap(({ member }) => (this.isLeaving(member.id) ? [] : member.id))
  }

  #add(id: MemberId): void {
    const isKept = (other: MemberId, at: number): boolean =>
      at < GONE_MAX || this.#channel.members.some(member => member.id === other)
    this.#others = new Set([id, ...this.#others].filter(isKept))
  }
}
