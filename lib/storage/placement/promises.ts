import type { MemberId } from '../../channel/membership/member.js'
import type { RpcChannel } from '../../channel/rpc/rpc-channel.js'
import { decodeMessage, encodeMessage } from '../../replication/messages/message-codec.js'
import { SeenSet } from '../../replication/model/seen-set.js'
import type { Outbox } from '../../replication/outbox.js'
import type { Partitions } from './partitions.js'

/** How long a member asks for promises. Meanwhile its copy is silent. */
const ASK_MS = 1_000
/** How many copies are closed at a time. If members are slow, the responses for all partitions would come too late. */
const ASKING_MAX = 16

/** A request to a member that should own a partition: will it keep it, and does it have all that was seen? */
interface PromiseRequest {
  readonly kind: 'promise'
  readonly partition: number
  /** The digest as a message of the replica. */
  readonly digest: Uint8Array
}

/** Whether a value that came from the network is such a request. */
export function isPromiseRequest(value: unknown): value is PromiseRequest {
  const { kind, partition, digest } = (value ?? {}) as Partial<PromiseRequest>
  return kind === 'promise' && typeof partition === 'number' && digest instanceof Uint8Array
}

/**
 * Before a member closes its copy of a partition, the members that should own it promise to keep it. A member that has
 * promised must ask itself before it closes, so the last one to close leaves as many copies as there should be.
 */
export class Promises {
  readonly #partitions: Partitions
  readonly #rpc: Pick<RpcChannel, 'request'>
  readonly #outbox: Outbox | undefined
  #asking = 0

  constructor(partitions: Partitions, rpc: Pick<RpcChannel, 'request'>, outbox: Outbox | undefined) {
    this.#outbox = outbox
    this.#partitions = partitions
    this.#rpc = rpc
  }

  /** Asks for the promises, and closes the copy if all give it. */
  ask(partition: number): void {
    const copy = this.#partitions.copies.get(partition)
    const to: readonly MemberId[] = this.#partitions.wanted(partition)
    if (copy === undefined || copy.closing !== undefined || this.#asking >= ASKING_MAX) return
    // Its digest does not yet show what is on the disk.
    if (copy.isRestoring) return
    if (!copy.isComplete && !this.#partitions.rules.joiners) return this.#partitions.closeCopy(partition)
    if (to.length === 0 || !this.#partitions.introductions.isComplete) return
    if (to.length < this.#partitions.promisesNeeded(partition)) return
    // The copy is silent while it asks, so it does not ask in vain.
    if (!to.every(id => this.#partitions.opened(id, partition)?.isComplete === true)) return
    if (!this.#partitions.mayRelyOnPlan(partition)) return
    this.#outbox?.flush()
    const closing = copy.ask(this.#partitions.rules.silent)
    const request: PromiseRequest = {
      kind: 'promise',
      partition,
      digest: encodeMessage({ kind: 'digest', digest: copy.replica.digest(), members: [], ready: true }),
    }
    this.#asking++
    this.#rpc.request(request, { to, timeoutMs: ASK_MS }).then(
      ({ replies }) => {
        this.#asking--
        const promised = replies.filter(({ value }) => value === true).length
        const isSame = this.#partitions.copies.get(partition) === copy && copy.closing === closing
        if (isSame && promised === to.length && this.#isStillPlanned(partition, to))
          this.#partitions.closeCopy(partition)
        else copy.stay(closing)
      },
      // This member has left the group.
      () => copy.stay(closing),
    )
  }

  /** Meanwhile a new member may have come that should take the partition, or another owner may have begun to leave. */
  #isStillPlanned(partition: number, owners: readonly MemberId[]): boolean {
    const { introductions } = this.#partitions
    if (!this.#partitions.mayRelyOnPlan(partition)) return false
    return introductions.isComplete && this.#partitions.wanted(partition).join() === owners.join()
  }

  /** Whether this member keeps the partition, and has everything in the digest. */
  gives({ partition, digest }: PromiseRequest): boolean {
    const copy = this.#partitions.copies.get(partition)
    const isWanted = this.#partitions.wanted(partition).includes(this.#partitions.local.id)
    if (copy?.isComplete !== true) return false
    if (this.#partitions.rules.promise && (copy.closing !== undefined || !isWanted)) return false
    const message = decodeMessage(digest)
    return message.kind === 'digest' && SeenSet.from(copy.replica.digest()).covers(message.digest)
  }
}
