import type { Member } from '../membership/member.js'
import type { DisappearedReason } from '../membership/member-table-types.js'
import type { Probe } from './notes.js'

/** What this member has got from one publisher, and when it must report a gap. */
export class Incoming {
  /** The number of the batch that is expected. 0 until the publisher has said where to begin. */
  next = 0
  /** `closed`: it had not opened the name when it was asked. `ended`: it has said which batch was its last. */
  state: 'unknown' | 'closed' | 'open' | 'ended' = 'unknown'
  /** Nothing waits for this publisher until it has caught up to this batch. */
  #givenUp = 0

  /** Whether a batch is the expected one. Any other is a duplicate, or is sent again after the next probe. */
  accepts(number: number): boolean {
    if (number !== this.next || number === 0) return false
    this.next++
    return true
  }

  /** Whether it is worth waiting for this batch. After a wait in vain, that is false for as long as the publisher stays behind. */
  expects(number: number): boolean {
    if (number < this.next || this.state === 'ended') return false
    if (this.#givenUp < Math.max(1, this.next)) return true
    this.giveUp(number)
    return false
  }

  /** This batch has not arrived in time. Default: the next one. */
  giveUp(number: number = Math.max(1, this.next)): void {
    this.#givenUp = Math.max(this.#givenUp, number)
  }

  /** Returns whether batches are lost for good. */
  probed({ start, oldest, end }: Probe): boolean {
    if (this.state === 'ended') return false
    this.state = end > 0 ? 'ended' : 'open'
    this.next ||= start
    if (end > 0) return Math.max(1, this.next) < end
    if (this.next === 0 || this.next >= oldest) return false
    this.next = oldest
    return true
  }

  /** Whether a member that is gone may have published something that has not arrived. */
  mayHaveMissed({ isGuest, isSessionServer }: Member, reason: DisappearedReason): boolean {
    if (this.state === 'ended' || isSessionServer === true) return false
    // A server behind a network partition can open the name later.
    return this.state !== 'closed' || (reason !== 'left' && isGuest !== true)
  }
}
