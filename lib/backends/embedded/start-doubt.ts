import type { Clock } from '../../base/runtime/runtime.js'
import { sleep } from '../../base/runtime/time-limit.js'
import type { Channel } from '../../channel/channel.js'
import type { RpcChannel } from '../../channel/rpc-channel.js'
import { AWAITED_MS, type AwaitedDisks } from '../../replication/repair/awaited-disks.js'
import type { ReplicaScope } from '../../replication/replica-scope.js'
import type { StartKnowledge } from './placement/doubts.js'

const POLL_MS = 500
const RESPONSE_MS = 1_000

/**
 * Knows whether this member started without members or disks that may have sessions. A member that gets its sessions from
 * one that awaits disks lacks the same ones, so it shares the doubt.
 */
export class StartDoubt implements StartKnowledge {
  /** Whether no member has said yet if it has partitions. Only for a member with `delta`. */
  mayLackPartitions = false
  readonly #clock: Clock
  readonly #scope: ReplicaScope
  readonly #disks: AwaitedDisks
  readonly #rpc: RpcChannel
  #isShared = false

  constructor(clock: Clock, channel: Pick<Channel, 'rpc'>, scope: ReplicaScope) {
    this.#clock = clock
    this.#scope = scope
    this.#disks = scope.replica.kept.awaited
    this.#rpc = channel.rpc('~awaited-disks', () => this.#disks.isInDoubt)
  }

  isInDoubt(): boolean {
    if (this.#scope.replica.readiness.isInDoubt) return true
    return this.mayLackPartitions || this.#isShared || this.#disks.isInDoubt || this.#scope.isAwaitingPeers
  }

  formerName(): string | undefined {
    return this.#disks.formerName
  }

  formerOwners(): string[] {
    return this.#disks.owners.map(({ name }) => name)
  }

  /** Asks the others whether they await disks, and goes on asking while one does. Resolves after the first responses. */
  async share(untilMs: number = this.#clock.monotonic() + AWAITED_MS): Promise<void> {
    // It rejects if this member has left.
    const result = await this.#rpc.request('awaits', { timeoutMs: RESPONSE_MS }).catch(() => undefined)
    this.#isShared = this.#clock.monotonic() < untilMs && result?.replies.some(({ value }) => value === true) === true
    if (this.#isShared) void sleep(this.#clock, POLL_MS).then(() => this.share(untilMs))
  }
}
