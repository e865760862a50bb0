import type { Member, MemberId } from '../../channel/membership/member.js'
import { NOTHING_WANTED } from '../../channel/receipt-rules.js'
import type { SendReceipt, Topic, TopicSendOptions } from '../../channel/topic.js'
import { unlessStopped } from '../../channel/unless-stopped.js'

/** Lends a topic to a scope. While it is muted, the scope believes that it is alone. Closing it leaves the topic open. */
export class MutedTopic implements Topic {
  isMuted: boolean
  readonly name: string
  readonly local: Member
  readonly #topic: Topic

  constructor(topic: Topic, isMuted: boolean) {
    this.#topic = topic
    this.isMuted = isMuted
    this.name = topic.name
    this.local = topic.local
  }

  get members(): readonly Member[] {
    return this.isMuted ? [] : this.#topic.members
  }

  get clients(): readonly Member[] {
    return this.#topic.clients ?? []
  }

  get isLargeGroup(): boolean {
    return this.#topic.isLargeGroup === true
  }

  get isOnRing(): boolean {
    return this.#topic.isOnRing === true
  }

  get clockLeadMs(): number {
    return this.#topic.clockLeadMs ?? 0
  }

  get slowdown(): number {
    return this.#topic.slowdown ?? 1
  }

  silentMs(id: MemberId): number {
    return this.#topic.silentMs?.(id) ?? 0
  }

  lastHeartbeat(id: MemberId): number | undefined {
    return this.#topic.lastHeartbeat?.(id)
  }

  hasEnded(id: MemberId): boolean {
    return this.#topic.hasEnded?.(id) === true
  }

  clusterTime(): number {
    return this.#topic.clusterTime()
  }

  send(payload: Uint8Array, options?: TopicSendOptions, settled?: (receipt: SendReceipt) => void): void {
    if (this.isMuted) settled?.({ ...NOTHING_WANTED, outcome: 'short' })
    else unlessStopped(() => this.#topic.send(payload, options, settled))
  }

  close(): void {}
}
