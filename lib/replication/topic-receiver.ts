import { ProtocolError } from '../base/errors.js'
import type { Clock } from '../base/runtime/runtime.js'
import type { Member } from '../channel/membership/member.js'
import type { DisappearedReason } from '../channel/membership/member-table-types.js'
import type { DeliveryOutcome, TopicListener } from '../channel/topic.js'
import { Defragmenter, isPart } from './messages/fragments.js'
import { decodeMessage } from './messages/message-codec.js'
import type { Replica } from './replica.js'
import type { ScopeErrors } from './scope-errors.js'

/** Passes on to a replica what arrives on its topic: decoded messages, members, and the bytes in heartbeats. */
export class TopicReceiver implements TopicListener {
  readonly borrows: boolean = true
  /** The replica is made after the topic is opened. Until then, messages get the outcome `deferred`. */
  replica: Replica | undefined
  /** Messages dropped because their bytes do not follow the protocol. */
  unreadable = 0
  /** Messages dropped because a part of them was lost. */
  incomplete = 0
  readonly #clock: Clock
  readonly #errors: ScopeErrors
  readonly #defragmenter = new Defragmenter()

  constructor(clock: Clock, errors: ScopeErrors) {
    this.#clock = clock
    this.#errors = errors
  }

  receive(payload: Uint8Array, from: Member): DeliveryOutcome {
    let isReadable = false
    try {
      const bytes = isPart(payload) ? this.#defragmenter.take(payload, from.id, this.#clock.monotonic()) : payload
      if (bytes === 'waiting') return 'deferred'
      if (bytes === 'incomplete') {
        this.incomplete++
        return 'rejected'
      }
      const message = decodeMessage(bytes, bytes === payload ? 'lent' : 'taken')
      isReadable = true
      return this.replica?.receive(message, from.id, [bytes]) ?? 'deferred'
    } catch (error) {
      if (error instanceof ProtocolError && !isReadable) this.unreadable++
      else this.#errors.bugFound(error)
      return 'rejected'
    }
  }

  memberAdded(member: Member): void {
    this.#errors.guard(undefined, () => this.replica?.memberAdded(member))
  }

  memberDisappeared(member: Member, reason: DisappearedReason): void {
    this.#errors.guard(undefined, () => {
      this.#defragmenter.forget(member.id)
      this.replica?.memberDisappeared(member, reason)
    })
  }

  advertise(): Uint8Array | undefined {
    return this.#errors.guard(undefined, () => this.replica?.advertise())
  }

  needsAll(): boolean {
    return this.replica?.needsAll() === true
  }

  advertised(bytes: Uint8Array, from: Member): void {
    this.#errors.guard(undefined, () => this.replica?.advertised(bytes, from.id))
  }

  refill(member: Member, keys: ReadonlySet<string>, lost: boolean): void {
    this.#errors.guard(undefined, () => this.replica?.refill(member.id, keys, lost))
  }
}
