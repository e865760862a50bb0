import { TribelineError } from '../base/errors.js'
import { brand } from '../base/library-copies.js'
import type { FaultyMember } from './topic.js'

/** Too few members acknowledged a message or a write, and the caller had asked for an error in that case. */
export class SendError extends TribelineError {
  /** Each member that did not acknowledge, with the reason. Empty if there was no other member. */
  readonly faultyMembers: readonly FaultyMember[]
  /** @internal */
  constructor(faultyMembers: readonly FaultyMember[]) {
    const list = faultyMembers.map(f => `${f.member.name} (${f.reason})`).join(', ')
    super('SEND_FAILED', `Not acknowledged by ${list || 'any member'}`, { retriable: true })
    this.faultyMembers = faultyMembers
  }
}

brand({ SendError })
