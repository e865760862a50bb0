import { Dated } from './deadlines.js'
import type { Member, MemberId } from './membership/member.js'
import type { AckMode, FaultyMember, SendReceipt } from './topic.js'
import type { MemberOutcome } from './transport/types.js'

const FAULTS: Partial<Record<MemberOutcome, FaultyMember['reason']>> = {
  rejected: 'rejected',
  deferred: 'deferred',
  disappeared: 'disappeared',
  'queue-full': 'queue-full',
}

type Known = 'nothing' | 'received' | 'applied' | 'faulty'

/**
 * Gathers what became of one message at each member into a receipt. Calls `settled` once, as soon as the outcome is certain. A message
 * that all receivers must acknowledge waits for each of them even if one has failed, because its sender relies on the others.
 */
export class SendTracker extends Dated {
  /** Set for a message of the application without `to`. */
  isBroadcast = false
  readonly #to: readonly Member[]
  readonly #ack: 'received' | 'applied'
  #wanted: number
  readonly #wantsAll: boolean
  readonly #settled: (receipt: SendReceipt) => void
  /** The state of each member in `#to`. These are mostly one or two, for which an array is cheaper than a Set. */
  readonly #known: Known[]
  readonly #faulty: FaultyMember[] = []
  /** Members that may still acknowledge, but are not waited for. Mostly there are none. */
  #silent: Set<MemberId> | undefined
  #received = 0
  #applied = 0
  #done = false

  /** @param copies how many of `to` must acknowledge; `all`: each of them, and at least one */
  constructor(
    to: readonly Member[],
    ack: Exclude<AckMode, 'none'>,
    copies: number | 'all',
    settled: (receipt: SendReceipt) => void,
  ) {
    super()
    this.#to = to
    // A literal, because `fill` is a call into the engine, and most messages go to one member.
    this.#known = to.length === 1 ? ['nothing'] : new Array<Known>(to.length).fill('nothing')
    this.#ack = ack
    this.#wantsAll = copies === 'all'
    this.#wanted = copies === 'all' ? Math.max(1, to.length) : copies
    this.#settled = settled
    this.#judge()
  }

  get done(): boolean {
    return this.#done
  }

  /** The members that may still acknowledge. */
  get awaited(): Member[] {
    return this.#to.filter((_, index) => this.#isOpen(this.#known[index] as Known))
  }

  /** Notes the outcome at one member. After its first final outcome, further ones are ignored. */
  outcome(member: Member, outcome: MemberOutcome): void {
    if (this.#done) return
    const index = indexOf(this.#to, member)
    const known = this.#known[index]
    if (known === undefined || known === 'applied' || known === 'faulty') return
    const reason = FAULTS[outcome]
    // Refused or parked after decoding: it did arrive.
    const arrived = reason === undefined || reason === 'rejected' || reason === 'deferred'
    if (arrived && known === 'nothing') this.#received++
    if (outcome === 'applied') this.#applied++
    if (reason !== undefined) this.#faulty.push({ member, reason })
    this.#known[index] = reason !== undefined ? 'faulty' : outcome === 'applied' ? 'applied' : 'received'
    this.#judge()
  }

  /** The message was not meant for this member, so it does not count. */
  excuse(member: Member): void {
    const index = indexOf(this.#to, member)
    if (this.#done || this.#known[index] !== 'nothing') return
    this.#known[index] = 'faulty'
    if (this.#wantsAll) this.#wanted = Math.max(1, this.#wanted - 1)
    this.#judge()
  }

  /** The member is known to be silent. If it responds all the same before the receipt is settled, that counts. */
  silent(id: MemberId): void {
    if (this.#done || this.#silent?.has(id) === true) return
    this.#silent ??= new Set()
    this.#silent.add(id)
    this.#judge()
  }

  override timeout(): void {
    if (this.#done) return
    const outcome = this.#confirmed + this.#open < this.#wanted ? 'short' : 'unknown'
    for (const member of this.awaited) this.#faulty.push({ member, reason: 'timeout' })
    this.#finish(outcome)
  }

  get #confirmed(): number {
    return this.#ack === 'applied' ? this.#applied : this.#received
  }

  /** How many members may still acknowledge. */
  get #open(): number {
    let open = 0
    for (const known of this.#known) if (this.#isOpen(known)) open++
    return open
  }

  #judge(): void {
    const confirmed = this.#confirmed
    if (confirmed >= this.#wanted) return this.#finish('met')
    const open = this.#open
    const waitsForEach = this.#wantsAll || this.#wanted === this.#to.length
    if (waitsForEach ? open === 0 : confirmed + open < this.#wanted) this.#finish('short')
    else if (this.#silent !== undefined && !this.#isWaiting(this.#silent)) this.timeout()
  }

  /** Whether a member that is not silent may still acknowledge. */
  #isWaiting(silent: ReadonlySet<MemberId>): boolean {
    return this.#to.some(({ id }, index) => !silent.has(id) && this.#isOpen(this.#known[index] as Known))
  }

  /** Whether a member may still acknowledge. */
  #isOpen(known: Known): boolean {
    return known === 'nothing' || (known === 'received' && this.#ack === 'applied')
  }

  #finish(outcome: SendReceipt['outcome']): void {
    this.#done = true
    this.#settled({
      outcome,
      wanted: this.#wanted,
      received: this.#received,
      applied: this.#applied,
      faulty: this.#faulty,
    })
  }
}

function indexOf(members: readonly Member[], { id }: Member): number {
  for (let index = 0; index < members.length; index++) if (members[index]?.id === id) return index
  return -1
}
